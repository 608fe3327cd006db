//! Network partitions for real nodes. Each node runs in its own network namespace (a "machine"),
//! and a bridge connects them.

use std::net::{IpAddr, Ipv4Addr};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

/// Network namespaces on one bridge. They are deleted on drop.
pub struct Machines {
    /// The common prefix of their names.
    tag: String,
    addresses: Vec<IpAddr>,
}

/// Runs `ip` or `tc`. The error contains the program's standard error.
fn run(program: &str, arguments: &str) -> Result<(), String> {
    let output = Command::new(program).args(arguments.split(' ')).output().map_err(|e| format!("{program}: {e}"))?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("{program} {arguments}: {}", String::from_utf8_lossy(&output.stderr).trim()))
}

impl Machines {
    /// Creates `count` machines, or explains why this system cannot.
    pub fn new(count: usize) -> Result<Machines, String> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        // Concurrent tests use different subnets. Interface names are limited to 15 bytes.
        let subnet = std::process::id().wrapping_mul(61).wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)) % 0xffff;
        let [_, _, high, low] = subnet.to_be_bytes();
        let address = |n: usize| IpAddr::V4(Ipv4Addr::new(10, high, low, n as u8));
        let machines = Machines { tag: format!("bt{subnet:04x}"), addresses: (1..=count).map(address).collect() };
        let tag = &machines.tag;
        // The bridge needs its own namespace, because the host's firewall may drop bridged
        // packets.
        let switch = format!("{tag}-s");
        run("ip", &format!("netns add {switch}"))?;
        run("ip", &format!("-n {switch} link add br0 type bridge"))?;
        run("ip", &format!("-n {switch} link set br0 up"))?;
        run("ip", &format!("link add {tag} type veth peer name here netns {switch}"))?;
        run("ip", &format!("-n {switch} link set here master br0 up"))?;
        run("ip", &format!("address add {}/24 dev {tag}", address(254)))?;
        run("ip", &format!("link set {tag} up"))?;
        for (n, address) in machines.addresses.iter().enumerate() {
            let name = machines.name(n);
            run("ip", &format!("netns add {name}"))?;
            run("ip", &format!("-n {switch} link add port{n} type veth peer name eth0 netns {name}"))?;
            run("ip", &format!("-n {switch} link set port{n} master br0 up"))?;
            run("ip", &format!("-n {name} address add {address}/24 dev eth0"))?;
            run("ip", &format!("-n {name} link set lo up"))?;
            run("ip", &format!("-n {name} link set eth0 up"))?;
        }
        machines.firewall(0, "-L INPUT -n")?;
        Ok(machines)
    }

    /// Returns the name of a machine's namespace.
    pub fn name(&self, machine: usize) -> String {
        format!("{}-{machine}", self.tag)
    }

    /// Returns a machine's address. The test can reach it even during a partition.
    pub fn address(&self, machine: usize) -> IpAddr {
        self.addresses[machine]
    }

    fn firewall(&self, machine: usize, rule: &str) -> Result<(), String> {
        run("ip", &format!("netns exec {} iptables -w {rule}", self.name(machine)))
    }

    /// Silently drops all packets from one machine to another.
    pub fn cut_one_way(&self, from: usize, to: usize) {
        let rule = format!("-A INPUT -s {} -j DROP", self.addresses[from]);
        self.firewall(to, &rule).expect("iptables worked during setup");
    }

    /// Silently drops all packets between two machines.
    pub fn cut(&self, one: usize, other: usize) {
        self.cut_one_way(one, other);
        self.cut_one_way(other, one);
    }

    /// Partitions the machines in `some` from the rest, in both directions.
    pub fn cut_off(&self, some: &[usize]) {
        for here in some {
            for there in (0..self.addresses.len()).filter(|there| !some.contains(there)) {
                self.cut(*here, there);
            }
        }
    }

    /// Silently drops the connections that other machines open to `port`, but not their answers.
    pub fn block_port(&self, machine: usize, port: u16) {
        self.firewall(machine, &format!("-A INPUT -p tcp --dport {port} -j DROP"))
            .expect("iptables worked during setup");
    }

    /// Silently drops the large packets between a machine and the others, as a wrong MTU does.
    pub fn drop_large_packets(&self, machine: usize) {
        for other in (0..self.addresses.len()).filter(|other| *other != machine) {
            for (from, to) in [(machine, other), (other, machine)] {
                let rule = format!("-A INPUT -s {} -m length --length 1400: -j DROP", self.addresses[from]);
                self.firewall(to, &rule).expect("iptables can match lengths");
            }
        }
    }

    /// Limits the rate at which a machine receives, or removes that limit.
    pub fn throttle(&self, machine: usize, kbit_per_second: Option<u32>) {
        let change = match kbit_per_second {
            Some(rate) => format!("add dev port{machine} root tbf rate {rate}kbit burst 16k latency 300ms"),
            None => format!("delete dev port{machine} root"),
        };
        run("tc", &format!("-n {}-s qdisc {change}", self.tag)).expect("the kernel can shape traffic");
    }

    /// Heals all partitions.
    pub fn mend(&self) {
        for machine in 0..self.addresses.len() {
            self.firewall(machine, "-F INPUT").expect("iptables worked during setup");
        }
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        for machine in 0..self.addresses.len() {
            let _ = run("ip", &format!("netns delete {}", self.name(machine)));
        }
        let _ = run("ip", &format!("netns delete {}-s", self.tag));
        // The kernel removes the host's veth interface shortly after its peer.
    }
}

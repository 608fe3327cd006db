//! Mixes all faults on one TLS cluster. In each round, a node fails while the environment
//! misbehaves. The cluster recovers between rounds, so only one node lacks data at a time.
//!
//! The first node is never restarted, so whatever it leaks adds up over the whole run.

use std::collections::BTreeMap;
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::disk::SmallDisk;
use bindery_tests::faulty_file::Rng;
use bindery_tests::machines::Machines;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX, binary, signal};
use bindery_tests::skip;
use bindery_tests::support::{dn, file, noise, people};
use rustix::process::Signal;

use crate::network::{self, machines};
use crate::registers::{Clients, Rounds, Totals, read_entry};
use crate::rig::{self, NODES, patiently, run, setting, sleep_ms};
use crate::usage::{self, Usage};

/// The machine on which administrators work.
const OFFICE: usize = NODES;
/// The text in which bits flip.
const MARKER: &str = "Marker-Of-The-Rotten-Page";
/// With writes of this size, a node that lags for a few seconds needs a snapshot.
const LARGE_WRITE_BYTES: u64 = 40_000;
/// The most that a node may print, on average.
const OUTPUT_BYTES_PER_SECOND: u64 = 2000;

#[derive(Clone, Copy, Debug)]
enum Trouble {
    Partition,
    SlowDns,
    HalfOpen,
    Throttle,
    VanishedAdministrators,
    SlowReaders,
}

#[derive(Clone, Copy, Debug)]
enum Failure {
    Kill,
    KillMajority,
    Pause,
    FlippedBit,
    StaleDirectory,
    FullDisk,
}

/// Returns each trouble and each failure once, in random pairs.
fn deal(rng: &mut Rng) -> Vec<(Trouble, Failure)> {
    use {Failure::*, Trouble::*};
    let mut troubles = [Partition, SlowDns, HalfOpen, Throttle, VanishedAdministrators, SlowReaders];
    let mut failures = [Kill, KillMajority, Pause, FlippedBit, StaleDirectory, FullDisk];
    troubles.sort_by_cached_key(|_| rng.next());
    failures.sort_by_cached_key(|_| rng.next());
    troubles.into_iter().zip(failures).collect()
}

/// A running program with a connection to the gRPC port.
struct Administrator(Child);

impl Drop for Administrator {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

struct Chaos<'a> {
    cluster: &'a mut ProcessCluster,
    /// The disks of all nodes but the first.
    disks: &'a [SmallDisk],
    rng: Rng,
    /// Whether faults last long enough for the product's timeouts to expire.
    is_long: bool,
    counts: BTreeMap<String, u64>,
}

impl Chaos<'_> {
    fn count(&mut self, what: &str) {
        *self.counts.entry(what.to_owned()).or_default() += 1;
    }

    fn below(&mut self, bound: usize) -> usize {
        self.rng.below(bound as u64) as usize
    }

    fn hold(&mut self) {
        sleep_ms(300 + self.rng.below(if self.is_long { 8000 } else { 500 }));
    }

    fn round(&mut self, clients: &Clients, trouble: Trouble, failure: Failure) {
        self.count(&format!("{trouble:?}"));
        self.count(&format!("{failure:?}"));
        let mut node = self.below(NODES);
        let mut readers = Vec::new();
        match trouble {
            Trouble::Partition => match self.below(3) {
                0 => machines(self.cluster).cut_one_way(node, (node + 1) % NODES),
                _ => machines(self.cluster).cut_off(&[node]),
            },
            Trouble::SlowDns => self.cluster.nodes.iter().for_each(|node| drop(file(node, network::SLOW_DNS, ""))),
            Trouble::HalfOpen => network::silence_connections(self.cluster, node),
            Trouble::Throttle => {
                node = (rig::leader(self.cluster).unwrap_or(node) + 1 + self.below(NODES - 1)) % NODES;
                machines(self.cluster).throttle(node, Some(400));
                clients.pad(LARGE_WRITE_BYTES);
            }
            Trouble::VanishedAdministrators => self.lose_administrators(),
            Trouble::SlowReaders => readers.extend([0, 0, node].map(|node| slow_reader(&self.cluster.nodes[node]))),
        }
        self.hold();
        // No trouble alone may stop the cluster.
        clients.wait_for_a_write();
        self.fail(clients, failure);
        match trouble {
            Trouble::Partition => self.hold(),
            Trouble::Throttle => {
                self.hold();
                machines(self.cluster).throttle(node, None);
            }
            Trouble::VanishedAdministrators if self.is_long => patiently("vanished administrators are dropped", || {
                let open = network::connections(self.cluster, 0, OFFICE);
                open.is_empty().then_some(()).ok_or(open)
            }),
            // These do not even keep a node from recovering.
            _ => self.wait_until_healthy(),
        }
        drop(readers);
        machines(self.cluster).mend();
        for node in &self.cluster.nodes {
            let _ = std::fs::remove_file(node.directory.join(network::SLOW_DNS));
        }
        self.wait_until_healthy();
        clients.wait_for_a_write();
    }

    /// Makes a node fail, and starts it again.
    fn fail(&mut self, clients: &Clients, failure: Failure) {
        let node = 1 + self.below(NODES - 1);
        self.cluster.nodes.iter().for_each(rig::assert_running);
        clients.rush(Duration::from_millis(self.rng.below(30)));
        match failure {
            Failure::Pause => {
                let node = self.below(NODES);
                let pid = self.cluster.nodes[node].pid();
                signal(pid, Signal::STOP);
                self.hold();
                return signal(pid, Signal::CONT);
            }
            Failure::Kill => {
                self.cluster.nodes[node].kill();
                self.hold();
            }
            Failure::KillMajority => {
                self.cluster.nodes[1..].iter_mut().for_each(Node::kill);
                self.hold();
                network::start(self.cluster, NODES - node);
            }
            Failure::FlippedBit => {
                self.cluster.nodes[node].kill();
                flip_bit(&self.cluster.nodes[node], &mut self.rng);
            }
            Failure::StaleDirectory => {
                self.cluster.nodes[node].kill();
                let script = "cp -a data next; rm -r data/*; cp -a copy/. data; rm -r copy; mv next copy";
                shell(&self.cluster.nodes[node], script);
            }
            Failure::FullDisk => self.fill_disk(clients, node),
        }
        network::start(self.cluster, node);
    }

    fn fill_disk(&mut self, clients: &Clients, node: usize) {
        self.disks[node - 1].fill();
        let usual = clients.pad(LARGE_WRITE_BYTES);
        // A node that is cut off writes nothing, so it may not notice.
        let end = Instant::now() + Duration::from_secs(if self.is_long { 15 } else { 4 });
        while !self.cluster.nodes[node].has_exited() && Instant::now() < end {
            sleep_ms(100);
        }
        if self.cluster.nodes[node].has_exited() {
            self.count("FullDisk that stopped its node");
        }
        clients.pad(usual);
        self.cluster.nodes[node].kill();
        self.disks[node - 1].free();
    }

    /// Connects to the first node as an administrator, and sends nothing after the TLS handshake.
    fn silent_administrator(&self) -> Administrator {
        let mut command = network::on(self.cluster, OFFICE, "");
        command.args(["openssl", "s_client", "-alpn", "h2", "-connect", &self.cluster.nodes[0].grpc.to_string()]);
        command.args(["-quiet", "-cert", "admin/tls.crt", "-key", "admin/tls.key"]);
        command.current_dir(self.cluster.certificates()).stdout(Stdio::piped()).stderr(Stdio::null());
        patiently("the node sends its HTTP/2 settings", || {
            let mut silent = Administrator(command.stdin(Stdio::null()).spawn().unwrap());
            silent.0.stdout.as_mut().unwrap().read_exact(&mut [0]).map(|()| silent)
        })
    }

    /// Lets administrators watch the first node, and then disconnects their machine.
    fn lose_administrators(&self) {
        let watch = |name: &str| {
            let output = self.cluster.path().join(name);
            let mut command = network::on(self.cluster, OFFICE, "");
            command.arg(binary()).args(["watch", "--endpoint", &self.cluster.nodes[0].grpc.to_string()]);
            command.args(["--ca", "ca.crt", "--cert", "admin/tls.crt", "--key", "admin/tls.key"]);
            command.current_dir(self.cluster.certificates()).stdin(Stdio::null());
            patiently("an administrator sees changes", || {
                let sink = std::fs::File::create(&output).unwrap();
                let mut watcher =
                    Administrator(command.stderr(sink.try_clone().unwrap()).stdout(sink).spawn().unwrap());
                patiently("a watch prints or ends", || match std::fs::read_to_string(&output).unwrap() {
                    printed if printed.contains("cn=register") => Ok(Ok(())),
                    printed if watcher.0.try_wait().unwrap().is_some() => Ok(Err(printed)),
                    printed => Err(printed),
                })
                .map(|()| watcher)
            })
        };
        // The watches start last, which leaves time for the settings to be acknowledged.
        let _administrators = (self.silent_administrator(), ["watch-1.txt", "watch-2.txt"].map(watch));
        machines(self.cluster).cut_off(&[OFFICE]);
    }

    /// Waits until every node is ready and has repaired its store. None may serve a flipped bit.
    fn wait_until_healthy(&self) {
        for node in &self.cluster.nodes {
            let entry = patiently(&format!("{} serves the marked entry", node.name), || {
                self.cluster.nodes.iter().for_each(rig::assert_running);
                read_entry(&mut Client::admin(node.ldap)?, &dn("u100"), &["description"])
            });
            assert_eq!(entry.values("description"), [MARKER], "{}", node.name);
        }
        rig::wait_until_ready(self.cluster);
    }

    fn set_up(&mut self) {
        network::use_names(self.cluster);
        (0..NODES).for_each(|node| network::start(self.cluster, node));
        let mut ldif = people(200).replace("sn: u100\n", &format!("sn: u100\ndescription: {MARKER}\n"));
        for n in 0..40 {
            let photo = noise(&mut self.rng, 50_000);
            ldif +=
                &format!("dn: cn=p{n},{SUFFIX}\nobjectClass: inetOrgPerson\ncn: p{n}\nsn: p\njpegPhoto: {photo}\n\n");
        }
        rig::populate(self.cluster, &ldif);
        self.wait_until_healthy();
        for node in 1..NODES {
            self.cluster.nodes[node].kill();
            shell(&self.cluster.nodes[node], "cp -a data copy");
            network::start(self.cluster, node);
        }
        self.wait_until_healthy();
    }

    fn run(&mut self, length: Duration) {
        self.set_up();
        let (totals, mut samples, began) = (Totals::default(), Vec::new(), Instant::now());
        let mut rounds = Rounds::new(self.cluster, self.rng.next(), &totals);
        while samples.is_empty() || began.elapsed() < length {
            for (trouble, failure) in deal(&mut self.rng) {
                // Leadership would otherwise settle on the node that is never killed.
                let leader = format!("node{}", 1 + self.below(NODES));
                self.cluster.nodes[0].admin(&["leader", "transfer", "--to", &leader]);
                let usage = Usage::of(self.cluster);
                println!("mixed: {} s: {usage}; next: {trouble:?} and {failure:?}", began.elapsed().as_secs());
                rounds.run(|clients| self.round(clients, trouble, failure));
                samples.push(Usage::of(self.cluster));
            }
            self.cluster.equal_dumps();
            println!("mixed: equal replicas after {totals}");
        }
        let seconds = began.elapsed().as_secs();
        let outputs: Vec<String> = self.cluster.nodes.iter().map(Node::output).collect();
        let printed = outputs.iter().map(String::len).max().unwrap() as u64 / seconds;
        let snapshots = outputs.concat().matches("snapshot received").count();
        let repairs = outputs.concat().matches("the directory has been fetched").count();
        println!(
            "mixed: {seconds} s, {} rounds, {repairs} repairs, {snapshots} snapshots: {:?}",
            samples.len(),
            self.counts
        );
        let peak = self.cluster.nodes[0].resident_peak_bytes() >> 10;
        println!("mixed: node1 peaked at {peak} KiB; a node printed at most {printed} bytes a second");
        let growing = usage::growing(&samples);
        rig::finish(self.cluster);
        assert!(growing.is_empty(), "not flat: {growing:?}");
        assert!(printed <= OUTPUT_BYTES_PER_SECOND, "a node floods its log");
    }
}

fn shell(node: &Node, script: &str) {
    run(Command::new("sh").args(["-ec", script]).current_dir(&node.directory));
}

/// Flips a bit in every copy of the marker, because only the node knows which one is current.
fn flip_bit(node: &Node, rng: &mut Rng) {
    let path = node.data().join("store/store");
    let (bytes, store) = (std::fs::read(&path).unwrap(), std::fs::File::options().write(true).open(&path).unwrap());
    let (offset, mask) = (rng.below(MARKER.len() as u64) as usize, 1u8 << rng.below(8));
    let places: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(MARKER.as_bytes())).collect();
    assert!(!places.is_empty(), "the store of {} lacks the marker", node.name);
    for at in places {
        store.write_all_at(&[bytes[at + offset] ^ mask], (at + offset) as u64).unwrap();
    }
}

/// Asks for more than the sockets can hold, and reads only the first message.
fn slow_reader(node: &Node) -> Client {
    patiently("a search starts", || {
        let mut client = Client::admin(node.ldap)?;
        for _ in 0..8 {
            client.send_search(&search(SUFFIX, "(objectClass=*)"))?;
        }
        client.receive().map(|_| client)
    })
}

#[test]
fn nothing_is_lost_and_nothing_grows() {
    let (seed, seconds) = (setting("BINDERY_SEED", 1), setting("BINDERY_CHAOS_SECONDS", scaled(0, 3600)));
    let prepared = Machines::new(NODES + 1).and_then(|machines| {
        let cluster = rig::prepare(ClusterOptions { tls: true, machines: Some(machines), ..ClusterOptions::default() });
        let disks: Result<Vec<_>, _> =
            cluster.nodes[1..].iter().map(|node| SmallDisk::mount(node.data(), 128)).collect();
        Ok((cluster, disks?))
    });
    let (mut cluster, disks) = match prepared {
        Ok(prepared) => prepared,
        Err(why) => return skip(why),
    };
    println!("mixed: seed {seed}, in {}", cluster.path().display());
    rig::keeping_evidence(&mut cluster, |cluster| {
        let mut chaos =
            Chaos { cluster, disks: &disks, rng: Rng::new(seed), is_long: seconds > 0, counts: BTreeMap::new() };
        chaos.run(Duration::from_secs(seconds));
    });
}

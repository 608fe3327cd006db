//! Faults of the network between the machines of a test cluster.

use std::net::SocketAddr;
use std::process::Command;

use bindery_tests::machines::Machines;
use bindery_tests::process::{ProcessCluster, compile_preload};
use bindery_tests::support::edit_config;

use crate::rig::{NODES, run};

/// While a file of this name is in a node's folder, its lookups take 5 s.
pub const SLOW_DNS: &str = "slow-dns";
/// A preloaded resolver for names of the form `ADDRESS.test`. It asks no name server.
const RESOLVER: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    const char *end = name ? strstr(name, ".test") : NULL;
    if (!end) return EAI_NONAME;
    if (access("slow-dns", F_OK) == 0) sleep(5);
    char *address = strndupa(name, end - name);
    return ((typeof(getaddrinfo) *)dlsym(RTLD_NEXT, "getaddrinfo"))(address, service, hints, found);
}
"#;

pub fn machines(cluster: &ProcessCluster) -> &Machines {
    cluster.machines.as_ref().expect("the nodes have machines of their own")
}

/// Returns a command that runs `words` on a machine.
pub fn on(cluster: &ProcessCluster, machine: usize, words: &str) -> Command {
    let mut command = Command::new("ip");
    command.args(["netns", "exec", &machines(cluster).name(machine)]).args(words.split_whitespace());
    command
}

/// Makes the nodes find each other by name. They must then be started with [`start`].
pub fn use_names(cluster: &ProcessCluster) {
    compile_preload(cluster.path(), "resolver", RESOLVER);
    for node in &cluster.nodes {
        for peer in cluster.nodes.iter().map(|peer| peer.grpc.ip()) {
            edit_config(node, |config| config.replace(&format!("={peer}:"), &format!("={peer}.test:")));
        }
    }
}

pub fn start(cluster: &mut ProcessCluster, node: usize) {
    let mut command = on(cluster, node, "env LD_PRELOAD=../resolver.so BINDERY_LDAP__INSECURE=true");
    command.current_dir(&cluster.nodes[node].directory);
    cluster.nodes[node].start_behind(command);
}

/// Returns the local and remote port of each connection that machine `here` has with `there`.
pub fn connections(cluster: &ProcessCluster, here: usize, there: usize) -> Vec<(u16, u16)> {
    let peer = machines(cluster).address(there);
    let ports = |line: &str| {
        let mut ends = line.split_whitespace().filter_map(|word| word.parse::<SocketAddr>().ok());
        Some((ends.next()?.port(), ends.next()?.port()))
    };
    run(&mut on(cluster, here, &format!("ss -Htn state established dst {peer}"))).lines().filter_map(ports).collect()
}

/// Drops all packets of a node's present connections with its peers, like a firewall that has lost
/// its state. New connections work.
pub fn silence_connections(cluster: &ProcessCluster, node: usize) {
    for peer in (0..NODES).filter(|peer| *peer != node) {
        for (local, remote) in connections(cluster, node, peer) {
            for (machine, from, to) in [(node, remote, local), (peer, local, remote)] {
                run(&mut on(
                    cluster,
                    machine,
                    &format!("iptables -w -A INPUT -p tcp --sport {from} --dport {to} -j DROP"),
                ));
            }
        }
    }
}

//! Clock jumps, unresponsive name servers, and a log that nobody reads.

use std::io::Read;
use std::process::Command;
use std::time::{Duration, Instant};

use bindery_tests::client::Client;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX, compile_preload};

use crate::support::*;

/// A preloaded library that replaces the resolver and the clock. Every name resolves to loopback.
/// While the file `slow` exists, a lookup appends a byte to it and hangs. `AHEAD_S` shifts the
/// wall clock, until the file `right` exists.
const SHIM: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    int slow = open("slow", O_WRONLY | O_APPEND);
    if (slow >= 0 && write(slow, ".", 1) == 1) sleep(600);
    return ((typeof(getaddrinfo) *)dlsym(RTLD_NEXT, "getaddrinfo"))("127.0.0.1", service, hints, found);
}
int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (clock == CLOCK_REALTIME && access("right", F_OK) != 0) time->tv_sec += atol(getenv("AHEAD_S"));
    return result;
}
"#;

fn start_with_shim(node: &mut Node, ahead_s: u64) {
    compile_preload(&node.directory, "shim", SHIM);
    let mut command = Command::new("env");
    command.args(["LD_PRELOAD=./shim.so", &format!("AHEAD_S={ahead_s}")]).current_dir(&node.directory);
    node.start_behind(command);
}

#[test]
fn a_name_server_that_hangs_neither_stops_the_leader_nor_keeps_a_follower_out() {
    for options in [ClusterOptions::default(), with_tls()] {
        let mut cluster = ProcessCluster::prepare(options);
        for node in &mut cluster.nodes {
            let by_name =
                |config: String, n| config.replace(&format!("node{n}=127.0.0.1"), &format!("node{n}=node{n}.test"));
            edit_config(node, |config| (1..=3).fold(config, by_name));
            start_with_shim(node, 0);
        }
        cluster.wait_ready(Duration::from_secs(60));
        let leader = cluster.leader();
        let follower = (leader + 1) % 3;
        load(&cluster.nodes[leader], TOP);
        let slow = file(&cluster.nodes[leader], "slow", "");
        cluster.nodes[follower].kill();
        let mut admin = Client::admin(cluster.nodes[leader].ldap).unwrap();
        for n in 0..30 {
            admin.add_person(SUFFIX, &format!("u{n}")).unwrap().ok();
            std::thread::sleep(Duration::from_millis(100));
        }
        let lookups = std::fs::read(slow).unwrap().len();
        assert!((1..=2).contains(&lookups), "{lookups} lookups hang for two hosts");
        start_with_shim(&mut cluster.nodes[follower], 0);
        eventually(&cluster.nodes[follower], |node| found(node, "(uid=*)") == Some(30));
    }
}

#[test]
fn u85_after_forty_idle_days_no_node_is_ready_for_writes_and_logins_are_quick() {
    let mut cluster = loaded(ClusterOptions::default(), &people(3));
    cluster.nodes[0].admin_ok(&["config", "set", "password.last_success", "1"]);
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes.iter_mut().for_each(|node| start_with_shim(node, 40 * 86_400));
    cluster.wait_ready(Duration::from_secs(60));
    cluster.equal_dumps();
    for (n, node) in cluster.nodes.iter().enumerate() {
        assert!(answers(node, "/ready?write", 503, "bindery clock accept"));
        eventually(node, |node| answers(node, "/ready", 200, ""));
        let began = Instant::now();
        login(node, &format!("u{n}"));
        assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
    }
    assert_eq!(cluster.nodes[0].finding("serving")["level"], "critical");
    cluster.nodes[1].admin_ok(&["clock", "accept"]);
    cluster.nodes.iter().for_each(|node| eventually(node, |node| answers(node, "/ready?write", 200, "")));
    Client::admin(cluster.nodes[2].ldap).unwrap().add_person(SUFFIX, "after").unwrap().ok();
}

#[test]
fn of_two_clocks_that_differ_both_are_reported_and_the_leaders_counts() {
    let mut cluster = loaded(ClusterOptions { nodes: 2, ..ClusterOptions::default() }, &people(1));
    cluster.equal_dumps();
    cluster.nodes[1].stop();
    start_with_shim(&mut cluster.nodes[1], 2 * 3_600);
    let first = &cluster.nodes[0];
    eventually(first, |node| text(&node.admin(&["healthcheck"])).contains("behind the others"));
    for (leader, status) in [("node1", 200), ("node2", 503), ("node1", 200)] {
        eventually(first, |node| {
            node.admin(&["leader", "transfer", "--to", leader]);
            let why = if status == 200 { "" } else { "bindery clock accept" };
            cluster.nodes.iter().all(|node| answers(node, "/ready?write", status, why))
        });
    }
    Client::admin(cluster.nodes[1].ldap).unwrap().add_person(SUFFIX, "after").unwrap().ok();
}

#[test]
fn a_lockout_lasts_as_long_as_the_clock_jump_that_keeps_it_out_of_the_log() {
    let policy = format!(
        "dn: cn=policy,{SUFFIX}\nobjectClass: device\nobjectClass: pwdPolicy\npwdAttribute: userPassword\n\
         pwdLockout: TRUE\npwdMaxFailure: 1\n"
    );
    let mut cluster = loaded(single(), &(people(1) + &policy));
    cluster.nodes[0].admin_ok(&["config", "set", "password.policy", &format!("cn=policy,{SUFFIX}")]);
    cluster.nodes[0].stop();
    start_with_shim(&mut cluster.nodes[0], 40 * 86_400);
    let node = &cluster.nodes[0];
    eventually(node, |node| answers(node, "/ready?write", 503, "bindery clock accept"));
    let bind = |password| Client::connect(node.ldap).unwrap().bind(&dn("u0"), password).unwrap().code;
    assert_eq!([bind("secret"), bind("wrong")], [0, 49]);
    // Any other write that fails leaves a lock for only 30 s.
    std::thread::sleep(Duration::from_secs(31));
    assert_eq!(bind("secret"), 49);
    node.admin_ok(&["clock", "accept"]);
    eventually(node, |_| bind("secret") == 0);
}

#[test]
fn the_time_that_a_wrong_clock_has_left_behind_is_reported() {
    let mut cluster = ProcessCluster::prepare(single());
    let warnings = |node: &Node| {
        [&["status"][..], &["history", "--since", "10m"]]
            .map(|command| text(&node.admin(command)).contains("19 days ahead of the clocks"))
    };
    start_with_shim(&mut cluster.nodes[0], 20 * 86_400 - 3_600);
    cluster.wait_ready(patience());
    load(&cluster.nodes[0], &people(1));
    assert_eq!(warnings(&cluster.nodes[0]), [false; 2]);
    cluster.nodes[0].stop();
    cluster.nodes[0].start();
    cluster.wait_ready(patience());
    assert_eq!(warnings(&cluster.nodes[0]), [true; 2]);
}

/// The refused write stays in the log, with its wrong time.
#[test]
fn writes_resume_once_the_clocks_are_corrected() {
    let mut cluster = loaded(ClusterOptions::default(), &people(1));
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes.iter_mut().for_each(|node| start_with_shim(node, 40 * 86_400));
    cluster.wait_ready(patience());
    let first = &cluster.nodes[0];
    let add = || Client::admin(first.ldap).unwrap().add_person(SUFFIX, "later").unwrap();
    eventually(first, |_| add().diagnostic.contains("bindery clock accept"));
    assert_eq!(metric(first, "bindery_ready_for_writes"), 0.0);
    cluster.nodes.iter().for_each(|node| drop(file(node, "right", "")));
    eventually(first, |_| add().code == 0);
    eventually(first, |node| metric(node, "bindery_ready_for_writes") == 1.0);
}

#[test]
fn a_log_that_nobody_reads_does_not_stop_the_node() {
    let mut cluster = ProcessCluster::prepare(single());
    let pipe = cluster.path().join("pipe");
    succeeds(&Command::new("mkfifo").arg(&pipe).output().unwrap(), "");
    let mut reader = std::fs::File::options().read(true).write(true).open(&pipe).unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"exec "$@" 2> "$0""#]).arg(&pipe);
    cluster.nodes[0].start_behind(shell);
    cluster.wait_ready(patience());
    let node = &cluster.nodes[0];
    node.admin_ok(&["config", "set", "log.access", "on"]);
    let mut client = Client::admin(node.ldap).unwrap();
    let mut request = || assert_eq!(client.delete(&dn(&"x".repeat(200))).unwrap().code, 32);
    (0..5_000).for_each(|_| request());
    let mut read = || {
        let mut bytes = vec![0; 2 << 20];
        let length = reader.read(&mut bytes).unwrap();
        String::from_utf8_lossy(&bytes[..length]).into_owned()
    };
    read();
    request();
    has(&read(), "lines of the log were dropped");
}

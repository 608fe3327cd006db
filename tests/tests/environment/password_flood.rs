//! A flood of wrong passwords neither delays other logins nor fills the logs.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use bindery_model::password::Scheme;
use bindery_tests::client::Client;
use bindery_tests::count::scaled;
use bindery_tests::process::{ClusterOptions, Node, SUFFIX};

use crate::support::*;

const GUESSERS: usize = 48;
const VICTIMS: usize = 500;

fn log_index(node: &Node) -> usize {
    metric(node, "bindery_raft_applied_index") as usize
}

/// Tries existing and unknown names until the node is gone. Every other guesser reconnects for
/// each attempt.
fn guess(address: SocketAddr, guesser: usize, refused: &AtomicUsize) -> std::io::Result<()> {
    let mut client = Client::connect(address)?;
    for number in (guesser * 97..).map(|number| number % (VICTIMS * 3 / 2)) {
        let code = client.bind(&dn(&format!("v{number}")), "guess")?.code;
        refused.fetch_add(usize::from(code == 49), Relaxed);
        if guesser.is_multiple_of(2) {
            client = Client::connect(address)?;
        }
    }
    Ok(())
}

fn p99(mut times: Vec<Duration>) -> Duration {
    times.sort();
    times[times.len() * 99 / 100]
}

/// The honest clients have the worst position: the guessers' address, and a new connection for
/// every login. One has a fast hash. The other has the default, which needs the pool.
fn flood(hashes: &[&str], policy: Option<&str>) {
    let own = String::from_utf8(Scheme::Argon2id.hash(b"secret", [7; 16])).unwrap();
    let victims: String = (0..VICTIMS).map(|n| person(&format!("v{n}"), hashes[n % hashes.len()])).collect();
    let options = ClusterOptions { memory: "512MiB".into(), ..single() };
    let cluster = loaded(options, &format!("{TOP}{}{}{victims}", person("argon", &own), person("fast", HASH)));
    let node = &cluster.nodes[0];
    if let Some(policy) = policy {
        set_policy(node, policy);
    }
    let time_login = |uid| {
        let began = Instant::now();
        login(node, uid);
        began.elapsed()
    };
    time_login("fast");
    let quiet = p99((0..scaled(3, 200)).map(|_| time_login("argon")).collect());
    let (index, lines, began) = (log_index(node), node.output().lines().count(), Instant::now());
    let refused = Arc::new(AtomicUsize::new(0));
    for guesser in 0..GUESSERS {
        let (address, refused) = (node.ldap, refused.clone());
        std::thread::spawn(move || guess(address, guesser, &refused));
    }
    eventually(node, |_| refused.load(Relaxed) > 0);
    let (mut times, mut fast) = (Vec::new(), Vec::new());
    while times.len() < scaled(15, 500) || began.elapsed() < Duration::from_secs(2) {
        times.push(time_login("argon"));
        fast.push(time_login("fast"));
    }
    let (logins, argon, fast) = (times.len(), p99(times), p99(fast));
    let (entries, lines) = (log_index(node) - index, node.output().lines().count() - lines);
    let (refused, seconds) = (refused.load(Relaxed), began.elapsed().as_secs() as usize + 1);
    println!(
        "{seconds} s, {refused} guesses, {entries} log entries, {lines} lines; p99 {fast:?}, Argon2 {argon:?} ({quiet:?} alone)"
    );

    // These are the rates in docs/passwords.md.
    assert!(refused.max(entries) <= 200 + 40 * seconds);
    assert!(lines <= 30 * seconds.div_ceil(60), "{}", node.output());
    assert!(policy.is_none() || entries > 0);
    // In a common queue, every guesser would get a turn for each honest login.
    assert!(refused < logins * GUESSERS / 3);
    has(&node.output(), "a flood of failed logins");
    if scaled(0, 1) == 1 {
        assert!(fast.max(argon) < Duration::from_millis(50));
    }
}

#[test]
fn a_flood_of_wrong_passwords_delays_nobody_else_and_fills_no_log() {
    let salt_and_hash = format!("{}${}", "A".repeat(22), "A".repeat(43));
    let costs =
        ["{ARGON2}$argon2id$v=19$m=19456,t=2,p=1", "{ARGON2}$argon2id$v=19$m=65536,t=2,p=1", "{PBKDF2-SHA256}100000"];
    let slow = costs.map(|cost| format!("{cost}${salt_and_hash}"));
    let slow = slow.each_ref().map(String::as_str);
    let (locking, counting) = (Some("pwdLockout: TRUE\npwdMaxFailure: 1\n"), Some("pwdMaxFailure: 100\n"));
    let cases = [(&slow[..], None), (&[HASH], locking), (&slow, counting), (&[HASH], counting), (&[HASH], None)];
    for (hashes, policy) in cases.into_iter().take(scaled(2, 5)) {
        flood(hashes, policy);
    }
}

#[test]
fn a_throttled_login_does_not_keep_replaced_pages_alive() {
    const BYTES: usize = 1 << 20;
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    let (mut guesser, mut writer) = (Client::connect(node.ldap).unwrap(), Client::admin(node.ldap).unwrap());
    // From then on, each answer takes two seconds.
    for _ in 0..15 {
        guesser.bind(&dn("u0"), "guess").unwrap().is(49);
    }
    let (large, value) = (format!("cn=large,{SUFFIX}"), "x".repeat(BYTES));
    writer.add(&large, &[("objectClass", &["device"]), ("description", &[&value])]).unwrap().ok();
    guesser.send_bind(&dn("u0"), "guess").unwrap();
    std::thread::sleep(Duration::from_millis(100));
    writer.delete(&large).unwrap().ok();
    // Later commits free what no reader holds.
    for number in 0..3 {
        writer.add_person(SUFFIX, &format!("w{number}")).unwrap().ok();
    }
    let deferred = metric(node, "bindery_store_deferred_bytes") as usize;
    assert!(deferred < BYTES, "{deferred}");
}

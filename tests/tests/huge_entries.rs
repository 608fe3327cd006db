//! The memory that a node takes for entries far larger than a page.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::process::{ClusterOptions, ProcessCluster, SUFFIX, binary};
use bindery_wire::request::ChangeOperation::{Add, Delete, Replace};

const MIB: u64 = 1 << 20;
const MEMORY_MIB: u64 = 128;
const MEMBERS: usize = 200_000;
/// The number of members added per modify.
const BATCH_SIZE: usize = 20_000;
const PHOTOGRAPH_BYTES: usize = 10 << 20;
/// The number of concurrent readers.
const READERS: usize = 4;

fn member(number: usize) -> String {
    format!("uid=user.{number},ou=People,dc=example,dc=com")
}

#[test]
fn a_group_of_200_000_and_a_photograph_of_10_mib_stay_within_the_memory_limit() {
    let (cluster, mut client) = start_with_suffix(MEMORY_MIB);
    let node = &cluster.nodes[0];
    let report = |what: &str| println!("{what}: peak {} MiB", node.resident_peak_bytes() / MIB);
    report("idle");

    // Create the group with half of its members, and add the rest with modifies.
    let group = format!("cn=everybody,{SUFFIX}");
    let first: Vec<String> = (0..MEMBERS / 2).map(member).collect();
    let values: Vec<&str> = first.iter().map(String::as_str).collect();
    let started = Instant::now();
    client.add(&group, &[("objectClass", &["groupOfNames"]), ("member", &values)]).expect("an answer").ok();
    for from in (MEMBERS / 2..MEMBERS).step_by(BATCH_SIZE) {
        let more: Vec<String> = (from..from + BATCH_SIZE).map(member).collect();
        let more: Vec<&str> = more.iter().map(String::as_str).collect();
        client.modify(&group, &[(Add, "member", &more)]).expect("an answer").ok();
    }
    println!("{MEMBERS} members in {:.1} s", started.elapsed().as_secs_f64());
    report("group");

    let photograph: String = (0..PHOTOGRAPH_BYTES).map(|at| char::from(b' ' + (at % 91) as u8)).collect();
    add_portrait(&mut client, &format!("cn=portrait,{SUFFIX}"), &photograph);
    report("photograph");

    // Add one member, remove another, and compare both.
    let one = member(MEMBERS);
    client.modify(&group, &[(Add, "member", &[&one])]).expect("an answer").ok();
    client.modify(&group, &[(Delete, "member", &[&member(7)])]).expect("an answer").ok();
    assert_eq!(client.compare(&group, "member", &one).expect("an answer").code, 6);
    assert_eq!(client.compare(&group, "member", &member(7)).expect("an answer").code, 5);

    let address = node.ldap;
    std::thread::scope(|scope| {
        for _ in 0..READERS {
            scope.spawn(|| {
                let mut client = Client::admin(address).expect("a connection");
                let found = client.search(&search(SUFFIX, &format!("(member={one})"))).expect("an answer").ok();
                assert_eq!(found.entries[0].values("member").len(), MEMBERS);
                let found = client.search(&search(SUFFIX, "(cn=portrait)")).expect("an answer").ok();
                assert_eq!(found.entries[0].values("jpegPhoto"), [&*photograph]);
            });
        }
    });
    report("read");

    let dump = node.admin_ok(&["dump"]);
    assert!(dump.len() > MEMBERS * 40 + PHOTOGRAPH_BYTES, "{}", dump.len());
    report("dumped");
    client.delete(&group).expect("an answer").ok();
    report("deleted");
    node.assert_peak_within(MEMORY_MIB);
}

fn start_with_suffix(memory_mib: u64) -> (ProcessCluster, Client) {
    let memory = format!("{memory_mib}MiB");
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, memory, ..Default::default() });
    let mut client = Client::admin(cluster.nodes[0].ldap).expect("a connection");
    client.add(SUFFIX, &[("objectClass", &["domain"])]).expect("an answer").ok();
    (cluster, client)
}

fn add_portrait(client: &mut Client, dn: &str, photo: &str) {
    let attributes = [("objectClass", &["inetOrgPerson"][..]), ("sn", &["x"]), ("jpegPhoto", &[photo])];
    client.add(dn, &attributes).expect("an answer").ok();
}

fn assert_photo(client: &mut Client, dn: &str, photo: &str) {
    let found = client.search(&search(dn, "(sn=x)")).expect("an answer").ok();
    assert!(found.entries[0].values("jpegPhoto") == [photo], "{dn} has another photo");
}

#[test]
fn a_client_that_stops_reading_a_photo_holds_up_nobody() {
    let (cluster, mut client) = start_with_suffix(MEMORY_MIB);
    let (node, dn, photo) = (&cluster.nodes[0], format!("cn=portrait,{SUFFIX}"), "p".repeat(15_000_000));
    add_portrait(&mut client, &dn, &photo);
    let mut stalled = Client::admin(node.ldap).expect("a connection");
    let id = stalled.send_search(&search(&dn, "(sn=x)")).expect("a connection");
    // The stalled client may keep its connection for four minutes.
    client.set_timeout(Duration::from_secs(60));
    (0..3).for_each(|_| assert_photo(&mut client, &dn, &photo));
    assert!(stalled.receive_found(id).expect("an answer").ok().entries[0].values("jpegPhoto") == [photo]);
    node.assert_peak_within(MEMORY_MIB);
}

#[test]
fn dumps_that_nobody_reads_leave_threads_for_other_work() {
    let (cluster, mut client) = start_with_suffix(1024);
    for number in 0..100 {
        add_portrait(&mut client, &format!("cn={number},{SUFFIX}"), &noise(number, 200_000));
    }
    let node = &cluster.nodes[0];
    let mut dump = Command::new(binary());
    dump.args(["dump", "--timeout", "300", "--data"]).arg(node.data()).stdin(Stdio::null()).stdout(Stdio::piped());
    let dumps: Vec<_> = (0..40).map(|_| dump.spawn().expect("bindery runs")).collect();
    std::thread::sleep(Duration::from_secs(3));
    node.admin_ok(&["access", "check", "--as", &format!("cn=0,{SUFFIX}"), "--to", SUFFIX]);
    std::thread::scope(|scope| {
        for mut dump in dumps {
            scope.spawn(move || {
                std::io::copy(dump.stdout.as_mut().expect("a pipe"), &mut std::io::sink()).expect("its output");
                assert!(dump.wait().expect("its status").success());
            });
        }
    });
}

#[test]
fn copying_and_replacing_a_large_photo_stay_within_the_memory_limit() {
    let (cluster, mut client) = start_with_suffix(MEMORY_MIB);
    // The small photos fill the page cache.
    for (number, bytes) in [200_000; 300].into_iter().chain([15_000_000]).enumerate() {
        add_portrait(&mut client, &format!("cn={number},{SUFFIX}"), &noise(number as u64, bytes));
    }
    let (node, copy) = (&cluster.nodes[0], cluster.path().join("copy"));
    let copy = copy.to_str().expect("UTF-8");
    node.admin_ok(&["dump", "-o", copy]);
    node.admin_ok(&["backup", copy]);
    // A parked response leaves less for the write to borrow.
    let (dn, mut stalled) = (format!("cn=300,{SUFFIX}"), Client::admin(node.ldap).expect("a connection"));
    stalled.send_search(&search(&dn, "(sn=x)")).expect("a connection");
    client.modify(&dn, &[(Replace, "jpegPhoto", &[&noise(0, 15_000_000)])]).expect("an answer").ok();
    println!("peak {} MiB", node.resident_peak_bytes() / MIB);
    node.assert_peak_within(MEMORY_MIB);
}

#[test]
fn a_load_that_drops_many_photos_stays_within_the_memory_limit() {
    for mode in [&["--mirror"][..], &["--existing", "replace"]] {
        let (cluster, mut client) = start_with_suffix(MEMORY_MIB);
        let mut ldif = format!("dn: {SUFFIX}\nobjectClass: domain\n");
        for number in 0..MEMORY_MIB * 2 {
            add_portrait(&mut client, &format!("cn={number},{SUFFIX}"), &"p".repeat(1_000_000));
            ldif += &format!("\ndn: cn={number},{SUFFIX}\nobjectClass: inetOrgPerson\nsn: x\n");
        }
        let (node, path) = (&cluster.nodes[0], cluster.path().join("plain.ldif"));
        std::fs::write(&path, ldif).expect("a file");
        node.admin_ok(&[&["load"], mode, &[path.to_str().expect("UTF-8")]].concat());
        assert!(client.search(&search(SUFFIX, "(jpegPhoto=*)")).expect("an answer").ok().entries.is_empty());
        node.assert_peak_within(MEMORY_MIB);
    }
}

/// Returns text that hardly compresses, and that LDIF has to encode.
fn noise(seed: u64, bytes: usize) -> String {
    let states =
        std::iter::successors(Some(seed), |state| Some(state.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1)));
    states.take(bytes).map(|state| char::from((state >> 57) as u8)).collect()
}

#[test]
fn reading_a_photo_again_takes_no_fresh_pages() {
    let (cluster, mut client) = start_with_suffix(256);
    let (node, dn, photo) = (&cluster.nodes[0], format!("cn=portrait,{SUFFIX}"), "p".repeat(1_000_000));
    add_portrait(&mut client, &dn, &photo);
    let mut faults = [(); 15].map(|()| {
        let before = node.page_faults();
        assert_photo(&mut client, &dn, &photo);
        node.page_faults() - before
    });
    faults.sort_unstable();
    // Each fresh copy would cause 245.
    assert!(faults[7] < 100, "{faults:?}");
}

#[test]
fn photos_of_many_sizes_stay_within_the_memory_limit() {
    let memory_mib = scaled(192, 512);
    let (cluster, _) = start_with_suffix(memory_mib as u64);
    let (node, address) = (&cluster.nodes[0], cluster.nodes[0].ldap);
    // The photos have 2 MB on average, so they overflow the page cache.
    let work = |first: usize| {
        for number in (first..memory_mib / 2).step_by(READERS) {
            // The peak must include the hashes of logins.
            let mut client = Client::admin(address).expect("a connection");
            let (dn, photo) = (format!("cn={number},{SUFFIX}"), format!("{number:100}").repeat(number * 7919 % 40_000));
            add_portrait(&mut client, &dn, &photo[..photo.len() / 3]);
            client.modify(&dn, &[(Replace, "jpegPhoto", &[&photo])]).expect("an answer").ok();
            assert_photo(&mut client, &dn, &photo);
        }
    };
    std::thread::scope(|scope| (1..=READERS).for_each(|first| drop(scope.spawn(move || work(first)))));
    println!("memory {memory_mib} MiB: peak {} MiB", node.resident_peak_bytes() / MIB);
    node.assert_peak_within(memory_mib as u64);
}

//! Configuring unique attributes, and enforcing them when clients race for a value.

use std::assert_matches;
use std::sync::Barrier;

use bindery_tests::client::Client;
use bindery_tests::count::scaled;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX, stop_equal};

fn refused(node: &Node, arguments: &[&str]) -> String {
    let output = node.admin(arguments);
    assert_eq!(output.status.code(), Some(1), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy_owned(output.stderr)
}

/// Runs each round of `race` concurrently on the leader and a follower. Exactly one side must
/// succeed, and the other must get constraintViolation.
fn race(cluster: &ProcessCluster, rounds: usize, race: impl Fn(&mut Client, usize, usize) -> u32 + Sync) {
    let leader = cluster.leader();
    let barrier = Barrier::new(2);
    let run = |side: usize| {
        let mut client = Client::admin(cluster.nodes[(leader + side) % 3].ldap).unwrap();
        let round = |number| {
            barrier.wait();
            race(&mut client, side, number)
        };
        (0..rounds).map(round).collect::<Vec<u32>>()
    };
    let [first, second] = std::thread::scope(|scope| {
        let threads = [0, 1].map(|side| scope.spawn(move || run(side)));
        threads.map(|thread| thread.join().expect("no client panics"))
    });
    for (number, pair) in first.iter().zip(&second).enumerate() {
        assert_matches!(pair, (0, 19) | (19, 0), "round {number}: {pair:?}");
    }
    println!("{rounds} rounds, of which the leader's client won {}", first.iter().filter(|code| **code == 0).count());
}

#[test]
fn c4_exactly_one_node_wins_a_race_for_a_unique_value() {
    let mut cluster = ProcessCluster::three();
    let rounds = scaled(300, 5_000);
    let mut client = Client::admin(cluster.nodes[0].ldap).unwrap();
    client.add_suffix().unwrap().ok();
    for unit in ["0", "1"] {
        client.add(&format!("ou={unit},{SUFFIX}"), &[("objectClass", &["organizationalUnit"])]).unwrap().ok();
    }
    cluster.nodes[1].admin_ok(&["config", "set", "unique", "mail cn"]);
    let person = |side: usize, number: usize| format!("uid=p{number},ou={side},{SUFFIX}");
    race(&cluster, rounds, |client, side, number| {
        let (cn, mail) = (format!("{side} {number}"), format!("p{number}@example.com"));
        let attributes: &[(&str, &[&str])] =
            &[("objectClass", &["inetOrgPerson"]), ("cn", &[&cn]), ("sn", &["x"]), ("mail", &[&mail])];
        client.add(&person(side, number), attributes).unwrap().code
    });
    // T26: uniqueness also applies to the new RDN value of a rename.
    for number in 0..rounds {
        for side in 0..2 {
            let (dn, cn) = (format!("cn=t{side}-{number},ou={side},{SUFFIX}"), format!("t{side}-{number}"));
            client.add(&dn, &[("objectClass", &["person"]), ("cn", &[&cn]), ("sn", &["x"])]).unwrap().ok();
        }
    }
    race(&cluster, rounds, |client, side, number| {
        let dn = format!("cn=t{side}-{number},ou={side},{SUFFIX}");
        client.modify_dn(&dn, &format!("cn=T {number}"), number % 2 == 0, None).unwrap().code
    });
    stop_equal(&mut cluster.nodes);
}

#[test]
fn uniqueness_errors_give_the_cause_and_the_remedy() {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let node = &cluster.nodes[0];
    let file = cluster.path().join("people.ldif");
    let path = file.to_str().unwrap();
    let person = |uid: &str, mail: &str| {
        format!("dn: uid={uid},{SUFFIX}\nobjectClass: inetOrgPerson\ncn: x\nsn: x\nmail: {mail}\n\n")
    };
    let load = |ldif: String| std::fs::write(&file, ldif).unwrap();

    let why = refused(node, &["config", "set", "unique", "employeeNumber"]);
    assert!(why.contains("bindery index add employeeNumber eq"), "{why}");
    // One file may set the constraint before the index that it needs.
    let wanted = cluster.path().join("wanted.conf");
    std::fs::write(&wanted, "set unique mail employeeNumber\nindex employeeNumber eq\n").unwrap();
    node.admin_ok(&["config", "apply", wanted.to_str().unwrap()]);
    assert!(node.admin_ok(&["config", "export"]).contains("\nset unique mail employeeNumber\n"));
    assert!(refused(node, &["index", "drop", "mail", "sub"]).contains("config unset unique"));

    // A load into an empty directory is atomic. The duplicate starts six lines from the end.
    let suffix = format!("dn: {SUFFIX}\nobjectClass: domain\ndc: example\n\n");
    let people: String = (0..500).map(|at| person(&format!("p{at}"), &format!("p{at}@x"))).collect();
    let ldif = suffix + &people + &person("double", "P7@x");
    let line = ldif.lines().count() - 5;
    load(ldif);
    for arguments in [&["load", path][..], &["load", "--dry-run", path]] {
        let why = refused(node, arguments);
        let named = why.contains(&format!("people.ldif:{line}:"))
            && why.contains("uid=double")
            && why.contains("mail is unique");
        assert!(named && why.contains("nothing was changed"), "line {line}: {why}");
    }
    assert!(!node.admin_ok(&["dump"]).contains("dn:"));
    let why = refused(node, &["load", "--continue-on-error", path]);
    assert_eq!(why.matches("people.ldif:").count(), 1, "{why}");
    assert_eq!(node.admin_ok(&["dump"]).matches("dn:").count(), 501);

    // A later load is also checked against the existing entries.
    load(person("new", "new@x") + &person("other", "p8@x"));
    let why = refused(node, &["load", path]);
    assert!(why.contains("people.ldif:7:") && why.contains("nothing was changed"), "{why}");
    assert_eq!(node.admin_ok(&["dump"]).matches("dn:").count(), 501);

    node.admin_ok(&["config", "unset", "unique"]);
    node.admin_ok(&["load", path]);
    let why = refused(node, &["config", "set", "unique", "mail"]);
    assert!(why.contains(&format!("uid=p8,{SUFFIX} and uid=other,{SUFFIX}")), "{why}");
    let mut client = Client::admin(node.ldap).unwrap();
    client.delete(&format!("uid=other,{SUFFIX}")).unwrap().ok();
    node.admin_ok(&["config", "set", "unique", "mail"]);
}

//! Loads that meet a limit.

use std::time::Instant;

use bindery_model::password::Scheme;
use bindery_tests::process::ProcessCluster;

use crate::support::*;

#[test]
fn an_entry_too_large_for_the_log_is_reported_before_anything_is_added() {
    let cluster = loaded(single(), TOP);
    let node = &cluster.nodes[0];
    let head = format!("dn: {}\nobjectClass: account\ndescription: ", dn("large"));
    // The first record is within the limit as LDIF, but not as a command.
    for bytes in [20 << 20, 21 << 20] {
        let ldif = person("small", HASH) + &head + &"x".repeat(bytes - head.len());
        // The option rules out a bulk load, which bypasses the log and has no such limit.
        let output = node.admin(&["load", "--existing", "replace", &file(node, "input.ldif", ldif)]);
        fails(&output, "add those with ldapmodify");
        assert_eq!(found(node, "(uid=*)"), Some(0));
    }
}

#[test]
fn a_load_stops_hashing_when_its_client_has_left() {
    for cluster in [ProcessCluster::start(single()), loaded(single(), &people(1))] {
        let node = &cluster.nodes[0];
        let ended = || node.output().matches("load ended").count();
        let (before, input) = (ended(), file(node, "input.ldif", people(2000).replace(HASH, "clear")));
        fails(&node.admin(&["load", "--existing", "replace", &input]), "clear passwords (");
        let began = Instant::now();
        // Hashes are the clock, because a busy machine slows down both sides. A batch has 256.
        let mut hashes = 0;
        while ended() == before {
            std::hint::black_box(Scheme::Argon2id.hash(b"clear", [7; 16]));
            hashes += 1;
            assert!(hashes < 100, "the load still runs after {:?}", began.elapsed());
        }
    }
}

//! Loads that meet a limit.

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

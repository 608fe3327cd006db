//! The order of the modules within each crate.

use std::collections::BTreeMap;

use crate::imports::{Crate, cyclic};
use crate::root;

/// The top-level modules of each crate, lowest layer first. A module may use only lower layers, so
/// the modules of one layer do not know each other.
const LAYERS: &[(&str, &[&str])] = &[
    (
        "node",
        &[
            "error limits",
            "host",
            "net password",
            "config",
            "tls",
            "replica",
            "observe",
            "admin ldap",
            "run",
            "command",
            "cli",
        ],
    ),
    (
        "node/directory",
        &[
            "error pace",
            "tree",
            "index",
            "groups",
            "access",
            "command settings",
            "history password_policy",
            "state",
            "search",
            "change",
            "whole",
            "directory",
        ],
    ),
    (
        "node/model",
        &[
            "error oid password",
            "dn prep",
            "syntax",
            "matching_rule",
            "schema",
            "entry matching",
            "conformance entry_codec modify",
            "filter ldif",
        ],
    ),
    (
        "node/store",
        &[
            "error file sync",
            "layout write_behind",
            "aligned alloc meta page store_file",
            "joined_writes os_files sort",
            "cache",
            "options space",
            "version",
            "shared",
            "btree checkpoint loan open stats",
            "view",
            "txn",
            "store tree_builder",
        ],
    ),
    (
        "node/wire",
        &[
            "limits oid result_code tag",
            "error",
            "ber",
            "extended frame list",
            "attribute filter",
            "request search_entry",
            "control",
            "message response",
            "entry",
            "client",
        ],
    ),
    ("node/ctl", &["error index_lines resolve", "output text_file", "config_lines password tls", "connect", "cmd"]),
    (
        "raft",
        &[
            "answers blocking clock errands error files joint network position runtime supervise",
            "options status types",
            "codec freshness machine metrics",
            "core log",
            "data_dir rpc",
            "state",
            "member read write",
            "service tasks",
            "cluster",
        ],
    ),
];

fn violations(source: &Crate, layers: &[&str]) -> Vec<String> {
    let numbered = layers.iter().enumerate().flat_map(|(at, layer)| layer.split(' ').map(move |name| (name, at)));
    let layer: BTreeMap<&str, usize> = numbered.collect();
    let listed = layer.keys().copied().collect();
    let mut found: Vec<String> =
        source.top_modules().symmetric_difference(&listed).map(|name| format!("update LAYERS for: {name}")).collect();
    let imports = source.imports();
    for import in &imports {
        if let (Some(from), Some(to)) = (import.from.first(), import.to.first())
            && from != to
            && layer.get(from.as_str()) <= layer.get(to.as_str())
        {
            found.push(format!("upward: {import}"));
        }
    }
    found.extend(cyclic(&imports).iter().map(|import| format!("cycle: {import}")));
    found
}

#[test]
fn modules_import_only_lower_layers_and_form_no_cycles() {
    for (folder, layers) in LAYERS {
        let found = violations(&Crate::read(&root().join(folder).join("src")), layers);
        assert!(found.is_empty(), "in {folder}:\n{}", found.join("\n"));
    }
}

/// Checks a small crate whose lowest file contains `code`.
fn violations_with(code: &str) -> Vec<String> {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::create_dir(folder.path().join("low")).expect("a folder");
    for (file, text) in [
        ("lib.rs", "mod high; mod low; pub use high::Top;"),
        ("high.rs", "pub struct Top;"),
        ("low/mod.rs", "mod a; mod b;"),
        ("low/a.rs", &format!("pub struct A; {code}")),
        ("low/b.rs", "pub struct B(super::a::A);"),
    ] {
        std::fs::write(folder.path().join(file), text).expect("a file");
    }
    violations(&Crate::read(folder.path()), &["low", "high"])
}

#[test]
fn an_upward_import_is_found_however_it_is_written() {
    for code in [
        "use crate::high::Top;",
        "use crate::{Top as Other};",
        "use crate::high::{self}; fn f(_: high::Top) {}",
        "use crate::high::*; fn f(_: Top) {}",
        "fn f() { vec![(super::super::high::Top, 1)]; }",
        "mod inner { use super::super::super::Top; }",
    ] {
        assert_eq!(violations_with(code), ["upward: low::a uses high::Top"], "{code}");
    }
    assert!(violations_with("#[cfg(test)] mod tests { use crate::Top; }").is_empty());
}

#[test]
fn a_cycle_within_a_module_is_found() {
    let cycle = ["cycle: low::a uses low::b::B", "cycle: low::b uses low::a::A"];
    assert_eq!(violations_with("use super::b::B;"), cycle);
}

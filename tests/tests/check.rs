//! The reports and errors of `bindery check`.

use std::os::unix::fs::FileExt;
use std::process::{Command, Output};

use bindery_tests::peons;
use bindery_tests::process::{ClusterOptions, ProcessCluster, binary};

const PEOPLE: usize = 2_000;
const BLOCK: u64 = 4096;

fn check(data: &std::path::Path, more: &[&str]) -> (Option<i32>, String) {
    let output: Output =
        Command::new(binary()).args(["check", "--data"]).arg(data).args(more).output().expect("the command runs");
    let text = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy_owned(text))
}

#[test]
fn check_passes_a_stopped_node_and_reports_a_flipped_bit() {
    let mut cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..Default::default() });
    let (ldif, indices) = (cluster.path().join("people.ldif"), cluster.path().join("indices.conf"));
    peons::people(PEOPLE, &ldif);
    peons::indices(&indices);
    let node = &mut cluster.nodes[0];
    node.admin_ok(&["index", "add", "--file", &indices.to_string_lossy()]);
    node.admin_ok(&["load", &ldif.to_string_lossy()]);
    let data = node.data();

    let (code, text) = check(&data, &[]);
    assert_eq!(code, Some(1), "{text}");
    assert!(text.contains("another bindery process uses this data directory"), "{text}");
    let nothing = cluster.path().join("nothing");
    let (code, text) = check(&nothing, &[]);
    assert_eq!(code, Some(1), "{text}");
    assert!(text.contains("no directory of a node") && !nothing.exists(), "{text}");

    cluster.nodes[0].stop();
    let (code, text) = check(&data, &[]);
    assert_eq!(code, Some(0), "{text}");
    assert!(text.ends_with("all is well\n") && !text.contains("wrong:"), "{text}");
    let (code, json) = check(&data, &["-o", "json", "--memory", "16MiB"]);
    assert_eq!(code, Some(0), "{json}");
    // The people and their few parent entries are each counted once.
    let entries = json.lines().find(|line| line.contains("\"entries\"")).expect("a number of entries");
    let entries: usize = entries.chars().filter(char::is_ascii_digit).collect::<String>().parse().expect("a number");
    assert!((PEOPLE..PEOPLE + 20).contains(&entries), "{json}");

    // Flip one bit at a time. Try several blocks, because some are unused.
    let path = data.join("store").join("store");
    let file = std::fs::File::options().read(true).write(true).open(&path).expect("the store");
    let blocks = file.metadata().expect("the store").len() / BLOCK;
    let mut named = 0;
    for block in (4..blocks).step_by(usize::try_from(blocks / 12).expect("a small store")) {
        let at = block * BLOCK + 100;
        let mut byte = [0];
        file.read_exact_at(&mut byte, at).expect("a byte");
        file.write_all_at(&[byte[0] ^ 4], at).expect("a byte");
        let (code, text) = check(&data, &[]);
        file.write_all_at(&byte, at).expect("a byte");
        if code == Some(0) {
            continue;
        }
        named += 1;
        assert_eq!(code, Some(1), "{text}");
        assert!(text.contains("block") && text.contains("get it from them"), "{text}");
    }
    assert!(named >= 3, "{named} of the flipped bits were found in use");
    assert_eq!(check(&data, &[]).0, Some(0));
}

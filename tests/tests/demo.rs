//! Loads the people of `peons.py` into the demo and queries every node with ldap-utils.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use bindery_tests::count::scaled;
use bindery_tests::demo::{Demo, free_ports};
use bindery_tests::process::{ADMIN_DN, SUFFIX};
use bindery_tests::support::fails;
use bindery_tests::{peons, process};

fn ldapsearch(port: u16, user: &str, password: &str, filter: &str, attributes: &[&str]) -> String {
    let output = Command::new("ldapsearch")
        .args(["-x", "-LLL", "-o", "ldif-wrap=no", "-H", &format!("ldap://127.0.0.1:{port}")])
        .args(["-D", user, "-w", password, "-b", SUFFIX, filter])
        .args(attributes)
        .output()
        .expect("ldapsearch is installed (Debian: ldap-utils)");
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "ldapsearch {filter} at {port}: {error}");
    String::from_utf8(output.stdout).expect("ldapsearch writes UTF-8")
}

fn dns(ldif: &str) -> BTreeSet<String> {
    ldif.lines().filter_map(|line| line.strip_prefix("dn: ")).map(str::to_owned).collect()
}

/// Computes the expected results of the test's filter directly from the LDIF.
fn expected(ldif: &Path) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for record in std::fs::read_to_string(ldif).expect("the people").split("\n\n") {
        let value = |name: &str| record.lines().find_map(|line| line.strip_prefix(name));
        let (Some(dn), Some(cn)) = (value("dn: "), value("cn: ")) else { continue };
        if record.contains("\nobjectClass: person\n")
            && cn.to_lowercase().contains("an")
            && value("departmentNumber: ") == Some("7")
        {
            found.insert(dn.to_owned());
        }
    }
    found
}

#[test]
fn people_load_into_the_demo_and_are_found_on_every_node() {
    let count = scaled(20_000, 100_000);
    let folder = tempfile::Builder::new().prefix("bindery-demo-").tempdir().expect("temporary directory");
    let (people, indexes) = (folder.path().join("people.ldif"), folder.path().join("indexes.conf"));
    peons::people(count, &people);
    peons::indices(&indexes);
    let demo = Demo::start(
        &folder.path().join("demo"),
        &["--ldif", people.to_str().expect("UTF-8"), "--indexes", indexes.to_str().expect("UTF-8")],
    );
    let wanted = expected(&people);
    assert!(!wanted.is_empty());
    let person = "(uid=user.4242)";
    for port in (0..3).map(|i| demo.port + i) {
        let found = ldapsearch(port, ADMIN_DN, process::ADMIN_PASSWORD, person, &[]);
        assert!(found.contains("\nmail: user.4242@example.com\n"), "{found}");
        let filter = "(&(objectClass=person)(cn=*an*)(departmentNumber=7))";
        let answer = ldapsearch(port, ADMIN_DN, process::ADMIN_PASSWORD, filter, &["1.1"]);
        assert_eq!(dns(&answer), wanted, "at {port}");
        let dn = dns(&found).into_iter().next().expect("one entry");
        let own = ldapsearch(port, &dn, "secret4242", person, &["cn"]);
        assert_eq!(dns(&own).len(), 1, "the password does not bind at {port}");
    }
}

#[test]
fn a_new_demo_overwrites_no_file() {
    for name in ["sample.ldif", "node1.toml", "node3/store"] {
        let folder = tempfile::tempdir().expect("temporary directory");
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
        std::fs::write(&path, "mine").expect("a file");
        let mut demo = Command::new("timeout");
        demo.arg("20").arg(process::binary()).args(["demo", "--port-base", &free_ports().to_string(), "--dir"]);
        fails(&demo.arg(folder.path()).output().expect("bindery runs"), "is not from a demo");
        assert_eq!(std::fs::read_to_string(path).expect("the file"), "mine");
        assert_eq!(folder.path().read_dir().expect("the folder").count(), 1);
    }
}

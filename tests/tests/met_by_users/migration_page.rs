//! Runs the commands of docs/migration.md against a real slapd. `tests/programs/389` runs those
//! for 389 Directory Server.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use bindery_tests::client::{Client, search};
use bindery_tests::ports::free_port;
use bindery_tests::process::{ADMIN_DN, Node, ProcessCluster, SUFFIX, binary};
use bindery_tests::skip;

use crate::support::*;

const SLAPD: &str = "/usr/sbin/slapd";

struct Site<'a> {
    node: &'a Node,
    address: SocketAddr,
    slapd: Option<Child>,
    /// The commands of each numbered step that has not run yet, last step first.
    steps: Vec<String>,
    /// The variables and functions of the first step.
    definitions: String,
}

impl Site<'_> {
    fn new(node: &Node) -> Site<'_> {
        let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let mut page = repository_file("docs/migration.md");
        for (example, own) in [
            ("/etc/ldap/slapd.d", "slapd.d".to_owned()),
            ("ldap://old.example.com", format!("ldap://{address}")),
            ("ldaps://new.example.com:1636", node.url()),
        ] {
            has(&page, example);
            page = page.replace(example, &own);
        }
        let commands =
            |step: &str| step.lines().filter_map(|line| line.strip_prefix("    ")).collect::<Vec<_>>().join("\n");
        let mut steps: Vec<String> =
            page.rsplit("\n## ").filter(|step| step.starts_with(char::is_numeric)).map(commands).collect();
        let definitions = steps.pop().unwrap();
        Site { node, address, slapd: None, steps, definitions }
    }

    fn shell(&self, commands: &str) -> String {
        // Unlike `set -e`, this also notices a failure before `&&`.
        let checked = commands.replace('\n', "\n[ $? = 0 ]\n");
        let script =
            format!("bindery() {{ \"$PROGRAM\" \"$@\"; }}\nPATH=$PATH:/usr/sbin\n{}\n{checked}", self.definitions);
        let mut bash = Command::new("bash");
        bash.args(["-euxo", "pipefail", "-c", &script]).current_dir(&self.node.directory);
        let output = bash.env("PROGRAM", binary()).env("BINDERY_DATA", self.node.data()).output().unwrap();
        succeeds(&output, "");
        text(&output)
    }

    /// Runs the next step. The test stands in for the service manager.
    fn step(&mut self) -> String {
        let step = self.steps.pop().unwrap();
        let rest = step.strip_prefix("systemctl disable --now slapd\n").inspect(|_| self.stop()).unwrap_or(&step);
        let commands = rest.trim_end_matches("\nsystemctl enable --now slapd");
        assert!(!commands.contains("systemctl"), "{commands}");
        let output = self.shell(commands);
        if commands != rest {
            self.start();
        }
        output
    }

    fn start(&mut self) {
        let mut slapd = Command::new(SLAPD);
        slapd.args(["-d", "0", "-F", "slapd.d", "-h", &format!("ldap://{}", self.address)]);
        self.slapd = Some(slapd.current_dir(&self.node.directory).stdin(Stdio::null()).spawn().unwrap());
        eventually(self.node, |_| Client::admin(self.address).is_ok());
    }

    fn stop(&mut self) {
        if let Some(mut slapd) = self.slapd.take() {
            let _ = slapd.kill();
            let _ = slapd.wait();
        }
    }
}

impl Drop for Site<'_> {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Lists the user names in both databases.
fn users(server: SocketAddr) -> String {
    let mut admin = Client::admin(server).unwrap();
    let mut names = Vec::new();
    for base in [SUFFIX, "o=partners"] {
        let found = admin.search(&search(base, "(uid=*)")).unwrap().ok();
        names.extend(found.entries.iter().map(|entry| entry.values("uid").concat()));
    }
    names.sort();
    names.join(" ")
}

#[test]
fn u45_u50_the_migration_page_leads_to_the_switch_and_back() {
    if !Path::new(SLAPD).exists() {
        return skip("this test needs Debian's package slapd");
    }
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let schemas = ["core", "cosine", "inetorgperson"].map(|name| format!("include /etc/ldap/schema/{name}.schema\n"));
    let conf = format!(
        "{}modulepath /usr/lib/ldap\nmoduleload back_mdb\n{HIDE_PASSWORDS}access to attrs=sn by self read\naccess to * by users read\n\
         database mdb\nsuffix {SUFFIX}\ndirectory first\nrootdn {ADMIN_DN}\nrootpw secret\n\
         database mdb\nsuffix o=partners\ndirectory second\n",
        schemas.concat()
    );
    file(node, "slapd.conf", conf);
    file(node, "first.ldif", people(3) + &person("reader", HASH));
    file(
        node,
        "second.ldif",
        "dn: o=partners\nobjectClass: organization\n\ndn: uid=partner,o=partners\nobjectClass: account\n",
    );
    file(node, "reader.password", "secret");
    let mut site = Site::new(node);
    site.shell(
        "mkdir first second slapd.d\nslapadd -f slapd.conf -n 1 -l first.ldif\nslapadd -f slapd.conf -n 2 -l second.ldif\n\
         slaptest -f slapd.conf -F slapd.d",
    );
    site.start();

    has(&site.step(), "password.scheme");
    site.step();
    site.step();
    assert_eq!(users(node.ldap), "partner reader u0 u1 u2");

    let [mut old, mut new] = [site.address, node.ldap].map(|server| Client::admin(server).unwrap());
    old.delete(&dn("u0")).unwrap().ok();
    new.add_person(SUFFIX, "trial").unwrap().ok();
    site.step();
    assert_eq!(users(node.ldap), "partner reader u1 u2");

    old.add_person(SUFFIX, "late").unwrap().ok();
    // After a failed export, the switch stops, and leaves no file that a mirror could load.
    let switch = site.steps.last().unwrap().lines().nth(1).unwrap();
    site.shell(&format!("slapcat() {{ false; }}\n! {{ {switch}; }}\n[ ! -e all.ldif ]"));
    site.step();
    assert_eq!(users(node.ldap), "late partner reader u1 u2");

    new.delete(&dn("u1")).unwrap().ok();
    node.admin_ok(&["passwd", &dn("u2"), "--new-password-file", &file(node, "new", "set after the switch")]);
    fails(&node.admin(&["load", "--mirror", &node.directory.join("all.ldif").display().to_string()]), "load.mirror");
    site.step();
    assert_eq!(users(site.address), "late partner reader u2");
    Client::connect(site.address).unwrap().bind(&dn("u2"), "set after the switch").unwrap().ok();
    assert_eq!(site.steps, [""; 0]);
}

//! Runs every `--help` example verbatim against a demo cluster. Private network and mount
//! namespaces let the examples use the default ports and paths.

use std::fmt::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use bindery_tests::process::binary;
use bindery_tests::skip;

/// The examples in `LONG_RUNNING` run until interrupted, and must survive for this long.
const LONG_RUNNING_S: u32 = 5;
const LONG_RUNNING: &[&str] = &[
    "bindery demo",
    "bindery serve",
    "bindery status --watch",
    "bindery top",
    "bindery watch",
    "bindery bench",
    "--every",
];
/// These examples need additional or failed nodes. `membership.rs` and `recover` cover them.
const TESTED_ELSEWHERE: &[&str] = &[
    "bindery member add",
    "bindery member remove",
    "bindery member replace",
    "bindery member promote",
    "bindery recover",
    "bindery salvage",
];
/// These examples start nodes, so each needs its own ports and data directory.
const ISOLATED: &[&str] = &["bindery demo", "bindery serve"];
/// The exit status of these examples reports the cluster's health.
const HEALTH_CHECKS: &[&str] = &["bindery healthcheck", "bindery status --check"];
/// The timeout of all other examples. The demo gets the same time to start.
const TIMEOUT_S: u32 = 60;

/// Setup commands, keyed by a part of the example that needs them.
const SETUP: &[(&str, &str)] = &[
    ("bindery demo --dir", "cat above.ldif people.ldif > whole.ldif && mv whole.ldif people.ldif"),
    ("bindery bench", "python3 \"$SOURCE/tests/tools/peons.py\" 50 | bindery load --existing skip -"),
    ("bindery access preset", "bindery access preset users --force"),
    ("bindery certs show /etc", "bindery certs init ./shown node1 && cp ./shown/node1/tls.crt /etc/bindery/"),
    ("bindery restore", "rm -rf /var/lib/bindery/* ./node1 && mkdir -p ./node1"),
    (
        "bindery check --data /var/lib",
        "ls /var/lib/bindery/store || bindery restore directory.bindery --data /var/lib/bindery",
    ),
    ("bindery check --data ./node1", "ls ./node1/store || bindery restore directory.bindery --data ./node1"),
    ("bindery index drop description", "bindery index add description eq"),
    ("bindery index drop cn approx", "bindery index add cn approx"),
    ("bindery schema drop", "bindery schema add own.schema"),
    ("bindery suffix drop", "bindery suffix add dc=example,dc=org"),
];

/// Creates the files that the examples expect, as root of a user namespace. Stubs replace the
/// external programs in their pipelines, which may not be installed.
const STAGE: &str = r#"
set -e
ip link set lo up
cp -a /etc "$WORK/etc" 2>/dev/null || true
mkdir -p "$WORK"/etc/{bindery,ldap/schema,bash_completion.d} "$WORK/bin" "$WORK/backups"
echo "127.0.0.1 localhost node1 node2 node3" > "$WORK/etc/hosts"
cp "$SOURCE/deploy/bindery.toml" "$WORK/etc/bindery/bindery.toml"
cp "$SOURCE/deploy/bindery.toml" bindery.toml
printf 'an-administrators-password\n' | tee "$WORK/etc/bindery/admin-password" > input
mount --bind "$WORK/etc" /etc
mount --bind "$WORK/backups" /var/backups
mount -t tmpfs tmpfs /var/lib
mkdir -p /var/lib/bindery
export PATH="$WORK/bin:$PATH"
ln -s "$BINDERY" "$WORK/bin/bindery"
script() { printf '#!/bin/sh\n%s\n' "$2" > "$WORK/bin/$1"; chmod +x "$WORK/bin/$1"; }
script ssh 'shift; exec sh -c "$*"'
script pwgen 'echo a-password-of-twenty'
script slapcat 'case "$*" in "-n 0") exec cat config.ldif;; *) exec cat people.ldif;; esac'
command -v jq > /dev/null || script jq 'exec cat'
person() { printf 'dn: uid=%s,ou=people,dc=example,dc=com\nobjectClass: inetOrgPerson\nuid: %s\ncn: %s\nsn: %s\n\n' $1 $1 $1 $1; }
person p1 > people.ldif
printf 'dn: dc=example,dc=com\nobjectClass: organization\nobjectClass: dcObject\no: Example\ndc: example\n\n' > above.ldif
printf 'dn: ou=people,dc=example,dc=com\nobjectClass: organizationalUnit\nou: people\n\n' >> above.ldif
person p2 | gzip > people.ldif.gz
printf 'index description eq\n' > indexes.conf
printf 'set limits.bound.entries 100000\nindex title eq\n' > directory.conf
printf 'access to attrs=userPassword by self =w by anonymous auth\naccess to * by users read\n' > rules
printf 'secret' > pw
rm -rf /etc/ldap/slapd.d
mkdir -p "/etc/ldap/slapd.d/cn=config"
database='olcDatabase: {1}mdb\nolcSuffix: dc=example,dc=com\nolcDbIndex: title eq\n'
printf 'dn: cn=config\nolcThreads: 4\n\ndn: olcDatabase={1}mdb,cn=config\n'"$database" > config.ldif
printf 'dn: cn=config\nolcThreads: 4\n' > /etc/ldap/slapd.d/cn=config.ldif
printf 'dn: olcDatabase={1}mdb\n'"$database" > "/etc/ldap/slapd.d/cn=config/olcDatabase={1}mdb.ldif"
printf 'include /etc/ldap/schema/core.schema\ndatabase mdb\nsuffix dc=example,dc=com\n' > /etc/ldap/slapd.conf
attribute() { printf "attributetype ( 1.3.6.1.4.1.99999.%s NAME 'example%s' SUP %s )\n" $1 $1 $2; }
attribute 1 name > /etc/ldap/schema/dnsdomain2.schema
attribute 2 name > base.schema
attribute 3 example2 > needs-base.schema
attribute 4 name > openssh-lpk.schema
attribute 5 name > own.schema
"#;

/// Starts the demo and takes a backup.
const CLUSTER: &str = r#"
bindery demo > demo.log 2>&1 &
demo=$!
trap 'kill -INT $demo; wait $demo' EXIT
for _ in $(seq 600); do grep -q ^ready demo.log && break; kill -0 $demo; sleep 0.1; done
bindery backup directory.bindery
bindery dump --base ou=services,dc=example,dc=com > /dev/null
"#;

struct Example {
    /// The command line without its trailing comment.
    command: String,
    lasting: bool,
    alone: bool,
}

fn help(path: &[String]) -> String {
    let output = Command::new(binary()).args(path).arg("--help").output().expect("bindery runs");
    assert!(output.status.success(), "bindery {path:?} --help");
    String::from_utf8(output.stdout).expect("UTF-8")
}

/// Collects the examples of a command and its subcommands.
fn collect(path: &[String], examples: &mut Vec<Example>) {
    let text = help(path);
    let section = |begins: &'static [&'static str]| {
        let lines = text.lines().skip_while(move |line| !begins.contains(line)).skip(1);
        lines.take_while(|line| line.starts_with("  "))
    };
    for line in section(&["Example:", "Examples:"]) {
        // Three spaces separate a command from its comment.
        let command = line.trim_start().split("   ").next().unwrap_or_default().trim_end().to_owned();
        if TESTED_ELSEWHERE.iter().any(|begin| command.contains(begin))
            || examples.iter().any(|known| known.command == command)
        {
            continue;
        }
        let is = |list: &[&str]| list.iter().any(|begin| command.contains(begin));
        examples.push(Example {
            lasting: is(LONG_RUNNING) && !command.contains("--count"),
            alone: is(ISOLATED),
            command,
        });
    }
    for line in section(&["Commands:"]) {
        let Some(name) = line.strip_prefix("  ").and_then(|line| line.split(' ').next()) else { continue };
        if !name.is_empty() && name != "help" {
            collect(&[path, &[name.to_owned()]].concat(), examples);
        }
    }
}

/// Runs a script as root in new namespaces. Returns `None` if the system forbids them.
fn on_stage(work: &Path, script: &str) -> Option<std::process::Output> {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let unshare = |script: &str| {
        Command::new("unshare")
            .args([
                "--map-root-user",
                "--net",
                "--mount",
                "--pid",
                "--fork",
                "--kill-child",
                "--mount-proc",
                "bash",
                "-c",
                script,
            ])
            .current_dir(work)
            .env("WORK", work)
            .env("SOURCE", &source)
            .env("BINDERY", binary())
            .stdin(Stdio::null())
            .output()
    };
    match unshare("ip link set lo up") {
        Ok(output) if output.status.success() => Some(unshare(script).expect("unshare runs")),
        _ => None,
    }
}

fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Returns a script line that runs one example and saves its exit status and output.
fn step(number: usize, example: &Example) -> String {
    let before = SETUP.iter().find(|(begin, _)| example.command.contains(begin)).map_or(":", |(_, before)| before);
    let seconds = if example.lasting { LONG_RUNNING_S } else { TIMEOUT_S };
    let command = format!("{before} > /dev/null 2>&1; {}", example.command);
    let run = format!("timeout -s INT {seconds} bash -o pipefail -c {} < input", quoted(&command));
    format!("{run} > out.{number} 2>&1 && echo 0 > status.{number} || echo $? > status.{number}\n")
}

#[test]
fn every_example_in_the_help_works_as_shown() {
    let mut examples = Vec::new();
    collect(&[], &mut examples);
    assert!(examples.len() > 40, "{}", examples.len());
    let work = tempfile::tempdir().expect("temporary directory");
    let beside = work.path().join("beside");
    std::fs::create_dir(&beside).expect("directory");
    let mut script = format!("{STAGE}{CLUSTER}set +e\n");
    for (number, example) in examples.iter().enumerate().filter(|(_, example)| !example.alone) {
        script.push_str(&step(number, example));
    }
    let Some(output) = on_stage(&beside, &script) else {
        skip("this system does not allow user namespaces (unshare --map-root-user --net --mount)");
        return;
    };
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let mut faults = String::new();
    for (number, example) in examples.iter().enumerate() {
        let place = if example.alone {
            let place = work.path().join(format!("alone{number}"));
            std::fs::create_dir(&place).expect("directory");
            on_stage(&place, &format!("{STAGE}set +e\n{}", step(number, example)));
            place
        } else {
            beside.clone()
        };
        let read = |name: String| std::fs::read_to_string(place.join(name)).unwrap_or_default();
        let status = read(format!("status.{number}"));
        // `timeout` exits with 124 if it had to interrupt the command.
        let expected: &[&str] = match example {
            Example { lasting: true, .. } => &["124"],
            Example { command, .. } if HEALTH_CHECKS.iter().any(|begin| command.contains(begin)) => &["0", "1", "2"],
            _ => &["0"],
        };
        if !expected.contains(&status.trim()) {
            let said = read(format!("out.{number}"));
            let _ = writeln!(faults, "{}\n  exit status {}, not {expected:?}\n{said}", example.command, status.trim());
        }
    }
    assert!(faults.is_empty(), "{faults}");
}

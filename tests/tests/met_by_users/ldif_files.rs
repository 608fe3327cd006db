//! Loads of LDIF as people write and save it, and dumps for other programs.

use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Output, Stdio};

use bindery_proto::admin::{LoadBegin, LoadEnd, LoadRequest, load_reply, load_request};
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX};

use crate::support::*;

const SAMPLE: &str = "version: 1\n\n# Two people\ndn: cn=ada,dc=example,dc=com\nobjectClass: person\ncn: ada\n\
                      description: a long\n  line\nsn: Müller 𝄞\n\ndn: cn=bob,dc=example,dc=com\nobjectClass: person\n\
                      cn: bob\nsn:: Qm9i\n";

fn try_load(node: &Node, content: impl AsRef<[u8]>, options: &[&str]) -> Output {
    node.admin(&[&["load", &file(node, "input.ldif", content)], options].concat())
}

fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

fn packed(node: &Node, program: &str, content: impl AsRef<[u8]>) -> Vec<u8> {
    let output = Command::new(program).args(["-c", &file(node, "plain", content)]).output().unwrap();
    assert!(output.status.success());
    output.stdout
}

fn account(lines: &str) -> String {
    format!(
        "dn: {}\nobjectClass: account\nobjectClass: posixAccount\ncn: a\ngidNumber: 1\nhomeDirectory: /\n{lines}",
        dn("a")
    )
}

#[test]
fn u29_a_file_gives_the_same_dump_however_it_was_saved_or_an_error_with_its_cause() {
    let cluster = loaded(single(), TOP);
    let node = &cluster.nodes[0];
    let content = || {
        let dump = node.admin_ok(&["dump"]);
        dump.lines()
            .filter(|line| !line.starts_with("entryCSN") && !line.starts_with("modif"))
            .collect::<Vec<_>>()
            .join("\n")
    };
    load(node, SAMPLE);
    let (clean, windows) = (content(), format!("\u{feff}{}", SAMPLE.replace('\n', "\r\n")));
    let with = |old: &str, new: &str| SAMPLE.replace(old, new).into_bytes();
    let searched = |result: &str| {
        format!("{SAMPLE}\nref: ldap:///o=x\n\n# search result\nsearch: 2\nresult: {result}\n\n# numEntries: 2\n")
    };
    for (name, saved) in [
        ("Notepad", windows.clone().into_bytes()),
        ("PowerShell", utf16(&windows, u16::to_le_bytes)),
        ("UTF-16BE", utf16(&windows, u16::to_be_bytes)),
        ("UTF-16 without a mark", utf16(SAMPLE, u16::to_le_bytes)),
        ("long UTF-16", utf16(&format!("#{}\n{SAMPLE}", "𝄞".repeat(5_000)), u16::to_le_bytes)),
        ("CR", with("\n", "\r")),
        ("no final newline", SAMPLE.trim_end().into()),
        ("one space between records", with("\n\n", "\n \n")),
        ("spaces between records", with("\n\n", "\n    \n")),
        ("a tab between records", with("\n\n", "\n\t\n")),
        ("joined files", with("dn: cn=bob", "\u{feff}version: 1\ndn: cn=bob")),
        ("changetype", with("dc=com\n", "dc=com\nchangetype: add\n")),
        ("ldapsearch", searched("0 Success").into_bytes()),
        ("gzip", packed(node, "gzip", utf16(&windows, u16::to_le_bytes))),
        ("xz", packed(node, "xz", SAMPLE)),
        ("bzip2", packed(node, "bzip2", SAMPLE)),
    ] {
        let said = text(&try_load(node, saved, &["--existing", "replace"]));
        assert!(said.contains("0 entries added, 2 replaced in"), "{name}: {said}");
        assert_eq!(content(), clean, "{name}");
    }
    let cut = |bytes: Vec<u8>| bytes[..bytes.len() - 5].to_vec();
    for (saved, place, cause) in [
        (SAMPLE.chars().filter_map(|own| u8::try_from(own).ok()).collect(), ":9:", "iconv"),
        (with("\n", "  \n"), ":5:", "objectClass ends with a space"),
        (with("\n  line", "\n\tline"), ":8:", "begins with a tab"),
        (searched("4 Size limit exceeded").into_bytes(), ":20:", "Size limit exceeded"),
        (cut(utf16(SAMPLE, u16::to_le_bytes)), ": line 14:", "cut off"),
        (cut(packed(node, "xz", SAMPLE)), ":", "cut off"),
        (cut(packed(node, "bzip2", SAMPLE)), ":", "cut off"),
        (packed(node, "tar", SAMPLE), ":", "tar archive"),
        (b"PK\x03\x04\x14\0".to_vec(), ":", "unzip -p"),
    ] {
        let output = try_load(node, saved, &["--existing", "replace"]);
        fails(&output, &format!("input.ldif{place}"));
        fails(&output, cause);
    }
    assert_eq!(content(), clean);
}

#[tokio::test]
async fn u29_file_urls_are_read_for_bootstrap_files_and_by_the_client_but_not_for_a_caller() {
    let mut cluster = ProcessCluster::prepare(single());
    let node = &mut cluster.nodes[0];
    let url = file(node, "a note", "from a file").replace(' ', "%20");
    let entry = |uid: &str| format!("dn: {}\nobjectClass: account\ndescription:< file:\n //{url}\n", dn(uid));
    file(
        node,
        "FIRST.LDIF.xz",
        packed(node, "xz", utf16(&format!("{TOP}{}l;range=0-1: x\n", entry("a")), u16::to_le_bytes)),
    );
    edit_config(node, |config| format!("{config}ldif_dir = {:?}\n", node.directory));
    node.start();
    eventually(node, |node| node.output().contains("is loaded"));
    assert!(node.output().lines().any(|line| line.contains("WARN") && line.contains(";range=")), "{}", node.output());
    load(node, &entry("b"));
    fails(&try_load(node, entry("c") + "nonsense\n", &[]), "input.ldif:5:");
    // A missing file is an error of its record only.
    let missing = entry("c").replace("%20", "%0A") + "\n" + &entry("d").replace("%20", "") + "\n";
    let checked = try_load(node, &missing, &["--dry-run"]);
    for said in ["input.ldif:3:", "input.ldif:8:", &dn("d"), "cannot read \"/", "No such file"] {
        fails(&checked, said);
    }
    try_load(node, missing + &person("e", HASH), &["--continue-on-error"]);
    assert_eq!(found(node, "(|(uid=c)(uid=d)(uid=e))"), Some(1));

    use load_request::Message::{Begin, Data, End};
    let messages = [Begin(LoadBegin::default()), Data(entry("c").into()), End(LoadEnd {})];
    let requests = futures_util::stream::iter(messages.map(|message| LoadRequest { message: Some(message) }));
    let mut replies = admin_client(node).await.load(as_admin(requests)).await.unwrap().into_inner();
    let mut problems = String::new();
    while let Some(reply) = replies.message().await.unwrap() {
        if let Some(load_reply::Message::Problem(problem)) = reply.message {
            problems += &problem.what;
        }
    }
    has(&problems, "URL");
    assert_eq!(found(node, "(description=from a file)"), Some(2));
}

#[test]
fn u05_both_kinds_of_load_warn_about_passwords_that_cannot_work() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    has(&load(node, &people(2).replace(HASH, "{SASL}a@B")), "2 passwords with {SASL} will not work (first in line 10)");
    has(&load(node, &person("x", "{NT}0123")), "1 password with {NT}");
    assert!(!load(node, &person("y", HASH)).contains("warning"));
}

#[test]
fn u11_a_load_waits_while_the_cluster_forms() {
    let mut cluster = ProcessCluster::prepare(ClusterOptions::default());
    let node = &mut cluster.nodes[0];
    node.start();
    eventually(node, |node| answers(node, "/ready", 503, ""));
    let progress = file(node, "progress", "");
    let mut command = bindery(&["load", &file(node, "input.ldif", people(1)), "--data"]);
    command.arg(node.data()).stdout(Stdio::piped()).stderr(std::fs::File::create(&progress).unwrap());
    let (child, said) = (command.spawn().unwrap(), || std::fs::read_to_string(&progress).unwrap());
    eventually(node, |_| !said().is_empty());
    cluster.nodes[1..].iter_mut().for_each(Node::start);
    let output = child.wait_with_output().unwrap();
    has(&said(), "waiting for the cluster");
    succeeds(&output, "2 entries added");
}

#[test]
fn u24_a_dump_begins_with_an_entry_as_slapadd_requires() {
    assert!(loaded(single(), TOP).nodes[0].admin_ok(&["dump"]).starts_with("dn: "));
}

#[test]
fn u27_a_tab_after_the_colon_is_not_part_of_the_value() {
    // The tab of `st` is part of its value, as in a dump of the first release.
    let cluster = loaded(single(), &format!("{}\nl:\t north\nst: \ttab\n", TOP.trim_end()));
    has(&cluster.nodes[0].admin_ok(&["dump"]), "\nl: north\nst:: CXRhYg==\n");
}

#[test]
fn u32_a_load_changes_the_base_dn_and_a_dump_can_keep_lines_whole() {
    let cluster = ProcessCluster::start(single());
    let (node, long) = (&cluster.nodes[0], "x".repeat(90));
    let ldif = format!(
        "dn: dc=old\nobjectClass: domain\ndc: old\n\ndn:: Y249ZyxkYz1vbGQ=\nobjectClass: groupOfUniqueNames\n\
         objectClass: labeledURIObject\nuniqueMember: cn={long}, DC=O\n ld#'1'B\nuniqueMember: cn=a,dc=bold\n\
         description: dc=old\nlabeledURI: LDAP:///ou=a%20b,dc=old??one\n\
         labeledURI: ldap:///??sub?(|(manager=cn=a%20b,dc=old)(title=dc=old))\n"
    );
    fails(&try_load(node, &ldif, &["--base", SUFFIX]), "OLD=NEW");
    let options = ["--mirror", "--base", &format!("dc=old={SUFFIX}")];
    succeeds(&try_load(node, &ldif, &options), "2 entries added");
    succeeds(&try_load(node, &ldif, &options), "2 unchanged");
    let dump = node.admin_ok(&["dump", "--no-wrap"]);
    has(&dump, &format!("uniqueMember: cn={long},{SUFFIX}#'1'B\nuniqueMember: cn=a,dc=bold\ndescription: dc=old\n"));
    has(&dump, &format!("LDAP:///ou=a%20b,{SUFFIX}??one\n"));
    has(&dump, &format!("ldap:///??sub?(|(manager=cn=a%20b,{SUFFIX})(title=dc=old))\n"));
}

#[test]
fn u33_a_trailing_space_is_named_with_its_line() {
    let cluster = loaded(single(), TOP);
    let output = try_load(&cluster.nodes[0], account("uidNumber: 1000 \n"), &[]);
    fails(&output, "input.ldif:7:");
    fails(&output, "uidNumber ends with a space");
}

#[test]
fn common_mistakes_get_advice_in_both_kinds_of_load() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let record = |name: &str, line: &str| format!("dn: cn={name},{SUFFIX}\nobjectClass: person\nsn: x\n{line}\n\n");
    let mistakes = [
        (record("Smith, John", "sn: y"), "needs a backslash"),
        (record("a", "seeAlso: cn=Smith, John"), "needs a backslash"),
        (record("a", "seeAlso;range=1500-*: cn=a"), "export all parts"),
        (record("a", "telephoneNumber: 555\u{a0}"), "(U+00A0)"),
        (record("a", "nsUniqueId: 1"), "bindery schema add"),
        (record("a", "objectClass: mozillaAbPersonAlpha"), "bindery schema add"),
        (record("a", "modifytimestamp: 0"), "remove the line"),
        (record("a", "ds-pwp-account-disabled: true"), "nsAccountLock: TRUE"),
        ("dn: cn=a,mail=a@example.com\nobjectClass: device\n".to_owned(), "below an existing suffix"),
        (record("b", "telephoneNumber: 555 #12"), "use only letters, digits"),
        (record("c", "telephoneNumber: 555\u{2013}12"), "(U+2013)"),
    ];
    for before in [TOP, ""] {
        for (mistake, advice) in &mistakes {
            fails(&try_load(node, format!("{before}{mistake}"), &[]), advice);
        }
        if !before.is_empty() {
            load(node, before);
        }
    }
}

#[test]
fn a_dry_run_names_every_unknown_attribute_and_still_warns() {
    let cluster = ProcessCluster::start(single());
    let unknown: String = (0..50).map(|at| format!("ds-pwp-password-changed-by-required-time{at}: 1\n")).collect();
    let ldif = format!("{TOP}{}userPassword: {{KERBEROS}}a\n", account(&unknown));
    let output = try_load(&cluster.nodes[0], ldif, &["--dry-run"]);
    for part in ["required-time0 (1 value,", "required-time49 (1 value,", "{KERBEROS} will not work"] {
        fails(&output, part);
    }
}

#[test]
fn a_load_warns_about_the_accounts_that_only_opendj_has_disabled() {
    let cluster = loaded(single(), TOP);
    let (node, name) = (&cluster.nodes[0], "ds-pwp-account-disabled");
    let schema = format!("attributetype ( 1.2.3 NAME '{name}' SYNTAX 1.3.6.1.4.1.1466.115.121.1.7 )");
    node.admin_ok(&["schema", "add", &file(node, "own.schema", schema)]);
    let record = |(uid, lines)| {
        format!("dn: {}\nobjectClass: account\nobjectClass: extensibleObject\n{name}: {lines}\n\n", dn(uid))
    };
    let ldif = [("a", "TRUE"), ("b", "FALSE"), ("c", "TRUE\nnsAccountLock: TRUE")].map(record).concat();
    succeeds(&try_load(node, ldif, &[]), "has no effect in 1 account");
}

#[test]
fn both_kinds_of_load_warn_about_options_that_clients_cannot_write() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let group = |name: &str, line: &str| {
        format!("dn: cn={name},{SUFFIX}\nobjectClass: groupOfNames\nmember: {SUFFIX}\n{line}: {}\n", dn("a"))
    };
    has(&load(node, &(TOP.to_owned() + &group("a", "member;Range=0-1499"))), "1 value with \";range=\"");
    has(&load(node, &group("b", "description;phonetic")), "unknown option \";phonetic\" (first in line 4)");
    assert!(!load(node, &group("c", "description;LANG-de;x-own")).contains("warning"));
    node.admin_ok(&["config", "set", "attributes.options", "phonetic"]);
    assert!(!load(node, &group("d", "description;phonetic")).contains("warning"));
}

#[test]
fn u49_empty_values_are_dropped_unless_their_syntax_allows_them() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    has(&load(node, &(TOP.to_owned() + &account("uidNumber: 1\ngecos:\nloginShell:\n"))), "1 empty value of gecos");
    assert_eq!(found(node, "(&(loginShell=*)(!(gecos=*)))"), Some(1));
}

#[test]
fn u89_a_load_in_batches_says_how_to_be_faster() {
    let cluster = loaded(single(), TOP);
    has(&load(&cluster.nodes[0], &people(1_000)[TOP.len()..]), "an empty directory is several times faster");
}

#[test]
fn u103_hashing_shows_its_progress_without_a_terminal() {
    let cluster = loaded(single(), TOP);
    let node = &cluster.nodes[0];
    let (progress, input) =
        (file(node, "progress", ""), file(node, "input.ldif", people(9_000).replace(HASH, "clear")));
    let mut command = bindery(&["load", &input, "--clear-passwords", "hash", "--data"]);
    let mut child = command.arg(node.data()).stderr(std::fs::File::create(&progress).unwrap()).spawn().unwrap();
    eventually(node, |_| std::fs::read_to_string(&progress).unwrap().contains(" of 9,000 passwords"));
    child.kill().unwrap();
    child.wait().unwrap();
}

#[test]
fn a_load_that_stops_while_it_waits_for_input_gives_the_reason() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    node.admin_ok(&["config", "set", "password.scheme", "{SSHA}"]);
    let mut load = bindery(&["load", "-", "--data"]);
    let mut load =
        load.arg(node.data()).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut input = load.stdin.take().unwrap();
    // The comment pushes the last batch of entries through the buffers, and completes no other.
    let ldif = people(1_100).replace(HASH, "clear") + &"# padding\n".repeat(20_000);
    // The command may have ended already.
    let _ = input.write_all(ldif.as_bytes());
    wait_until("the load has stopped", || load.try_wait().unwrap().is_some());
    fails(&load.wait_with_output().unwrap(), "more than 1000 clear passwords");
}

#[test]
fn a_load_takes_the_name_that_excludes_all_collective_attributes() {
    let excluded =
        |uid| person(uid, HASH).replace("\nuid:", "\ncollectiveExclusions: excludeAllCollectiveAttributes\nuid:");
    let cluster = loaded(single(), &format!("{TOP}{}", excluded("ada")));
    load(&cluster.nodes[0], &excluded("bob"));
    assert_eq!(found(&cluster.nodes[0], "(collectiveExclusions=2.5.18.0)"), Some(2));
}

#[test]
fn u114_only_the_owner_can_read_dumps_and_backups() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    for command in [&["dump"][..], &["dump", "-o", "out"], &["backup", "-"], &["backup", "out"]] {
        let path = file(node, "out", "");
        let out = std::fs::File::create(&path).unwrap();
        out.set_permissions(PermissionsExt::from_mode(0o644)).unwrap();
        succeeds(
            &bindery(command).arg("--data").arg(node.data()).current_dir(&node.directory).stdout(out).output().unwrap(),
            "",
        );
        assert_eq!(std::fs::metadata(path).unwrap().permissions().mode() & 0o777, 0o600, "{command:?}");
    }
}

#[test]
fn u118_dump_does_not_take_a_format_for_a_file_name() {
    let folder = tempfile::tempdir().unwrap();
    fails(&bindery(&["dump", "-o", "json", "--data", "."]).current_dir(&folder).output().unwrap(), "always LDIF");
}

#[test]
fn a_record_may_name_an_attribute_in_several_ways() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let record = |uid: &str| {
        let start = format!("dn: {}\nobjectClass: inetOrgPerson\n", dn(uid));
        start + "cn: one\nuserPassword: secret\nsn: s\ncommonName: two\n2.5.4.3: three\n\n"
    };
    // The first load is a bulk load, and the second is not.
    for (uid, top) in [("ada", TOP), ("bob", "")] {
        load(node, &(top.to_owned() + &record(uid)));
        assert_eq!(found(node, &format!("(&(uid={uid})(cn=one)(cn=two)(cn=three)(sn=s))")), Some(1));
        login(node, uid);
    }
    assert!(!node.admin_ok(&["dump"]).contains("secret"));
}

#[test]
fn a_dry_run_reports_a_password_that_is_too_long() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let input = file(node, "long.ldif", TOP.to_owned() + &person("ada", &"x".repeat(1025)));
    for options in [&["--dry-run"][..], &[]] {
        fails(&node.admin(&[&["load", &input], options].concat()), "longer than 1024 bytes");
    }
}

#[test]
fn a_load_warns_if_its_own_policy_comes_too_late_for_its_passwords() {
    let policy = format!("cn=policy,{SUFFIX}");
    let class = "objectClass: device\nobjectClass: pwdPolicy\npwdAttribute: userPassword";
    let ada = person("ada", "secret").trim_end().to_owned() + &format!("\npwdPolicySubentry: {policy}\n");
    let input = format!("{TOP}dn: {policy}\n{class}\npwdMustChange: TRUE\n\n{ada}");
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    has(&load(node, &input), "load it again with --existing replace");
    let again = node.admin(&["load", "--existing", "replace", &file(node, "again.ldif", &input)]);
    assert!(again.status.success() && !text(&again).contains("warning"), "{}", text(&again));
    assert_eq!(found(node, "(&(pwdReset=TRUE)(pwdChangedTime=*))"), Some(1));
}

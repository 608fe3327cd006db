//! Schema files, index files and the configurations of other servers.

use std::process::Output;

use bindery_tests::client::Client;
use bindery_tests::process::{Node, ProcessCluster, SUFFIX};
use bindery_wire::request::ChangeOperation;

use crate::support::*;

const TEXT: &str = "SYNTAX 1.3.6.1.4.1.1466.115.121.1.15";

fn schema(node: &Node, action: &str, content: &str) -> Output {
    node.admin(&["schema", action, &file(node, "own.schema", content)])
}

/// Imports the first of `files`. Returns the output, and the content of the files it wrote.
fn import(files: &[(&str, &[u8])]) -> (Output, String) {
    let folder = tempfile::tempdir().unwrap();
    files.iter().for_each(|(name, content)| std::fs::write(folder.path().join(name), content).unwrap());
    let output = bindery(&["import-openldap", files[0].0, "--out", "."]).current_dir(&folder).output().unwrap();
    let read = |name| std::fs::read_to_string(folder.path().join(name)).unwrap_or_default();
    (output, ["slapd.schema", "settings", "access"].map(read).concat())
}

/// Returns the part of an import's report that needs attention.
fn open_items(output: &Output) -> String {
    succeeds(output, "");
    let report = text(output);
    report.split_once("needs review:\n").and_then(|(_, rest)| rest.split("\n\n").next()).unwrap_or_default().to_owned()
}

#[test]
fn u05_the_import_warns_about_pass_through_passwords() {
    succeeds(&import(&[("conf", b"database mdb\nsuffix o=x\n")]).0, "{SASL}name@REALM, will not work");
    has(&open_items(&import(&[("conf", b"moduleload pw-kerberos.la\n")]).0), "new passwords");
}

#[test]
fn u09_an_unsupported_set_is_called_a_set() {
    let open = open_items(&import(&[("conf", b"access to * by set=[ldap:///o=x??sub]/cn read\n")]).0);
    has(&open, "set");
    assert!(!open.contains("connection"), "{open}");
}

#[test]
fn u50_directives_that_bindery_does_not_honour_need_review() {
    let open = open_items(&import(&[("conf", b"password-hash {NS-MTA-MD5}\nlastmod off\nidletimeout 30\n")]).0);
    ["password-hash: ", "lastmod: ", "idletimeout: "].iter().for_each(|part| has(&open, part));
    assert_eq!(open_items(&import(&[("conf", b"password-hash {ARGON2}\nlastmod on\nidletimeout 0\n")]).0), "");
}

#[test]
fn u21_entries_of_389_load_after_its_schema() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let definitions = format!(
        "dn: cn=schema\nattributeTypes: ( 2.5.4.13 NAME 'description' {TEXT} )\nattributeTypes: ( 1.2.3.1 NAME 'tag' {TEXT} )\n\
         objectClasses: ( 2.5.6.9 NAME 'groupOfNames' SUP top MUST cn MAY member )\n\
         objectClasses: ( 1.2.3.2 NAME 'box' SUP top MUST cn )\nobjectClasses: ( 1.2.3.3 NAME 'hidden' SUP top MAY cn )\n\
         objectClasses: ( 1.2.3.4 NAME 'duty' SUP hidden MAY tag )\n\ndn: cn=schema\n"
    );
    let (input, out) = (file(node, "389.ldif", definitions), node.directory.join("out"));
    for _ in 0..2 {
        let open = open_items(&node.admin(&["import-openldap", &input, "--apply", "--out", out.to_str().unwrap()]));
        assert!(open.lines().count() == 1 && open.contains("aci"), "{open}");
    }
    let entries = format!(
        "{TOP}dn: cn=a,{SUFFIX}\nobjectClass: groupOfNames\n\ndn: cn=b,{SUFFIX}\nobjectClass: box\nobjectClass: hidden\n\n\
         dn: cn=c,{SUFFIX}\nobjectClass: duty\ntag: Night\n"
    );
    load(node, &entries);
    assert_eq!(found(node, "(&(objectClass=hidden)(tag=night))"), Some(1));
}

#[test]
fn u22_narrower_definitions_are_present_and_conflicts_name_the_next_step() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let narrower = format!(
        "attributetype ( 1.3.6.1.4.1.5923.1.1.1.13 NAME 'eduPersonUniqueId' EQUALITY caseIgnoreMatch {TEXT} )\n\
         objectclass ( 1.3.6.1.4.1.5923.1.1.2 NAME 'eduPerson' AUXILIARY MAY eduPersonUniqueId )\n\
         attributetype ( 1.2.3.1 NAME 'key' SUP name )\n"
    );
    succeeds(&schema(node, "add", &narrower), "1 attribute type and 0 object classes added, 2 already present\n");
    fails(&schema(node, "add", "attributetype ( 2.5.4.3 NAME 'cn' SUP member )"), "remove it from the file");
    let changed = "\nattributetype ( 1.2.3.1 NAME 'key' SUP member )";
    fails(&schema(node, "add", changed), "bindery schema replace");
    fails(&schema(node, "replace", changed), "own.schema: line 2: key: ");
    let renumbered = schema(node, "replace", "\nattributetype ( 1.2.3.9 NAME 'key' SUP name )");
    ["own.schema: line 2: ", "schema has ( 1.2.3.1", "file has ( 1.2.3.9"]
        .iter()
        .for_each(|part| fails(&renumbered, part));
}

#[test]
fn a_replacement_leaves_the_attributes_of_the_server_alone() {
    let cluster = loaded(single(), TOP);
    let node = &cluster.nodes[0];
    let writable = "attributetype ( 1.3.6.1.1.16.4 NAME 'entryUUID' EQUALITY UUIDMatch ORDERING UUIDOrderingMatch \
                    SYNTAX 1.3.6.1.1.16.1 USAGE directoryOperation )";
    succeeds(&schema(node, "replace", writable), "1 already present");
    let change = (ChangeOperation::Add, "entryUUID", &["14745556-4ca4-4a86-9340-214367414e23"][..]);
    Client::admin(node.ldap).unwrap().modify(SUFFIX, &[change]).unwrap().is(19);
}

#[test]
fn several_schema_files_take_effect_together_or_not_at_all() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let good = file(node, "good", "attributetype ( 1.2.3.1 NAME 'key' SUP name )");
    let bad = file(node, "bad", "objectclass ( 2.5.6.6 NAME 'person' AUXILIARY )");
    for action in ["add", "replace"] {
        fails(&node.admin(&["schema", action, &good, &bad]), "person");
        fails(&node.admin(&["schema", "show", "key"]), "defines no");
    }
}

#[test]
fn u23_both_kinds_of_automount_entries_load() {
    let cluster = loaded(single(), TOP);
    let node = &cluster.nodes[0];
    let autofs = "attributetype ( 1.2.3.1 NAME 'automountInformation' SYNTAX 1.3.6.1.4.1.1466.115.121.1.26 SINGLE-VALUE )\n\
        objectclass ( 1.2.3.2 NAME 'automount' SUP top MUST ( cn $ automountInformation $ objectclass ) )\n\
        objectclass ( 1.2.3.3 NAME 'automountMap' SUP top MUST ou )\n";
    succeeds(&schema(node, "add", autofs), "automountMap now does not require automountMapName and allows ou");
    succeeds(&schema(node, "add", autofs), "3 already present");
    for (map, key) in [("ou", "cn"), ("automountMapName", "automountKey")] {
        let map = format!("{map}=auto.master,{SUFFIX}");
        load(
            node,
            &format!(
                "dn: {map}\nobjectClass: automountMap\n\ndn: {key}=/home,{map}\nobjectClass: automount\nautomountInformation: x\n"
            ),
        );
    }
    assert_eq!(found(node, "(objectClass=automount)"), Some(2));
}

#[test]
fn u25_includes_are_read_and_overlays_find_their_unnumbered_database() {
    let own = b"dn: cn=own,cn=schema,cn=config\nolcAttributeTypes: ( 1.2.3 NAME 'key' SUP name )\n";
    let run = |number: &str| {
        let config = format!(
            "include: file:///nowhere/core.ldif\ninclude: file:own.ldif\n\n\
             dn: olcDatabase=mdb,cn=config\nolcDatabase: mdb\nolcSuffix: o=first\n\n\
             dn: olcDatabase=mdb,cn=config\nolcSuffix: o=second\n\ndn: olcDatabase=monitor,cn=config\nolcDatabase: monitor\n\n\
             dn: olcOverlay=unique,olcDatabase={number}mdb,cn=config\nolcOverlay: unique\nolcUniqueURI: ldap:///?key?sub\n"
        );
        import(&[("slapd.ldif", config.as_bytes()), ("own.ldif", own)])
    };
    for (number, suffix) in [("{1}", "first"), ("{2}", "second"), ("", "second")] {
        has(&run(number).1, &format!("set unique ldap:///o={suffix}?key"));
    }
    fails(&run("{3}").0, "slapd.ldif:14: the input lacks the database");
    fails(&import(&[("a", b"\ninclude: file:b\n")]).0, "a:2: b does not exist");
    fails(&import(&[("a", b"include: file:a\n")]).0, "from within itself");
}

#[test]
fn u30_a_file_without_usable_definitions_is_refused() {
    let cluster = ProcessCluster::start(single());
    for (content, why) in [
        ("dn: cn=a\nm-oid: 1.2.3\n", "line 2: this is the schema format of ApacheDS"),
        (
            "dn: cn=a\nschemaIDGUID:: /w==\nattributeID: 1.2.3\n",
            "line 3: this is the schema format of Active Directory",
        ),
        (TOP, "the file defines no"),
        ("", "the file defines no"),
    ] {
        fails(&schema(&cluster.nodes[0], "add", content), &format!("own.schema: {why}"));
    }
}

#[test]
fn u31_index_files_are_read_as_slapd_reads_them() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let add = |content: &str| node.admin(&["index", "add", "--file", &file(node, "indexes", content)]);
    succeeds(
        &add(
            "index default pres,eq\nindex title\n#index o\n approx\nindex \"l, st\"\n\teq,\n sub\nindex street \\\nsub\n",
        ),
        "7 indexes",
    );
    let exported = node.admin_ok(&["config", "export"]);
    ["title pres,eq\n", "l eq,sub\n", "st eq,sub\n", "street sub\n"]
        .iter()
        .for_each(|line| has(&exported, &format!("index {line}")));
    let unknown = "index o eq\nindex nosuch eq\n";
    fails(&add(unknown), "indexes: line 2: attribute type nosuch");
    fails(
        &node.admin(&["config", "apply", &file(node, "settings", unknown)]),
        "settings: line 2: attribute type nosuch",
    );
    assert_eq!(node.admin_ok(&["config", "export"]), exported);
}

/// Saves `sample` in many ways. `read` returns a command's output and its effect.
fn saved_in_any_way(sample: &str, read: impl Fn(&[u8]) -> (Output, String)) {
    let (output, expected) = read(sample.as_bytes());
    succeeds(&output, "");
    let windows = format!("\u{feff}{}", sample.replace('\n', "\r\n"));
    let variants: [(&str, Vec<u8>); 10] = [
        ("BOM and CRLF", windows.clone().into()),
        ("UTF-16LE", windows.encode_utf16().flat_map(u16::to_le_bytes).collect()),
        ("UTF-16BE", windows.encode_utf16().flat_map(u16::to_be_bytes).collect()),
        ("CR", sample.replace('\n', "\r").into()),
        ("tabs", sample.replace("  ", "\t").into()),
        ("trailing spaces", sample.replace('\n', " \n").into()),
        ("no final newline", sample.trim_end().into()),
        ("blank lines", format!("\n\n{sample}\n\n").into()),
        ("Ctrl-Z", format!("{sample}\x1a").into()),
        ("Latin-1 comment", [b"# f\xfcr alle\n", sample.as_bytes()].concat()),
    ];
    for (name, content) in variants {
        let (output, effect) = read(&content);
        assert!(output.status.success(), "{name}: {}", text(&output));
        assert_eq!(effect, expected, "{name}");
    }
    fails(&read(&[b"\n\xfc", sample.as_bytes()].concat()).0, "sample: line 2: the text is neither UTF-8");
    fails(&read(format!("{{\\rtf1 {sample}}}").as_bytes()).0, "sample: the file is rich text");
}

#[test]
fn slapd_configurations_are_read_however_they_were_saved() {
    for sample in [
        "database  mdb\nsuffix  \"o=Müller AG\"\n\nindex cn \\\n  eq\naccess to *\n  by users read\n",
        "dn: cn=config\ncn: config\n\ndn: olcDatabase={1}mdb,cn=config\nolcDatabase:  {1}mdb\nolcSuffix: o=Müller\n\
         olcAccess:  {0}to *  by users read\n",
    ] {
        saved_in_any_way(sample, |content| import(&[("sample", content)]));
    }
    fails(&import(&[("sample", b"database mdb\n  suffix o=x\n")]).0, "sample:1: database takes one argument");
}

#[test]
fn schema_index_and_access_files_are_read_however_they_were_saved() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let check = |sample: &str, add: &[&str], show: &[&str], undo: &[&str]| {
        saved_in_any_way(sample, |content| {
            let output = node.admin(&[add, &[file(node, "sample", content).as_str()]].concat());
            let effect = text(&node.admin(show));
            if output.status.success() {
                node.admin_ok(undo);
            }
            (output, effect)
        });
    };
    let sample = "attributetype  ( 1.2.3 NAME 'key'\n  DESC 'Schlüssel'  SUP name )\n";
    check(sample, &["schema", "add"], &["schema", "show", "key"], &["schema", "drop", "key"]);
    check(
        "index  title  eq,\n  sub\n",
        &["index", "add", "--file"],
        &["config", "export"],
        &["index", "drop", "title"],
    );
    let sample = "access to  attrs=cn \\\n  by dn=\"cn=Jörg M\" write\n  # by * read\n  by users read\n";
    check(sample, &["access", "set"], &["access", "show"], &["access", "preset", "users", "--force"]);
}

#[test]
fn index_types_that_an_attribute_cannot_have_are_not_counted_and_do_not_fail_a_repeat() {
    let cluster = loaded(single(), TOP);
    let add = |types| cluster.nodes[0].admin(&["index", "add", "title", types]);
    succeeds(&add("eq,ordering"), "1 index added");
    succeeds(&add("eq,ordering"), "nothing to do");
    fails(&add("ordering"), "allow none of these");
}

#[test]
fn a_definition_that_a_setting_names_is_not_dropped() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    let schema = "attributetype ( 1.3.6.1.4.1.99999.1 NAME 'motto' SUP name )\n\
                  objectclass ( 1.3.6.1.4.1.99999.2 NAME 'team' SUP top STRUCTURAL MUST cn MAY ( member $ motto ) )\n";
    node.admin_ok(&["schema", "add", &file(node, "team.schema", schema)]);
    fails(&node.admin(&["schema", "drop", "motto"]), "bindery: it is in use");
    node.admin_ok(&["config", "set", "groups.member_of", "team:member"]);
    fails(&node.admin(&["schema", "drop", "team"]), "the setting groups.member_of names team");
    node.admin_ok(&["config", "unset", "groups.member_of"]);
    node.admin_ok(&["schema", "drop", "team"]);
}

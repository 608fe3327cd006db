//! Migrates the configuration and entries of slapd into a running cluster.

use std::path::Path;

use bindery_tests::client::{Client, search};
use bindery_tests::process::{ProcessCluster, SUFFIX};
use bindery_tests::support::single;
use serde_json::Value;

/// The cn=config of a slapd with a custom schema and two databases.
const CONFIG: &[(&str, &str)] = &[
    ("cn=config.ldif", "dn: cn=config\nobjectClass: olcGlobal\ncn: config\nolcThreads: 4\nolcSizeLimit: 7\n"),
    (
        "cn=config/cn=schema/cn={4}club.ldif",
        "dn: cn={4}club\nobjectClass: olcSchemaConfig\ncn: {4}club\n\
         olcObjectIdentifier: {0}club 1.3.6.1.4.1.99999.40\n\
         olcAttributeTypes: {0}( club:1 NAME 'badge' EQUALITY caseIgnoreMatch SYNTAX 1.3.6.1.4.1.\n 1466.115.121.1.15 )\n\
         olcObjectClasses: {0}( club:2 NAME 'clubMember' SUP top AUXILIARY MAY badge )\n",
    ),
    (
        "cn=config/olcDatabase={1}mdb.ldif",
        "dn: olcDatabase={1}mdb\nobjectClass: olcMdbConfig\nolcDatabase: {1}mdb\nolcSuffix: dc=example,dc=com\n\
         olcRootDN: cn=Manager,dc=example,dc=com\nolcRootPW: in-the-clear\nolcLimits: {0}users size=9\n\
         olcAccess: {0}to attrs=userPassword by self write by anonymous auth by * none\n\
         olcAccess: {1}to * by users read\nolcDbIndex: badge eq\nolcDbMaxSize: 1073741824\n",
    ),
    (
        "cn=config/olcDatabase={2}mdb.ldif",
        "dn: olcDatabase={2}mdb\nobjectClass: olcMdbConfig\nolcDatabase: {2}mdb\nolcSuffix: o=Partners\n",
    ),
];

/// slapcat output, including operational attributes. The password is "analytical".
const ENTRIES: &str = "dn: dc=example,dc=com\nobjectClass: organization\nobjectClass: dcObject\no: Example\ndc: example\n\
    structuralObjectClass: organization\nentryUUID: 10c1aa28-8e63-1041-8efd-ddb8f2458c79\n\
    creatorsName: cn=Manager,dc=example,dc=com\ncreateTimestamp: 20261217124229Z\n\
    entryCSN: 20261217124229.522638Z#000000#001#000000\nmodifiersName: cn=Manager,dc=example,dc=com\n\
    modifyTimestamp: 20261217124229Z\ncontextCSN: 20261217124229.531849Z#000000#001#000000\n\n\
    dn: uid=ada,dc=example,dc=com\nobjectClass: inetOrgPerson\nobjectClass: clubMember\nuid: ada\ncn: Ada\nsn: Lovelace\n\
    badge: A 17\nuserPassword:: e1NTSEF9QVJ2b1dzSWsySEdXeXBaTCtzcDRRN2tkUUV3RlIwc08=\n\
    memberOf: cn=staff,o=Partners\nentryUUID: 10c50e5c-8e63-1041-8f07-ddb8f2458c79\n\n\
    dn: o=Partners\nobjectClass: organization\no: Partners\n\n\
    dn: cn=staff,o=Partners\nobjectClass: groupOfNames\ncn: staff\nmember: uid=ada,dc=example,dc=com\n";

fn write(folder: &Path, files: &[(&str, &str)]) {
    for (name, text) in files {
        let path = folder.join(name);
        std::fs::create_dir_all(path.parent().expect("a folder")).expect("folders");
        std::fs::write(path, text).expect("a file");
    }
}

fn text(path: &Path) -> &str {
    path.to_str().expect("UTF-8 path")
}

#[test]
fn an_import_preserves_the_behaviour_of_slapd() {
    let cluster = ProcessCluster::three();
    let [first, _, last] = &cluster.nodes[..] else { panic!("three nodes") };
    let (slapd, out) = (cluster.path().join("slapd.d"), cluster.path().join("import"));
    write(&slapd, CONFIG);
    let import = ["import-openldap", text(&slapd), "--out", text(&out), "--apply", "-o", "json"];
    let report = first.admin_ok(&import);
    assert!(!report.contains("in-the-clear"), "{report}");
    let report: Value = serde_json::from_str(&report).expect("JSON");
    let next: Vec<&str> = report["next"].as_array().expect("commands").iter().filter_map(Value::as_str).collect();
    let load = next.last().expect("a command");
    assert!(load.starts_with("(slapcat -F ") && load.ends_with("-b o=Partners) | bindery load -"), "{load}");
    assert_eq!(next.len(), 1, "{next:?}");
    let rules = last.admin_ok(&["access", "show"]);
    let first_rule =
        "access to dn.subtree=\"dc=example,dc=com\" attrs=userPassword by self write by anonymous auth by * none\n";
    assert!(rules.starts_with(first_rule), "{rules}");

    let entries = cluster.path().join("entries.ldif");
    std::fs::write(&entries, ENTRIES).expect("a file");
    first.admin_ok(&["load", text(&entries)]);
    // Bind on another node, against the hash that slapd created.
    let mut ada = Client::connect(last.ldap).expect("a connection");
    ada.bind("uid=ada,dc=example,dc=com", "analytical").expect("an answer").ok();
    let found = ada.search(&search(SUFFIX, "(badge=a 17)")).expect("an answer").ok();
    assert_eq!(found.entries.len(), 1);
    assert_eq!(found.entries[0].values("badge"), ["A 17"]);
    // Ada can read her own password, because slapd's rule grants "write".
    assert_eq!(found.entries[0].values("userPassword").len(), 1);
    let groups = ada.search(&search("o=partners", "(member=uid=ada,dc=example,dc=com)")).expect("an answer").ok();
    assert_eq!(groups.entries.len(), 1);
    let exported = last.admin_ok(&["config", "export"]);
    for line in ["suffix o=Partners", "set limits.anonymous.entries 7", "set limits.bound.entries 9", "index badge eq"]
    {
        assert!(exported.lines().any(|exported| exported == line), "{line}: {exported}");
    }

    // The import is idempotent.
    first.admin_ok(&import);
    assert_eq!(last.admin_ok(&["config", "export"]), exported);
    // Uncommenting the `admin` line adopts slapd's root DN.
    let settings = std::fs::read_to_string(out.join("settings")).expect("the settings");
    let wanted = out.join("with-administrator");
    std::fs::write(&wanted, settings.replace("# admin ", "admin ")).expect("a file");
    first.admin_ok(&["config", "apply", text(&wanted)]);
    let mut manager = Client::connect(last.ldap).expect("a connection");
    manager.bind("cn=Manager,dc=example,dc=com", "secret").expect("an answer").ok();
}

#[test]
fn rules_still_refuse_logins_if_slapd_required_authentication() {
    let cluster = ProcessCluster::start(single());
    let (node, out) = (&cluster.nodes[0], cluster.path().join("import"));
    let config = "database mdb\nsuffix dc=example,dc=com\nrequire authc\n\
        access to filter=(uid=ada) attrs=userPassword by * none\n\
        access to dn.regex=\"^uid=bob, dc=\" attrs=userPassword by anonymous ssf=128 auth\n\
        access to * by * read\n";
    let person = |uid| format!("dn: uid={uid},{SUFFIX}\nobjectClass: account\nobjectClass: simpleSecurityObject\n");
    let people = ["ada", "bob", "eve"].map(|uid| person(uid) + &format!("uid: {uid}\nuserPassword: secret\n"));
    let entries = format!("dn: {SUFFIX}\nobjectClass: domain\ndc: example\n\n{}", people.join("\n"));
    write(cluster.path(), &[("slapd.conf", config), ("entries.ldif", &entries)]);
    node.admin_ok(&["import-openldap", text(&cluster.path().join("slapd.conf")), "--out", text(&out), "--apply"]);
    node.admin_ok(&["load", text(&cluster.path().join("entries.ldif"))]);

    let mut client = Client::connect(node.ldap).expect("a connection");
    let mut log_in = |uid| {
        let code = client.bind(&format!("uid={uid},{SUFFIX}"), "secret").expect("an answer").code;
        (code, client.search(&search(SUFFIX, "(uid=*)")).expect("an answer").entries.len())
    };
    assert_eq!(["ada", "bob", "eve"].map(&mut log_in), [(49, 0), (49, 0), (0, 3)]);
}

#[test]
fn a_rule_that_slapd_reads_differently_is_set_with_a_warning() {
    let cluster = ProcessCluster::start(single());
    write(cluster.path(), &[("rules", "access to filter=(ou:dn:=guests) by * none\n")]);
    let output = cluster.nodes[0].admin(&["access", "set", text(&cluster.path().join("rules"))]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && said.contains("its filter sees neither the DN"), "{said}");
}

#[test]
fn imported_overlays_select_the_groups_and_references() {
    let cluster = ProcessCluster::start(single());
    let (node, folder) = (&cluster.nodes[0], cluster.path());
    let conf = format!(
        "database mdb\nsuffix {SUFFIX}\noverlay memberof\nmemberof-group-oc groupOfUniqueNames\n\
         memberof-member-ad uniqueMember\noverlay refint\nrefint_attributes uniqueMember\nrefint_nothing cn=nobody\n"
    );
    write(folder, &[("slapd.conf", &conf)]);
    node.admin_ok(&[
        "import-openldap",
        text(&folder.join("slapd.conf")),
        "--out",
        text(&folder.join("out")),
        "--apply",
    ]);
    let mut admin = Client::admin(node.ldap).unwrap();
    admin.add_suffix().unwrap().ok();
    admin.add_person(SUFFIX, "ada").unwrap().ok();
    let [ada, unique, plain] = ["uid=ada", "cn=unique", "cn=plain"].map(|rdn| format!("{rdn},{SUFFIX}"));
    admin.add(&unique, &[("objectClass", &["groupOfUniqueNames"]), ("uniqueMember", &[&ada])]).unwrap().ok();
    admin.add(&plain, &[("objectClass", &["groupOfNames"]), ("member", &[&ada])]).unwrap().ok();
    let found = admin.search(&search(SUFFIX, "(uid=ada)").attributes(&["memberOf"])).unwrap().ok();
    assert_eq!(found.entries[0].values("memberOf"), [unique.as_str()]);
    admin.delete(&ada).unwrap().ok();
    admin.compare(&unique, "uniqueMember", "cn=nobody").unwrap().is(6);
    admin.compare(&plain, "member", &ada).unwrap().is(6);
}

#[test]
fn an_unreadable_configuration_changes_nothing() {
    let cluster = ProcessCluster::start(single());
    let (node, folder) = (&cluster.nodes[0], cluster.path());
    let before = node.admin_ok(&["config", "export"]);
    let out = folder.join("import");
    write(
        folder,
        &[
            ("cut/cn=config.ldif", "dn: cn=config\nolcThreads: 4\nolcTo"),
            ("loop.conf", "suffix o=x\ninclude loop.conf\n"),
            ("lost.conf", "include /nowhere/own.schema\n"),
            ("people.ldif", ENTRIES),
            ("empty/README", ""),
            ("there/settings", "set log.access on\n"),
            ("good.conf", "database mdb\nsuffix o=Good\n"),
        ],
    );
    std::fs::write(folder.join("noise"), (0..=255u8).cycle().take(100_000).collect::<Vec<u8>>()).expect("a file");
    std::fs::write(folder.join("huge"), "index cn eq\n".repeat(2 << 20)).expect("a file");
    let refused = |input: &str, out: &Path, reason: &str| {
        let output = node.admin(&["import-openldap", text(&folder.join(input)), "--out", text(out), "--apply"]);
        let complaint = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(1), "{input}: {complaint}");
        assert!(complaint.contains(reason), "{input}: {complaint}");
    };
    refused("cut", &out, "cn=config.ldif:3: invalid LDIF line");
    refused("loop.conf", &out, "loop.conf:2: ");
    refused("lost.conf", &out, "copy it from slapd's machine");
    refused("people.ldif", &out, "entries are for \"bindery load\"");
    refused("empty", &out, "neither cn=config.ldif nor slapd.conf");
    refused("missing", &out, "No such file");
    refused("noise", &out, "plain text");
    refused("huge", &out, "no configuration");
    assert!(!out.exists());
    refused("good.conf", &folder.join("there"), "name another folder with --out");
    assert_eq!(std::fs::read_to_string(folder.join("there/settings")).expect("the file"), "set log.access on\n");
    assert_eq!(node.admin_ok(&["config", "export"]), before);
}

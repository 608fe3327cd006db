//! Exports of 389 Directory Server. `tests/programs/389` uses the real server.

use bindery_tests::process::{Node, ProcessCluster, SUFFIX};

use crate::support::*;

const ATTRIBUTES: [&str; 7] = [
    "nsUniqueId",
    "passwordHistory",
    "accountUnlockTime",
    "passwordExpirationTime",
    "nsRoleDN",
    "passwordRetryCount",
    "accountInactivityLimit",
];

const CLASSES: &str = "objectClass: device\nobjectClass: extensibleObject\n";

fn with_schema() -> ProcessCluster {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let define = |name| format!("attributeTypes: ( {name}-oid NAME '{name}' SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 )\n");
    let input = file(node, "389.ldif", format!("dn: cn=schema\n{}", ATTRIBUTES.map(define).concat()));
    node.admin_ok(&["import-openldap", &input, "--apply", "--out", node.directory.join("out").to_str().unwrap()]);
    cluster
}

fn mirror(node: &Node, lines: &str) -> String {
    let ldif = format!("{TOP}dn: cn=a,{SUFFIX}\n{CLASSES}{lines}\n");
    text(&node.admin(&["load", "--mirror", &file(node, "export.ldif", ldif)]))
}

#[test]
fn a_mirror_removes_the_own_policy_that_an_account_has_lost_in_389() {
    let cluster = with_schema();
    let node = &cluster.nodes[0];
    mirror(node, &format!("nsUniqueId: 1\npwdPolicySubentry: cn=nsPwPolicyEntry,{SUFFIX}"));
    assert_eq!(found(node, "(pwdPolicySubentry=*)"), Some(1));
    has(&mirror(node, "nsUniqueId: 1"), "1 replaced");
    assert_eq!(found(node, "(pwdPolicySubentry=*)"), Some(0));
}

#[test]
fn a_load_names_what_389_has_barred_or_hidden() {
    let cluster = with_schema();
    let node = &cluster.nodes[0];
    for harmless in [
        "accountUnlockTime: 20200101000000Z\npasswordRetryCount: 3\npasswordExpirationTime: 29000101000000Z",
        "accountUnlockTime: 19700101000000Z\npasswordRetryCount: 0",
        &format!("\ndn: cn=nsDisabledRole,{SUFFIX}\n{CLASSES}nsRoleDN: cn=nsManagedDisabledRole,dc=x"),
        "pwdPolicySubentry: cn=a,cn=nsPwPolicyContainer,dc=x\nkeepalivetimestamp: 1",
    ] {
        let report = mirror(node, harmless);
        assert!(!report.contains("warning") && !report.contains("nothing was changed"), "{report}");
    }
    assert_eq!(found(node, "(keepalivetimestamp=1)"), Some(1));
    for (lines, warning) in [
        ("accountUnlockTime: 19700101000000Z\npasswordRetryCount: 3", "lockouts (1, first in line"),
        ("accountUnlockTime: 29000101000000Z\npasswordRetryCount: 3", "lockouts"),
        ("passwordExpirationTime: 20200101000000Z", "have expired"),
        ("passwordExpirationTime: 19700101000000Z", "must be changed"),
        ("nsRoleDN: cn=nsmanageddisabledrole,dc=x", "locked roles"),
        (&format!("\ndn: cn=nsDisabledRole,{SUFFIX}\n{CLASSES}nsRoleDN: cn=r,dc=x"), "locked roles"),
        ("accountInactivityLimit: 5", "inactivity limits"),
        ("pwdPolicySubentry: cn=a,cn=nsPwPolicyContainer,dc=x\nuserPassword: {CRYPT}!", "their own password policy"),
        ("description;vucsn-677c: x", "without -r"),
        ("\ndn: nsuniqueid=1+cn=a,dc=x\nobjectClass: device", "replication conflicts"),
        ("passwordHistory: 20200101000000Z{SSHA}x", "read the secrets in passwordHistory"),
    ] {
        has(&mirror(node, lines), warning);
    }
    let rules = format!("access to attrs=passwordHistory by * none\n{}", node.admin_ok(&["access", "show"]));
    node.admin_ok(&["access", "set", &file(node, "rules", rules)]);
    assert!(!mirror(node, "passwordHistory: hidden").contains("warning"));
}

#[test]
fn a_mirror_warns_if_it_deletes_the_default_policy() {
    let cluster = with_schema();
    let node = &cluster.nodes[0];
    mirror(node, "");
    set_policy(node, "pwdLockout: TRUE\n");
    has(&mirror(node, ""), "no policy is in force");
}

#[test]
fn an_import_implies_the_rules_whose_lack_schema_add_warns_about() {
    let cluster = loaded(single(), TOP);
    let node = &cluster.nodes[0];
    let define = |name: &str, rule: &str| {
        let definition = format!("( {name}-oid NAME '{name}' {rule} SYNTAX 1.3.6.1.4.1.1466.115.121.1.26 )");
        file(
            node,
            "own.ldif",
            format!("dn: cn=schema\nchangetype: modify\nadd: attributeTypes\nattributeTypes: {definition}\n"),
        )
    };
    succeeds(&node.admin(&["schema", "add", &define("script", "")]), "script: it has no EQUALITY");
    node.admin_ok(&["schema", "drop", "script"]);
    for (name, rule) in [("script", ""), ("team", "EQUALITY caseIgnoreIA5Match")] {
        let out = node.directory.join(name);
        node.admin_ok(&["import-openldap", &define(name, rule), "--apply", "--out", out.to_str().unwrap()]);
    }
    load(node, &format!("dn: cn=a,{SUFFIX}\n{CLASSES}script: logon.bat\nteam: Admins\n"));
    assert_eq!(found(node, "(&(script=logon.bat)(script=log*)(team=admins)(team=adm*))"), Some(1));
}

#[test]
fn schema_add_sums_up_a_warning_that_repeats() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let define = |at| format!("attributetype ( 1.2.{at} NAME 'a{at}' SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 )\n");
    let report =
        text(&node.admin(&["schema", "add", &file(node, "own.schema", String::from_iter((0..50).map(define)))]));
    assert_eq!(report.matches("no EQUALITY").count(), 11, "{report}");
    has(&report, "each of 40 more");
}

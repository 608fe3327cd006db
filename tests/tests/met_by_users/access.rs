//! Access rules and limits, set by hand or imported from slapd.

use std::process::Output;

use bindery_tests::client::{Asked, Client, search};
use bindery_tests::process::{ADMIN_DN, Node, ProcessCluster, SUFFIX};
use bindery_wire::oid::control::{PROXIED_AUTHORIZATION, PROXIED_AUTHORIZATION_V1};
use bindery_wire::request::ChangeOperation::Replace;

use crate::answers::tool;
use crate::support::*;

const GROUP: &str = "dn: cn=staff,dc=example,dc=com\nobjectClass: groupOfNames\nmember: uid=u1,dc=example,dc=com\n\n";

fn set_rules(node: &Node, rules: &str) -> Output {
    node.admin(&["access", "set", &file(node, "rules", rules)])
}

/// Imports a slapd.conf with these directives in its first database.
fn import(node: &Node, directives: &str) -> Output {
    let conf = file(node, "slapd.conf", format!("database mdb\nsuffix {SUFFIX}\n{directives}"));
    node.admin(&["import-openldap", &conf, "--apply", "--out", &format!("{conf}.out")])
}

/// Searches for all people, and returns the number of entries and the result code.
fn listed(client: &mut Client, size_limit: i32) -> (usize, u32) {
    let found = client.search(&search(SUFFIX, "(uid=*)").size_limit(size_limit)).unwrap();
    (found.entries.len(), found.outcome.code)
}

fn paged(client: &mut Client, page_size: i32, size_limit: i32) -> (usize, u32) {
    let (mut count, mut cookie) = (0, Vec::new());
    loop {
        let page = client.search(&search(SUFFIX, "(uid=*)").size_limit(size_limit).page(page_size, &cookie)).unwrap();
        (count, cookie) = (count + page.entries.len(), page.cookie.unwrap_or_default());
        if cookie.is_empty() {
            return (count, page.outcome.code);
        }
    }
}

#[test]
fn u01_custom_rules_are_not_replaced_by_accident() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    let advice =
        || Client::connect(node.ldap).unwrap().search(&search(SUFFIX, "(uid=*)")).unwrap().outcome.is(50).diagnostic;
    has(&advice(), "access preset");
    succeeds(&set_rules(node, &format!("{HIDE_PASSWORDS}access to * by self read")), "");
    assert!(!advice().contains("preset"));
    for command in
        [["access", "preset", "anonymous-posix"], ["access", "preset", "users"], ["config", "unset", "access.rules"]]
    {
        fails(&node.admin(&command), "--force");
    }
    fails(&import(node, &format!("{HIDE_PASSWORDS}access to * by * read\n")), "--force");
    let rules = node.admin_ok(&["access", "show"]);
    has(&rules, "access to * by self read");
    succeeds(&node.admin(&["access", "preset", "anonymous-posix", "--force"]), &rules);
    assert_eq!(listed(&mut Client::connect(node.ldap).unwrap(), 0), (1, 0));
}

#[test]
fn u40_member_of_is_dropped_by_both_kinds_of_load() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let member = |uid, name| person(uid, &format!("{HASH}\n{name}: cn=staff,{SUFFIX}"));
    has(&load(node, &(TOP.to_owned() + &member("u1", "memberOf"))), "memberOf was dropped from 1 entry");
    has(&load(node, &(member("u2", "MEMBEROF") + &member("u3", "1.2.840.113556.1.2.102"))), "from 2 entries");
    assert_eq!((found(node, "(uid=*)"), found(node, "(memberOf=*)")), (Some(3), Some(0)));
    // The group decides who is a member. It lists only u1, so this rule hides only u1.
    load(node, GROUP);
    let rules =
        format!("access to filter=(memberOf=cn=staff,{SUFFIX}) by * none\n{HIDE_PASSWORDS}access to * by * read\n");
    succeeds(&import(node, &format!("{rules}overlay memberof\n")), "Applied to the cluster");
    assert_eq!(listed(&mut login(node, "u2"), 0), (2, 0));
}

#[test]
fn u40_a_rule_on_member_of_without_an_overlay_closes_the_directory() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let rules = format!("access to filter=(memberOf=cn=staff,{SUFFIX}) by * none\naccess to * by users read\n");
    succeeds(&import(node, &rules), "its filter needs memberOf");
    assert_eq!(node.admin_ok(&["access", "show"]).trim(), "access to * by * none");
}

#[test]
fn u41_limits_of_accounts_and_groups_are_imported_and_the_administrator_has_none() {
    let cluster = loaded(single(), &(people(12) + GROUP));
    let node = &cluster.nodes[0];
    let conf = format!(
        "limits dn.exact=\"uid=u0,{SUFFIX}\" size=unlimited\nlimits group=\"cn=staff,{SUFFIX}\" size=9\n\
         limits anonymous size=2\nlimits users size.soft=4 size.hard=6\n{HIDE_PASSWORDS}access to * by * read\n\
         database mdb\nsuffix o=partners\n"
    );
    let imported = import(node, &conf);
    succeeds(&imported, "");
    assert!(["can log in", "config unset"].iter().all(|advice| !text(&imported).contains(advice)));
    assert_eq!(listed(&mut Client::connect(node.ldap).unwrap(), 0), (2, 4));
    assert_eq!([0, 5, 100].map(|asked| listed(&mut login(node, "u2"), asked).0), [4, 5, 6]);
    assert_eq!(listed(&mut login(node, "u1"), 0), (9, 4));
    node.admin_ok(&["config", "set", "limits.bound.entries", "3"]);
    assert_eq!(listed(&mut login(node, "u0"), 0), (12, 0));
    assert_eq!(listed(&mut Client::admin(node.ldap).unwrap(), 0), (12, 0));
    fails(&node.admin(&["config", "set", "limits.rules", "limits users size=many"]), "\"size=many\" is no limit");
}

#[test]
fn u42_add_content_acl_is_enforced() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    let conf = format!(
        "add_content_acl on\n{HIDE_PASSWORDS}access to attrs=uidNumber by users read\naccess to * by users write\n"
    );
    succeeds(&import(node, &conf), "");
    let mut user = login(node, "u0");
    let root: [(&str, &[&str]); 3] =
        [("objectClass", &["account", "extensibleObject"]), ("uid", &["toor"]), ("uidNumber", &["0"])];
    has(&user.add(&dn("toor"), &root).unwrap().is(50).diagnostic, "uidNumber");
    user.add(&format!("uidNumber=0,{SUFFIX}"), &root[..2]).unwrap().is(50);
    user.add(&dn("plain"), &root[..1]).unwrap().ok();
    Client::admin(node.ldap).unwrap().add(&dn("toor"), &root).unwrap().ok();
}

#[test]
fn u43_until_the_imported_rules_are_in_place_only_the_administrator_has_access() {
    let unsupported =
        format!("{HIDE_PASSWORDS}access to attrs=sn by domain=example.com read\naccess to * by dynacl/aci read\n");
    // The cluster refuses the second list, although each of its rules is supported.
    for rules in [&unsupported, "access to * by * read\n"] {
        let cluster = ProcessCluster::start(single());
        let node = &cluster.nodes[0];
        import(node, rules);
        load(node, &(people(2) + GROUP));
        Client::connect(node.ldap).unwrap().bind(&dn("u0"), "secret").unwrap().is(49);
        assert_eq!(listed(&mut Client::connect(node.ldap).unwrap(), 0), (0, 50));
        assert_eq!(found(node, "(uid=*)"), Some(2));
        fails(&node.admin(&["healthcheck"]), "only the administrator has access");

        ["line 2", "line 3"].iter().for_each(|line| fails(&set_rules(node, &unsupported), line));
        succeeds(
            &set_rules(node, &format!("{HIDE_PASSWORDS}access to * by set=\"[cn=staff,{SUFFIX}]/member & user\" read")),
            "",
        );
        assert_eq!(["u0", "u1"].map(|uid| listed(&mut login(node, uid), 0).0), [0, 2]);
    }
}

#[test]
fn u61_proxied_authorization_applies_even_if_it_is_not_critical() {
    let cluster = loaded(single(), &people(1));
    let mut proxy = Client::bound(cluster.nodes[0].ldap, ADMIN_DN, "secret").unwrap();
    let user = [Asked { critical: false, ..Asked::new(PROXIED_AUTHORIZATION, |out| out.extend(b"u:u0")) }];
    proxy.with(&user, |proxy| proxy.delete(&dn("u0"))).is(50);
    for oid in [PROXIED_AUTHORIZATION, PROXIED_AUTHORIZATION_V1] {
        proxy = proxy.asking(oid);
        proxy.delete(&dn("u0")).unwrap().is(2);
    }
}

#[test]
fn u62_the_size_limit_counts_all_pages_together() {
    let cluster = loaded(single(), &people(12));
    let node = &cluster.nodes[0];
    let mut user = login(node, "u0");
    for (limit, expected) in [("6", (6, 4)), ("12", (12, 0))] {
        node.admin_ok(&["config", "set", "limits.bound.entries", limit]);
        assert_eq!([1, 4, 6, 100].map(|size| paged(&mut user, size, 0)), [expected; 4]);
    }
    assert_eq!(paged(&mut user, 2, 5), (5, 4));
    let cookie = user.search(&search(SUFFIX, "(uid=*)").page(2, b"")).unwrap().cookie.unwrap();
    user.search(&search(SUFFIX, "(uid=*)").page(2, &cookie[..24])).unwrap().outcome.is(53);
    node.admin_ok(&["config", "set", "limits.rules", "limits users size=3 size.prtotal=unlimited"]);
    assert_eq!((listed(&mut user, 0), paged(&mut user, 100, 0)), ((3, 4), (12, 0)));
}

#[test]
fn u133_rules_that_expose_hashes_are_refused_or_reported() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    fails(&set_rules(node, "access to * by * read"), "without a login");
    fails(&set_rules(node, &format!("access to * by * read\n{HIDE_PASSWORDS}")), "put this rule first");
    fails(&node.admin(&["config", "set", "access.rules", "access to * by * read"]), "--force");
    let first = |style| set_rules(node, &format!("access to dn.{style}={SUFFIX} by * read\n{HIDE_PASSWORDS}"));
    fails(&first("subtree"), "put this rule first");
    succeeds(&first("one"), "");
    succeeds(&set_rules(node, &format!("access to filter=(!(objectClass=person)) by * read\n{HIDE_PASSWORDS}")), "");
    load(node, &people(2));
    fails(&set_rules(node, &format!("access to filter=(uid=u1) by * read\n{HIDE_PASSWORDS}")), &dn("u1"));

    let harmless =
        set_rules(node, &format!("access to dn.base={SUFFIX} by * read\n{HIDE_PASSWORDS}access to * by * read"));
    assert_eq!(text(&harmless), "1 change made\n");
    succeeds(
        &set_rules(node, "access to * by users read by anonymous auth"),
        "warning: the access rules let every account",
    );
    node.admin_ok(&["access", "set", "--force", &file(node, "rules", "access to * by * read")]);
    let health = node.admin(&["healthcheck"]);
    assert_eq!(health.status.code(), Some(2));
    has(&text(&health), "password hashes");
}

#[test]
fn rules_that_let_accounts_act_as_anybody_are_reported() {
    const WARNING: &str = "can write its own authzTo";
    let (unit, guard) = (format!("ou=staff,{SUFFIX}"), "access to attrs=authzTo,authzFrom by * auth\n");
    let account = format!("cn=ann,{unit}");
    let ldif = format!(
        "{}dn: {unit}\nobjectClass: organizationalUnit\n\n\
         dn: {account}\nobjectClass: person\nsn: Abel\nuserPassword: secret\n\n",
        people(1)
    );
    let cluster = loaded(single(), &ldif);
    let node = &cluster.nodes[0];
    let mut ann = Client::connect(node.ldap).unwrap();
    ann.bind(&account, "secret").unwrap().ok();
    let policy = |value| text(&node.admin(&["config", "set", "authz.policy", value])).contains(WARNING);
    assert!(!policy("to"), "the default rules protect authzTo");

    for (rules, is_open) in [
        (format!("{guard}access to * by self write by users read"), false),
        (format!("access to * by dn={} write by users read", dn("u0")), false),
        ("access to attrs=mail by self write\naccess to * by users read".to_owned(), false),
        ("access to * by self write by users read".to_owned(), true),
        ("access to * by users write".to_owned(), true),
        (format!("access to dn.one={unit} by self write\naccess to * by users read"), true),
    ] {
        let set = set_rules(node, &format!("{HIDE_PASSWORDS}{rules}"));
        assert!(set.status.success(), "{}", text(&set));
        let warns = [set, node.admin(&["healthcheck"])].map(|output| text(&output).contains(WARNING));
        let written = ann.modify(&account, &[(Replace, "authzTo", &["*"])]).unwrap();
        assert_eq!((warns, written.code == 0), ([is_open; 2], is_open), "{rules}");
    }
    assert_eq!(["none", "from", "all", "any", "to"].map(policy), [false, false, false, true, true]);
}

#[test]
fn rules_that_have_stopped_applying_are_reported() {
    let cluster = loaded(single(), &(people(2) + GROUP));
    let node = &cluster.nodes[0];
    let deny = |who: &str| format!("{HIDE_PASSWORDS}access to * by {who} none by users read");
    let health = || text(&node.admin(&["healthcheck", "-o", "json"]));
    let level = || {
        let health: serde_json::Value = serde_json::from_str(&health()).unwrap();
        let mut findings = health["findings"].as_array().unwrap().iter();
        findings.find(|finding| finding["check"] == "names in access rules").map(|finding| finding["level"].to_string())
    };
    succeeds(&set_rules(node, &deny(r"dn.regex=^uid=u\d,")), r"\d is read as d");
    succeeds(&set_rules(node, "access to * by users read"), "only the administrator can log in");
    succeeds(&set_rules(node, &deny(&format!("dn={}", dn("gone")))), "do not exist: uid=gone");
    assert_eq!(level().unwrap(), "\"ok\"");

    let rules = deny(&format!("group=cn=staff,{SUFFIX} none by dn={ADMIN_DN} none by dn=cn=elsewhere"));
    assert!(!text(&set_rules(node, &rules)).contains("warning"));
    assert_eq!(level(), None);
    Client::admin(node.ldap).unwrap().modify_dn(&format!("cn=staff,{SUFFIX}"), "cn=crew", true, None).unwrap().ok();
    assert_eq!(level().unwrap(), "\"warning\"");
    has(&health(), "do not exist: cn=staff");
}

#[test]
fn policies_and_unique_rules_that_have_stopped_applying_are_reported() {
    let cluster = loaded(single(), &people(2));
    let (node, unit) = (&cluster.nodes[0], format!("ou=policies,{SUFFIX}"));
    let (mut admin, policy) = (Client::admin(node.ldap).unwrap(), format!("cn=strict,{unit}"));
    admin.add(&unit, &[("objectClass", &["organizationalUnit"])]).unwrap().ok();
    let strict: &[(&str, &[&str])] =
        &[("objectClass", &["device", "pwdPolicy"]), ("pwdAttribute", &["userPassword"]), ("pwdMaxAge", &["60"])];
    admin.add(&policy, strict).unwrap().ok();
    admin.modify(&dn("u0"), &[(Replace, "pwdPolicySubentry", &[&policy])]).unwrap().ok();
    node.admin_ok(&["index", "add", "uid", "eq"]);
    node.admin_ok(&["config", "set", "unique", &format!("ldap:///{unit}?uid?sub")]);
    let health = || text(&node.admin(&["healthcheck"]));
    let (ageless, orphans, base) =
        ("does not apply to 1 password", "no policy applies to 1 account", "covers no entry");
    assert_eq!([ageless, orphans, base].map(|part| health().contains(part)), [true, false, false]);

    let age = format!("dn: {}\nchangetype: modify\nadd: pwdChangedTime\npwdChangedTime: 20200101000000Z\n", dn("u0"));
    succeeds(&tool(node, "ldapmodify", &["-e", "relax", "-f", &file(node, "age.ldif", age)]), "");
    assert!(!health().contains(ageless));
    Client::connect(node.ldap).unwrap().bind(&dn("u0"), "secret").unwrap().is(49);

    admin.modify_dn(&unit, "ou=rules", true, None).unwrap().ok();
    assert_eq!([ageless, orphans, base].map(|part| health().contains(part)), [false, true, true]);
}

#[test]
fn a_new_dn_of_the_administrator_is_audited_and_the_former_account_is_reported() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    let entry: &[(&str, &[&str])] = &[("objectClass", &["person"]), ("sn", &["x"]), ("userPassword", &["its-own"])];
    Client::admin(node.ldap).unwrap().add(ADMIN_DN, entry).unwrap().ok();
    let options = Vec::from_iter((0..60).map(|number| format!("option{number}"))).join(" ");
    let settings = format!("set attributes.options {options}\nadmin cn=root,{SUFFIX}\n");
    succeeds(&node.admin(&["config", "apply", &file(node, "settings", settings)]), "now an ordinary account");
    eventually(node, |node| node.output().contains("..., admin cn=root,"));
}

#[test]
fn a_typing_error_in_a_filter_is_reported() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    let (typo, says) = ("(employeeTyp=secret)", "no attribute \"employeeTyp\"");
    let hide = |filter: &str| format!("{HIDE_PASSWORDS}access to filter={filter} by * none\naccess to * by users read");
    let is_unhealthy = || text(&node.admin(&["healthcheck"])).contains(says);
    succeeds(&set_rules(node, &hide(typo)), says);
    assert!(is_unhealthy());
    assert!(!text(&set_rules(node, &hide("(employeeType=secret)"))).contains("warning") && !is_unhealthy());

    let backup = file(node, "backup", "") + ".bindery";
    node.admin_ok(&["backup", &backup]);
    let mapping = format!("authz-regexp ^cn=(.*) ldap:///{SUFFIX}??sub?(employeeTyp=$1)");
    for command in [
        &["explain", typo][..],
        &["dump", "--filter", typo],
        &["dump", "--from", &backup, "--filter", typo],
        &["config", "set", "authz.regexp", &mapping],
    ] {
        succeeds(&node.admin(command), says);
    }
    succeeds(&node.admin(&["config", "set", "unique", &format!("ldap:///ou=peple,{SUFFIX}?uid?sub")]), "not exist");
}

#[test]
fn the_keys_of_other_servers_are_reported_until_a_rule_hides_them() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    for name in ["krb5Key", "ipatokenOTPkey", "oathSecret"] {
        let schema = format!("attributetype ( {name}-oid NAME '{name}' SYNTAX 1.3.6.1.4.1.1466.115.121.1.40 )");
        node.admin_ok(&["schema", "add", &file(node, "keys.schema", schema)]);
        load(node, &format!("dn: cn={name},{SUFFIX}\nobjectClass: device\nobjectClass: extensibleObject\n{name}: x\n"));
        let finding = node.finding("access rules").to_string();
        has(&finding, &format!("every account read the secrets in {name}"));
        has(&finding, &format!("access to attrs={name} by * none"));
        let rules = format!("access to attrs={name} by * none\n{}", node.admin_ok(&["access", "show"]));
        succeeds(&set_rules(node, &rules), "");
        assert_eq!(node.finding("access rules")["level"], "ok");
    }
}

#[test]
fn dropping_a_kind_of_group_warns_if_rules_test_member_of() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    let kinds = |value| text(&node.admin(&["config", "set", "groups.member_of", value]));
    assert!(!kinds("groupOfNames:member posixGroup:memberUid").contains("warning"));
    succeeds(&set_rules(node, &format!("access to filter=(memberOf=cn=g,{SUFFIX}) by * none\n{HIDE_PASSWORDS}")), "");
    has(&kinds("groupOfNames:member"), "no longer shows groups of the kind posixGroup:memberUid");
}

#[test]
fn settings_that_do_not_do_what_they_seem_to_are_pointed_out() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    let set = |name, value| node.admin(&["config", "set", name, value]);
    let apply = |lines: &str| node.admin(&["config", "apply", &file(node, "settings", lines)]);
    let export = node.admin_ok(&["config", "export"]);
    succeeds(&set_rules(node, HIDE_PASSWORDS), "");
    succeeds(&set("access.preset", "anonymous-read"), "the custom access rules replace the preset");
    succeeds(&apply(&export), "access.preset is not in the file, and stays");
    let twice = apply("set log.access on\nset log.access off");
    succeeds(&twice, "sets log.access more than once");
    assert!(!text(&twice).contains("not in the file"));

    succeeds(&set("password.policy", "cn=typo,dc=example,dc=com"), "no policy is in force");
    succeeds(&node.admin(&["account", "show", &dn("u0")]), "no policy is in force");
    set_policy(node, "pwdMaxIdle: 86400\n");
    has(&text(&node.admin(&["healthcheck"])), "pwdMaxIdle has no effect");
    succeeds(&set("password.last_success", "60"), "pwdMaxIdle now applies");
}

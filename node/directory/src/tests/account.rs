//! Tests how apply maintains the state of accounts under a password policy.

use super::*;
use crate::change::op::{account, schema_add};
use crate::command::ChangeKind::{Add, Delete, Replace};
use crate::command::{BindVerdict, OPTIONS_LEVEL, Operation, PasswordEvent, SetSetting};
use crate::error::OpErrorKind::{ConstraintViolation, InsufficientAccess};
use std::assert_matches;

const POLICY: &str = "cn=default,dc=example,dc=com";
const ADA: &str = "uid=ada,dc=example,dc=com";
const OLD: &[&str] = &["{SSHA}one"];

fn person(node: &mut Node, dn: &str, more: &[(&str, &[&str])]) -> Result<Done, OpError> {
    let own: [(&str, &[&str]); 4] =
        [("objectClass", &["inetOrgPerson"]), ("cn", &["a"]), ("sn", &["a"]), ("userPassword", OLD)];
    node.add(dn, &[&own, more].concat())
}

/// Creates a directory with `policy` as its default policy, and the account [`ADA`].
fn governed(policy: &[(&str, &[&str])]) -> Node {
    let mut node = Node::new();
    let class: [(&str, &[&str]); 3] =
        [("objectClass", &["device", "pwdPolicy"]), ("cn", &["default"]), ("pwdAttribute", &["userPassword"])];
    node.add(POLICY, &[&class, policy].concat()).unwrap();
    let setting = SetSetting { name: "password.policy".into(), value: Some(POLICY.to_uppercase()) };
    node.run(Command::new(&ADMIN, Operation::SetSetting(setting))).unwrap();
    person(&mut node, ADA, &[]).unwrap();
    node
}

fn tried(node: &mut Node, dn: &str, event: PasswordEvent) -> BindVerdict {
    let id = node.id(dn).unwrap();
    node.run(account::prepare_tried(id, event)).unwrap().bind.unwrap()
}

fn own(node: &Node, dn: &str) -> Identity {
    Identity::User { dn: dn.into(), id: node.id(dn).unwrap() }
}

#[test]
fn failed_binds_lock_an_account_and_the_administrator_unlocks_it() {
    let mut node = governed(&[("pwdLockout", &["TRUE"]), ("pwdMaxFailure", &["2"])]);
    let (csn, modified) = (node.values(ADA, "entryCSN"), node.values(ADA, "modifyTimestamp"));
    assert!(!tried(&mut node, ADA, PasswordEvent::Wrong).locked);
    assert!(tried(&mut node, ADA, PasswordEvent::Wrong).locked);
    assert!(!tried(&mut node, ADA, PasswordEvent::Login).admitted);
    assert_eq!(node.values(ADA, "pwdFailureTime").len(), 2);
    assert_eq!(node.values(ADA, "pwdAccountLockedTime").len(), 1);
    assert_ne!(node.values(ADA, "entryCSN"), csn);
    assert_eq!(node.values(ADA, "modifyTimestamp"), modified);

    let unlock = |node: &mut Node| {
        let command = account::prepare_unlock(&node.view(), &ADMIN, ADA).unwrap();
        node.run(command).unwrap().entries
    };
    assert_eq!((unlock(&mut node), unlock(&mut node)), (1, 0));
    assert!(tried(&mut node, ADA, PasswordEvent::Login).admitted);
    assert_eq!(node.values(ADA, "pwdFailureTime"), [""; 0]);
    let ada = own(&node, ADA);
    assert_eq!(account::prepare_unlock(&node.view(), &ada, ADA).unwrap_err().kind, InsufficientAccess);

    // Deleting the lock attribute, as is usual with OpenLDAP, also clears the failures.
    tried(&mut node, ADA, PasswordEvent::Wrong);
    tried(&mut node, ADA, PasswordEvent::Wrong);
    node.modify(ADA, &[(Delete, "pwdAccountLockedTime", &[])]).unwrap();
    assert!(!tried(&mut node, ADA, PasswordEvent::Wrong).locked);
    node.check();
}

#[test]
fn a_locked_account_whose_entry_is_replaced_stays_locked() {
    let mut node = governed(&[("pwdLockout", &["TRUE"]), ("pwdMaxFailure", &["1"]), ("pwdMustChange", &["TRUE"])]);
    tried(&mut node, ADA, PasswordEvent::Wrong);
    let changed = node.values(ADA, "pwdChangedTime");
    let replace = |node: &mut Node, more: &[(&str, &[&str])]| {
        let own: [(&str, &[&str]); 3] = [("objectClass", &["inetOrgPerson"]), ("cn", &["new"]), ("sn", &["a"])];
        node.time_us += 5_000_000;
        node.block(ExistingMode::Replace, &[(ADA, &[&own, more].concat())]).into_result().unwrap();
    };
    replace(&mut node, &[("userPassword", OLD)]);
    assert_eq!(node.values(ADA, "cn"), ["new"]);
    assert_eq!(node.values(ADA, "pwdChangedTime"), changed);
    assert_eq!(node.values(ADA, "pwdReset"), ["TRUE"]);
    assert!(!tried(&mut node, ADA, PasswordEvent::Login).admitted);
    replace(&mut node, &[("userPassword", &["{SSHA}two"])]);
    assert_ne!(node.values(ADA, "pwdChangedTime"), changed);
    assert!(!tried(&mut node, ADA, PasswordEvent::Login).admitted);
    // An entry from a dump carries its full state, so a missing lock means unlocked.
    replace(&mut node, &[("userPassword", OLD), ("entryCSN", &["20250101000000.000000Z#000000#001#000000"])]);
    assert_eq!(node.values(ADA, "pwdAccountLockedTime"), [""; 0]);
    assert!(tried(&mut node, ADA, PasswordEvent::Login).admitted);
    node.check();
}

#[test]
fn an_idle_account_is_reactivated_by_an_unlock_or_a_new_password() {
    let mut node = governed(&[("pwdMaxIdle", &["100"])]);
    let setting = SetSetting { name: "password.last_success".into(), value: Some("10".into()) };
    node.run(Command::new(&ADMIN, Operation::SetSetting(setting))).unwrap();
    let unlock = |node: &mut Node| {
        let command = account::prepare_unlock(&node.view(), &ADMIN, ADA).unwrap();
        node.run(command).unwrap();
    };
    let reset = |node: &mut Node| {
        node.modify(ADA, &[(Replace, "userPassword", &["{SSHA}two"])]).unwrap();
    };
    for open in [unlock as fn(&mut Node), reset] {
        assert!(tried(&mut node, ADA, PasswordEvent::Login).admitted);
        node.time_us += 200_000_000;
        assert!(!tried(&mut node, ADA, PasswordEvent::Login).admitted);
        open(&mut node);
    }
    assert!(tried(&mut node, ADA, PasswordEvent::Login).admitted);
}

#[test]
fn ns_account_lock_disables_an_account_without_a_policy() {
    let mut node = Node::new();
    person(&mut node, ADA, &[("nsAccountLock", &["true"])]).unwrap();
    let account = |node: &Node| node.view().bind_target(ADA).unwrap().unwrap().account;
    let found = account(&node).unwrap();
    assert!(found.policy.lock(&found.state, node.time_us as i64).is_some());
    assert!(!tried(&mut node, ADA, PasswordEvent::Login).admitted);
    let unlock = account::prepare_unlock(&node.view(), &ADMIN, ADA).unwrap();
    assert_eq!(node.run(unlock).unwrap().entries, 1);
    assert_eq!((account(&node), node.values(ADA, "nsAccountLock")), (None, Vec::<String>::new()));
    node.check();
}

#[test]
fn a_policy_subentry_overrides_the_default_policy() {
    let mut node = governed(&[("pwdLockout", &["TRUE"]), ("pwdMaxFailure", &["1"])]);
    let governed = |node: &Node, dn: &str| node.view().account(node.id(dn).unwrap()).unwrap().is_some();
    assert!(governed(&node, ADA));
    // A pwdPolicySubentry that does not point to a policy exempts the account.
    for (uid, subentry, expected) in [("b", POLICY, true), ("c", "cn=none,dc=example,dc=com", false), ("d", ADA, false)]
    {
        let dn = format!("uid={uid},dc=example,dc=com");
        person(&mut node, &dn, &[("pwdPolicySubentry", &[subentry])]).unwrap();
        assert_eq!(governed(&node, &dn), expected, "{subentry}");
        assert_eq!(node.view().bind_target(&dn).unwrap().unwrap().account.is_some(), expected);
    }
    let unset = SetSetting { name: "password.policy".into(), value: None };
    node.run(Command::new(&ADMIN, Operation::SetSetting(unset))).unwrap();
    assert!(!governed(&node, ADA));
    assert!(governed(&node, "uid=b,dc=example,dc=com"));
    assert!(tried(&mut node, ADA, PasswordEvent::Login).admitted);
    assert_eq!(node.view().bind_target("cn=admin,dc=example,dc=com").unwrap().unwrap().account, None);
}

#[test]
fn section_8_2_7_a_password_change_updates_the_policy_state() {
    let mut node = governed(&[("pwdInHistory", &["2"]), ("pwdMustChange", &["TRUE"]), ("pwdMaxFailure", &["5"])]);
    assert_eq!(node.values(ADA, "pwdReset"), ["TRUE"]);
    let ada = own(&node, ADA);
    tried(&mut node, ADA, PasswordEvent::Wrong);
    for (number, password) in ["{SSHA}two", "{SSHA}three", "{SSHA}four#"].into_iter().enumerate() {
        node.modify_as(&ada, ADA, &[(Replace, "userPassword", &[password])]).unwrap();
        assert_eq!(node.values(ADA, "pwdHistory").len(), (number + 1).min(2));
        node.time_us += 1_000_000;
    }
    assert_eq!(node.values(ADA, "pwdReset"), [""; 0]);
    assert_eq!(node.values(ADA, "pwdFailureTime"), [""; 0]);
    assert_eq!(node.values(ADA, "pwdChangedTime").len(), 1);
    let (view, id) = (node.view(), node.id(ADA).unwrap());
    let account = view.account(id).unwrap().unwrap();
    let used = view.used_passwords(id, &account.policy).unwrap();
    assert_eq!(used, ["{SSHA}four#", "{SSHA}three", "{SSHA}two"].map(|value| value.as_bytes().to_vec()));

    // A change by another user sets pwdReset, unless the request sets it explicitly.
    node.modify(ADA, &[(Replace, "userPassword", &["{SSHA}five"])]).unwrap();
    assert_eq!(node.values(ADA, "pwdReset"), ["TRUE"]);
    node.modify(ADA, &[(Replace, "userPassword", &["{SSHA}six"]), (Replace, "pwdReset", &["FALSE"])]).unwrap();
    assert_eq!(node.values(ADA, "pwdReset"), ["FALSE"]);
    node.modify(ADA, &[(Replace, "userPassword", &[])]).unwrap();
    assert_eq!(node.values(ADA, "pwdChangedTime"), [""; 0]);
    node.check();
}

#[test]
fn section_8_multiple_passwords_and_forbidden_user_changes_are_refused() {
    let mut node = governed(&[("pwdMinAge", &["3600"])]);
    assert_eq!(kind(node.modify(ADA, &[(Add, "userPassword", &["{SSHA}two"])])), ConstraintViolation);
    let two = [("userPassword", &["{SSHA}a", "{SSHA}b"][..])];
    let given = [("objectClass", &["person"][..]), ("cn", &["x"]), ("sn", &["x"]), two[0]];
    assert_eq!(kind(node.add("cn=x,dc=example,dc=com", &given)), ConstraintViolation);
    // Apply must check the age too, because two nodes may accept changes concurrently.
    let ada = own(&node, ADA);
    let change = |node: &mut Node| node.modify_as(&ada, ADA, &[(Replace, "userPassword", &["{SSHA}two"])]);
    assert_eq!(kind(change(&mut node)), ConstraintViolation);
    node.time_us += 1_800 * 1_000_000;
    node.add_ou("ou=later,dc=example,dc=com").unwrap();
    node.time_us += 1_800 * 1_000_000;
    change(&mut node).unwrap();
    node.modify(POLICY, &[(Replace, "pwdAllowUserChange", &["FALSE"])]).unwrap();
    assert_eq!(kind(change(&mut node)), InsufficientAccess);
}

#[test]
fn no_account_state_is_stored_without_a_policy() {
    let mut node = Node::new();
    person(&mut node, ADA, &[]).unwrap();
    node.modify(ADA, &[(Replace, "userPassword", &["{SSHA}x", "{SSHA}y"])]).unwrap();
    assert_eq!(tried(&mut node, ADA, PasswordEvent::Wrong), BindVerdict::default());
    assert_eq!(node.view().bind_target(ADA).unwrap().unwrap().account, None);
    for attribute in ["pwdChangedTime", "pwdFailureTime", "pwdReset", "pwdHistory"] {
        assert_eq!(node.values(ADA, attribute), [""; 0], "{attribute}");
    }
}

#[test]
fn the_last_login_is_recorded_even_without_a_policy() {
    let mut node = Node::new();
    person(&mut node, ADA, &[]).unwrap();
    let setting = SetSetting { name: "password.last_success".into(), value: Some("3600".into()) };
    node.run(Command::new(&ADMIN, Operation::SetSetting(setting))).unwrap();
    assert!(node.view().bind_target(ADA).unwrap().unwrap().account.is_some());
    assert!(tried(&mut node, ADA, PasswordEvent::Login).admitted);
    let noted = node.values(ADA, "pwdLastSuccess");
    assert_eq!(noted.len(), 1);
    node.time_us += 60 * 1_000_000;
    assert!(tried(&mut node, ADA, PasswordEvent::Login).admitted);
    assert_eq!(node.values(ADA, "pwdLastSuccess"), noted);
}

#[test]
fn a_value_under_an_option_does_not_override_a_lock() {
    let mut node = Node::new();
    let entry: [(&str, &[&str]); _] = [("objectClass", &["account"]), ("nsAccountLock;x-a", &["FALSE"])];
    assert_eq!(kind(node.add(ADA, &entry)), OpErrorKind::UndefinedAttributeType);
    node.block(ExistingMode::Error, &[(ADA, &entry)]);
    node.modify(ADA, &[(Replace, "nsAccountLock", &["TRUE"])]).unwrap();
    for (level, is_locked) in [(OPTIONS_LEVEL - 1, false), (OPTIONS_LEVEL, true)] {
        node.raise_to(level);
        assert_eq!(tried(&mut node, ADA, PasswordEvent::Login).locked, is_locked);
    }
}

#[test]
fn a_policy_may_have_a_subclass_and_long_rules() {
    let mut node = Node::new();
    node.raise_to(OPTIONS_LEVEL - 1);
    let class = "objectclass ( 1.3.6.1.4.1.32473.1 NAME 'ownPolicy' SUP pwdPolicy AUXILIARY )";
    node.run(schema_add::prepare(&node.view(), &ADMIN, class.to_owned()).unwrap()).unwrap();
    let rules = format!("{}minQuality 3\n", "# A comment.\n".repeat(400));
    let policy: [(&str, &[&str]); _] = [
        ("objectClass", &["device", "ownPolicy", "pwdPolicyChecker"]),
        ("pwdAttribute", &["userPassword"]),
        ("pwdCheckQuality", &["2"]),
        ("pwdCheckModuleArg", &[&rules]),
    ];
    node.add(POLICY, &policy).unwrap();
    assert_eq!(node.view().password_policy_id(Some(POLICY.as_bytes())).unwrap(), None);
    node.raise_to(OPTIONS_LEVEL);
    let id = node.view().password_policy_id(Some(POLICY.as_bytes())).unwrap().unwrap();
    assert!(node.view().password_checker(id).unwrap().rules.is_some());
}

#[test]
fn a_rule_may_allow_logins_only_with_the_password_under_an_option() {
    let mut node = Node::new();
    node.raise_to(OPTIONS_LEVEL);
    person(&mut node, ADA, &[("userPassword;x-app", &["{SSHA}app"])]).unwrap();
    let rules = "access to attrs=userPassword;x-app by anonymous auth\naccess to * by users read";
    let setting = SetSetting { name: "access.rules".into(), value: Some(rules.into()) };
    node.run(Command::new(&ADMIN, Operation::SetSetting(setting))).unwrap();
    assert_eq!(node.view().bind_target(ADA).unwrap().unwrap().passwords, [b"{SSHA}app"]);
}

#[test]
fn a_load_preserves_account_state() {
    let mut node = governed(&[("pwdLockout", &["TRUE"]), ("pwdMaxFailure", &["1"])]);
    let kept: [(&str, &[&str]); 7] = [
        ("objectClass", &["person"]),
        ("sn", &["b"]),
        ("userPassword", OLD),
        ("pwdChangedTime", &["20200101000000Z"]),
        ("pwdFailureTime", &["20200102000000.5Z"]),
        ("pwdAccountLockedTime", &["20200102000000Z"]),
        ("pwdHistory", &["20200101000000Z#1.3.6.1.4.1.1466.115.121.1.40#9#{SSHA}old"]),
    ];
    let dn = "cn=b,dc=example,dc=com";
    assert_matches!(node.block(ExistingMode::Error, &[(dn, &kept)]), Reply::Done(_));
    for (attribute, values) in kept {
        assert_eq!(node.values(dn, attribute), values, "{attribute}");
    }
    assert!(tried(&mut node, dn, PasswordEvent::Login).locked);
}

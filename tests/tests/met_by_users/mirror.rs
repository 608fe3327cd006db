//! Repeated loads during a migration.

use std::collections::BTreeSet;
use std::process::{Command, Output};

use bindery_tests::client::Client;
use bindery_tests::count::scaled;
use bindery_tests::faulty_file::Rng;
use bindery_tests::process::{ADMIN_DN, ADMIN_PASSWORD, Node, SUFFIX};

use crate::support::*;

fn mirror(node: &Node, ldif: &str, options: &[&str]) -> Output {
    node.admin(&[&["load", "--mirror", &file(node, "export.ldif", ldif)], options].concat())
}

/// Returns an account whose UUID ends in `id`, and whose unique values are made from `number`.
fn account(uid: &str, parent: &str, id: usize, number: usize) -> String {
    format!(
        "dn: uid={uid},{parent}\nobjectClass: inetOrgPerson\nobjectClass: posixAccount\nuid: {uid}\ncn: c\nsn: s\n\
         uidNumber: {number}\ngidNumber: 1\nhomeDirectory: /\nmail: {number}@x\n\
         entryUUID: 00000000-0000-4000-8000-{id:012}\n\n"
    )
}

fn group(members: &[String]) -> String {
    format!("dn: cn=g,{SUFFIX}\nobjectClass: groupOfNames\ncn: g\nmember: {}\n\n", members.join("\nmember: "))
}

fn posix_group(name: &str, uid: &str) -> String {
    format!("dn: cn={name},{SUFFIX}\nobjectClass: posixGroup\ngidNumber: 1\nmemberUid: {uid}\n\n")
}

fn make_unique(node: &Node) {
    node.admin_ok(&["config", "set", "unique", "uid,mail,uidNumber"]);
}

/// Returns the lines of each entry, without those that the server generates.
fn content(ldif: &str) -> BTreeSet<BTreeSet<&str>> {
    let generated = ["creat", "modif", "structural", "entry"];
    let is_given = |line: &&str| line.contains("00000000-") || !generated.iter().any(|start| line.starts_with(start));
    ldif.split_terminator("\n\n").map(|entry| entry.lines().filter(is_given).collect()).collect()
}

#[test]
fn u45_a_mirror_changes_only_what_differs_and_only_in_its_subtrees() {
    let top = dn("top");
    let below = |uid: &str| format!("uid={uid},{top}");
    let same = account("top", SUFFIX, 1, 1) + &person("clear", "secret");
    let before = [account("old", &top, 2, 2), account("gone", &top, 3, 3), account("edited", &top, 4, 4)].concat();
    let outside = account("outside", SUFFIX, 5, 5) + &group(&[below("old"), below("gone")]);
    let cluster = loaded(single(), &[TOP, &same, &before, &outside].concat());
    let node = &cluster.nodes[0];
    make_unique(node);
    fails(&node.admin(&["load", &file(node, "again.ldif", TOP)]), "--existing replace");
    let untouched = || node.admin_ok(&["dump", "--filter", "(|(uid=top)(uid=clear)(uid=outside))"]);
    let (dump, kept) = (node.admin_ok(&["dump"]), untouched());

    let after =
        [same, account("new", &below("unit"), 2, 2), account("unit", &top, 6, 3), account("edited", &top, 4, 7)]
            .concat();
    let plan = mirror(node, &after, &["--dry-run"]);
    succeeds(&plan, "1 to add, 1 to replace, 1 to rename, 1 to delete, 2 unchanged");
    succeeds(&plan, &format!("would delete {}", below("gone")));
    let taken = format!("mail is unique, and another entry has this value: {}, which is outside", dn("outside"));
    fails(&mirror(node, &after.replace("7@x", "5@x"), &[]), &taken);
    fails(&mirror(node, &(after.clone() + &account("child", &below("gone"), 8, 8)), &[]), "would be deleted");
    assert_eq!(node.admin_ok(&["dump"]), dump);

    succeeds(&mirror(node, &after, &[]), "1 entry added, 1 replaced, 1 renamed, 1 deleted, 2 unchanged");
    assert_eq!(untouched(), kept);
    assert_eq!(found(node, &format!("(member=uid=new,{})", below("unit"))), Some(1), "the group follows the rename");
    succeeds(&mirror(node, &after, &[]), "0 entries added, 5 unchanged");
}

#[test]
fn outside_groups_follow_a_uid_that_changes_only_its_case() {
    let top = account("top", SUFFIX, 1, 1);
    let cluster = loaded(single(), &[TOP, &top, &account("Kim", &dn("top"), 2, 2), &posix_group("g", "Kim")].concat());
    let node = &cluster.nodes[0];
    succeeds(&mirror(node, &(top + &account("kim", &dn("top"), 2, 2)), &[]), "1 renamed");
    assert_eq!(found(node, "(memberUid=kim)"), Some(1));
}

#[test]
fn a_mirror_warns_where_it_may_mistake_a_person() {
    let (top, below) = (account("top", SUFFIX, 1, 1), dn("top"));
    let before = [top.as_str(), &account("a", &below, 2, 2), &account("b", &below, 3, 3)].concat();
    let cluster = loaded(single(), &[TOP, &before].concat());
    let plan = |ldif: &str| text(&mirror(&cluster.nodes[0], ldif, &["--dry-run"]));
    let without_uuids = |ldif: &str| ldif.replace("entryUUID", "description");
    let moved = [top.as_str(), &account("a", &below, 2, 2), &account("b", &format!("uid=a,{below}"), 3, 3)].concat();
    for harmless in [&moved, &without_uuids(&before)] {
        assert!(!plan(harmless).contains("warning"), "{harmless}");
    }
    has(&plan(&without_uuids(&moved)), "cannot move 1 account (first in line 25)");
    has(&plan(&before.replace("-000000000003", "-000000000004")), "entryUUID changes in 1 entry (first in line 25)");
}

#[test]
fn a_load_warns_that_it_allocates_no_number() {
    let cluster = loaded(single(), TOP);
    let node = &cluster.nodes[0];
    node.admin_ok(&["config", "set", "ids.ranges", "uidNumber=10000-19999"]);
    let ldif = account("a", SUFFIX, 1, 1).replace("Number: 1", "Number: -1");
    let said = text(&mirror(node, &ldif, &["--dry-run"]));
    assert!(said.contains("allocates no uidNumber") && !said.contains("gidNumber"), "{said}");
}

#[test]
fn u45_a_mirror_refuses_input_that_looks_incomplete() {
    let cluster = loaded(single(), &people(20));
    let node = &cluster.nodes[0];
    let dump = node.admin_ok(&["dump"]);
    fails(&mirror(node, "", &[]), "no entries");
    fails(&mirror(node, &people(9), &[]), "--max-deletions 11");
    fails(&mirror(node, &people(19), &["--max-deletions", "0"]), "--max-deletions 1");
    fails(&mirror(node, people(20).trim_end(), &[]), "no line break");
    fails(&mirror(node, &people(20).replace("sn: u7\n", ""), &[]), "nothing was changed");
    assert_eq!(node.admin_ok(&["dump"]), dump);
    succeeds(&mirror(node, &people(9), &["--max-deletions", "11"]), "11 deleted");
    assert_eq!(found(node, "(uid=*)"), Some(9));
}

#[test]
fn u45_a_mirror_reaches_any_arrangement_of_names_parents_and_unique_values() {
    let cluster = loaded(single(), TOP);
    let node = &cluster.nodes[0];
    make_unique(node);
    let mut state = 1_u64;
    let mut random = |end: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as usize % end
    };
    let mut columns = [[0, 1, 2, 3, 4, 5, 6, 7]; 3];
    let mut parents = [0; 6];
    for round in 0..scaled(20, 1_000) {
        for _ in 0..=random(8) {
            columns[random(3)].swap(random(8), random(8));
        }
        let moved = random(6);
        parents[moved] = random(moved + 1);
        let (mut ldif, mut names) = (TOP.to_owned(), vec![SUFFIX.to_owned()]);
        for (at, parent) in parents.iter().enumerate() {
            let uid = format!("{}{}", if random(10) == 0 { 'U' } else { 'u' }, columns[0][at]);
            ldif += &account(&uid, &names[*parent], columns[1][at], columns[2][at]);
            names.push(format!("uid={uid},{}", names[*parent]));
        }
        ldif += &group(&names[4..]);
        succeeds(&mirror(node, &ldif, &[]), "");
        assert_eq!(content(&node.admin_ok(&["dump", "--no-wrap"])), content(&ldif), "round {round}");
    }
}

#[test]
fn outside_groups_follow_their_members_through_chains_and_swaps_of_names() {
    let (top, mut rng) = (account("top", SUFFIX, 9, 9), Rng::new(1));
    let (mut uids, mut parents) = ([0, 1, 2, 3, 4, 5, 6], [0; 6]);
    let arranged = |uids: &[usize], parents: &[usize]| {
        let (mut ldif, mut names) = (top.clone(), vec![dn("top")]);
        for (id, parent) in parents.iter().enumerate() {
            let (uid, more) = (format!("u{}", uids[id]), if uids[id].is_multiple_of(3) { "cn=c+" } else { "" });
            ldif += &account(&uid, &names[*parent], id, id).replace("dn: ", &format!("dn: {more}"));
            names.push(format!("{more}uid={uid},{}", names[*parent]));
        }
        (ldif, names.split_off(1))
    };
    let (ldif, names) = arranged(&uids, &parents);
    let groups: String =
        (0..6).map(|id| group(&names[id..=id]).replace("cn=g", &format!("cn=g{id}")).replace("cn: g\n", "")).collect();
    let cluster = loaded(single(), &[TOP, &ldif, &groups].concat());
    let node = &cluster.nodes[0];
    make_unique(node);
    for id in 0..6 {
        load(node, &posix_group(&format!("g{id}-posix"), &format!("u{id}")));
    }
    node.admin_ok(&["account", "lock", &names[3]]);
    for round in 0..scaled(15, 500) {
        let mut random = |end: usize| rng.below(end as u64) as usize;
        (0..=random(4)).for_each(|_| uids.swap(random(7), random(7)));
        let moved = random(6);
        parents[moved] = random(moved + 1);
        let (ldif, names) = arranged(&uids, &parents);
        succeeds(&mirror(node, &ldif, &[]), "");
        for (id, name) in names.iter().enumerate() {
            let groups = format!("(|(&(cn=g{id})(member={name}))(&(cn=g{id}-posix)(memberUid=u{})))", uids[id]);
            assert_eq!(found(node, &groups), Some(2), "round {round}: {name}");
        }
        assert_eq!(found(node, "(&(nsAccountLock=*)(uidNumber=3))"), Some(1), "round {round}");
        assert_eq!(found(node, "(uid=*)"), Some(7));
    }
}

#[test]
fn a_uid_that_has_stepped_aside_leaves_no_number_in_outside_groups() {
    let (top, unit) = (dn("top"), format!("uid=unit,{}", dn("top")));
    let frame = account("top", SUFFIX, 8, 8) + &account("unit", &top, 9, 9);
    let people = account("a", &top, 1, 1) + &account("b", &top, 2, 2);
    let cluster = loaded(single(), &[TOP, &frame, &people, &posix_group("g", "a")].concat());
    let node = &cluster.nodes[0];
    let moved = account("a", &unit, 1, 1).replace("dn: uid=a", "dn: cn=c");
    succeeds(&mirror(node, &[frame, moved, account("a", &top, 2, 2)].concat(), &[]), "2 renamed");
    assert_eq!(found(node, "(memberUid=a)"), Some(1));
    assert!(!node.admin_ok(&["dump"]).contains(": 40000"));
}

#[test]
fn an_account_stays_in_outside_groups_if_its_uid_only_leaves_its_name() {
    let export = |rdn: &str| {
        account("top", SUFFIX, 8, 8)
            + &format!(
                "dn: {rdn},{}\nobjectClass: inetOrgPerson\nuid: a\ncn: c\nsn: s\n\
                 entryUUID: 00000000-0000-4000-8000-000000000001\n\n",
                dn("top")
            )
    };
    let cluster = loaded(single(), &[TOP, &export("uid=a"), &posix_group("g", "a")].concat());
    succeeds(&mirror(&cluster.nodes[0], &export("cn=c"), &[]), "1 renamed");
    assert_eq!(found(&cluster.nodes[0], "(memberUid=a)"), Some(1));
}

#[test]
fn a_record_without_a_uuid_does_not_take_an_entry_that_is_renamed() {
    let cluster = loaded(single(), &[TOP, &account("a", SUFFIX, 1, 1), &person("same", HASH)].concat());
    let node = &cluster.nodes[0];
    let input = [TOP, &account("c", SUFFIX, 1, 1), &person("a", HASH), &person("same", HASH)].concat();
    succeeds(&mirror(node, &input, &[]), "1 entry added, 1 renamed, 2 unchanged");
    assert_eq!(found(node, "(entryUUID=00000000-0000-4000-8000-000000000001)"), Some(1));
    succeeds(&mirror(node, &input, &[]), "4 unchanged");
}

#[test]
fn a_mirror_keeps_the_hash_of_a_renamed_account_and_stores_nothing_computed() {
    let export = |uid: &str| {
        format!(
            "{TOP}dn: {}\nobjectClass: inetOrgPerson\ncn: x\nsn: x\nuserPassword: a clear secret\n\
             entryUUID: 00000000-0000-4000-8000-000000000001\ncollectiveAttributeSubentries: cn=gone,{SUFFIX}\n",
            dn(uid)
        )
    };
    let cluster = loaded(single(), &export("old"));
    let node = &cluster.nodes[0];
    let hash = |uid| {
        let dump = node.admin_ok(&["dump", "--base", &dn(uid)]);
        assert!(!dump.contains("collective"), "{dump}");
        dump.replace("\n ", "").lines().find(|line| line.starts_with("userPassword")).unwrap().to_owned()
    };
    let before = hash("old");
    succeeds(&mirror(node, &export("new"), &[]), "1 renamed");
    assert_eq!(hash("new"), before);
}

#[test]
fn u45_a_load_names_the_suffixes_that_it_left_empty() {
    let cluster = bindery_tests::process::ProcessCluster::start(single());
    cluster.nodes[0].admin_ok(&["suffix", "add", "o=second"]);
    has(&load(&cluster.nodes[0], TOP), "o=second is still empty");
}

#[test]
fn a_skipped_entry_claims_no_unique_value() {
    let cluster = loaded(single(), &(TOP.to_owned() + &account("a", SUFFIX, 1, 1)));
    let node = &cluster.nodes[0];
    make_unique(node);
    let skip = |ldif: String| node.admin(&["load", "--existing", "skip", &file(node, "more.ldif", ldif)]);
    fails(&skip(account("a", SUFFIX, 1, 2) + &account("b", SUFFIX, 2, 1)), "is unique");
    succeeds(&skip(account("a", SUFFIX, 1, 2) + &account("b", SUFFIX, 2, 2)), "1 entry added, 1 skipped");
}

#[test]
fn a_mistyped_old_base_overwrites_nothing() {
    let top = account("top", SUFFIX, 1, 1);
    let cluster = loaded(single(), &[TOP, &top, &account("child", &dn("top"), 2, 2)].concat());
    let node = &cluster.nodes[0];
    let (dump, base) = (node.admin_ok(&["dump"]), format!("{}={}", dn("tpo"), dn("copy")));
    fails(&mirror(node, &top, &["--base", &base]), "nothing in the input is at or below OLD");
    let replace = ["load", "--existing", "replace", "--base", &base, &file(node, "top.ldif", &top)];
    fails(&node.admin(&replace), "nothing in the input is at or below OLD");
    assert_eq!(node.admin_ok(&["dump"]), dump);
    succeeds(&mirror(node, &top, &["--base", &base.replace("tpo", "top")]), "1 entry added");
}

#[test]
fn a_mirror_lifts_a_lock_only_if_the_export_would_show_it() {
    let cluster = loaded(single(), &people(2));
    let node = &cluster.nodes[0];
    let schema = "attributetype ( 2.16.840.1.113730.3.1.542 NAME 'nsUniqueId' EQUALITY caseIgnoreMatch \
        SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 SINGLE-VALUE NO-USER-MODIFICATION USAGE directoryOperation )";
    node.admin_ok(&["schema", "add", &file(node, "389.schema", schema)]);
    let export = people(2).replace("uid: u0\n", "uid: u0\nnsUniqueId: 1\n");
    succeeds(&mirror(node, &export, &[]), "1 replaced");
    for uid in ["u0", "u1"] {
        node.admin_ok(&["account", "lock", &dn(uid)]);
    }
    let export = export.replace("nsUniqueId: 1\n", "nsUniqueId: 1\ntitle: cleared\n");
    succeeds(&mirror(node, &export, &[]), "1 replaced, 2 unchanged");
    // The new content may have a new password, and the old one must stay barred until then.
    let history = node.admin_ok(&["history", &dn("u0")]);
    assert!(history.find("cleared").unwrap() < history.rfind("nsAccountLock").unwrap(), "{history}");
    login(node, "u0");
    assert_eq!(found(node, "(|(nsAccountLock=*)(pwdAccountLockedTime=*))"), Some(1));
    succeeds(&mirror(node, &export, &[]), "3 unchanged");
}

#[test]
fn a_load_never_gives_two_entries_one_uuid() {
    let cluster = loaded(single(), &[TOP, &account("renamed", SUFFIX, 1, 1), &account("b", SUFFIX, 2, 2)].concat());
    let node = &cluster.nodes[0];
    let input = [account("a", SUFFIX, 1, 3), account("b", SUFFIX, 2, 2), account("c", SUFFIX, 4, 4)].concat();
    let input = file(node, "restored.ldif", input);
    for mode in ["skip", "replace"] {
        succeeds(&node.admin(&["load", "--existing", mode, &input]), "dropped the entryUUID of 1 entry");
        for (uid, id) in [("renamed", 1), ("b", 2), ("c", 4)] {
            let uuid = format!("(entryUUID=00000000-0000-4000-8000-{id:012})");
            assert_eq!([found(node, &uuid), found(node, &format!("(&(uid={uid}){uuid})"))], [Some(1); 2]);
        }
        assert_eq!(found(node, "(&(uid=a)(entryUUID=*))"), Some(1));
    }
}

#[test]
fn a_bulk_load_does_not_repeat_a_uuid_of_the_skeleton() {
    let kept = [TOP, &account("renamed", SUFFIX, 1, 1), &account("b", SUFFIX, 2, 2)].concat();
    let cluster = loaded(single(), &kept);
    let node = &cluster.nodes[0];
    let padding = "# Only a large input takes the bulk path.\n".repeat(110_000);
    let input = [account("a", SUFFIX, 1, 3), account("b", SUFFIX, 2, 2), padding].concat();
    let summary = node.admin_ok(&["load", "-o", "json", "--existing", "skip", &file(node, "restored.ldif", input)]);
    has(&summary.replace(' ', ""), "\"bulk\":true");
    has(&summary, "dropped the entryUUID of 1 entry");
    assert_eq!(found(node, "(entryUUID=00000000-0000-4000-8000-000000000001)"), Some(1));
    assert_eq!(found(node, "(&(uid=a)(entryUUID=*))"), Some(1));
}

#[test]
fn healthcheck_names_entries_that_share_a_uuid_until_one_gets_another() {
    let cluster = loaded(single(), &[TOP, &account("a", SUFFIX, 1, 1), &account("copy", SUFFIX, 1, 2)].concat());
    let node = &cluster.nodes[0];
    has(&text(&node.admin(&["healthcheck"])), &format!("{} and {}", dn("a"), dn("copy")));
    let change = format!("dn: {}\nreplace: entryUUID\nentryUUID: 00000000-0000-4000-8000-000000000002\n", dn("copy"));
    let mut modify = Command::new("ldapmodify");
    modify.args(["-x", "-e", "relax", "-H", &node.url(), "-D", ADMIN_DN, "-w", ADMIN_PASSWORD]);
    succeeds(&modify.args(["-f", &file(node, "change.ldif", change)]).output().unwrap(), "");
    assert!(!text(&node.admin(&["healthcheck"])).contains("entryUUID"));
}

#[test]
fn a_replacing_load_checks_unique_values_against_the_entries_that_it_leaves_alone() {
    let cluster = loaded(single(), &[TOP, &account("a", SUFFIX, 1, 1), &account("b", SUFFIX, 2, 2)].concat());
    let node = &cluster.nodes[0];
    make_unique(node);
    let replace = |ldif: &str, options: &[&str]| {
        node.admin(&[&["load", "--existing", "replace", &file(node, "input.ldif", ldif)], options].concat())
    };
    let (frees, takes) = (account("a", SUFFIX, 1, 3), account("c", SUFFIX, 3, 1));
    fails(&replace(&takes, &["--dry-run"]), "is unique");
    fails(&replace(&takes, &["--continue-on-error"]), "load them with --existing replace");
    succeeds(&replace(&(frees.clone() + &takes), &["--dry-run"]), "2 entries checked");
    succeeds(&replace(&frees, &[]), "1 replaced");
    succeeds(&replace(&takes, &[]), "1 entry added");
}

/// Mirrors a file that keeps the locked account `uid=kept`, and drops or renames 1,000 others.
/// Runs `disturb` once the first of those has gone, and `check` with what the mirror printed. The
/// mirror must then still be able to converge.
fn disturbed(renames: bool, disturb: impl Fn(&mut Client, &dyn Fn(&str) -> String), check: impl Fn(&Output)) {
    let below = |uid: &str| format!("uid={uid},{}", dn("top"));
    let kept = account("top", SUFFIX, 1, 1) + &account("kept", &dn("top"), 2, 2);
    let others =
        |prefix: &str| -> String { (1000..2000).map(|n| account(&format!("{prefix}{n}"), &dn("top"), n, n)).collect() };
    let cluster = loaded(single(), &[TOP, &kept, &others("old")].concat());
    let node = &cluster.nodes[0];
    node.admin_ok(&["account", "lock", &below("kept")]);
    let (mut client, wanted) =
        (Client::admin(node.ldap).unwrap(), kept + &if renames { others("renamed") } else { String::new() });
    let run = || mirror(node, &wanted, &["--max-deletions", "1000"]);
    std::thread::scope(|scope| {
        let running = scope.spawn(run);
        while found(node, "(|(uid=old1000)(uid=old1999))") == Some(2) && !running.is_finished() {}
        disturb(&mut client, &below);
        check(&running.join().unwrap());
    });
    succeeds(&run(), "");
    assert_eq!(found(node, "(uid=*)"), Some(if renames { 1002 } else { 2 }));
    assert_eq!(found(node, "(&(uid=kept)(nsAccountLock=TRUE))"), Some(1));
}

#[test]
fn a_mirror_does_not_mistake_entries_that_a_client_renames_meanwhile() {
    // On a busy machine, the mirror may end before the client acts.
    let stops =
        |output: &Output| assert!(output.status.success() || text(output).contains("another client has renamed"));
    for (renames, new_rdn) in [(false, "uid=old1500"), (false, "uid=other"), (true, "uid=other")] {
        let disturb = |client: &mut Client, below: &dyn Fn(&str) -> String| {
            client.delete(&below("old1500")).unwrap();
            client.modify_dn(&below("kept"), new_rdn, true, None).unwrap().ok();
        };
        disturbed(renames, disturb, stops);
    }
    disturbed(true, |client, below| drop(client.delete(&below("old1900")).unwrap()), |output| succeeds(output, ""));
}

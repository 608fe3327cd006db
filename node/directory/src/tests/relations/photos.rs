//! Tests that photos cost nothing until someone reads them, and that [`PHOTOS_LEVEL`] changes only
//! where they are stored.

use super::*;
use crate::settings::PHOTOS_LEVEL;
use bindery_model::filter::Filter;

fn at_level(level: u32) -> Node {
    let mut node = two_people();
    node.raise_to(level);
    node
}

fn set_photo(node: &mut Node, fill: &str, bytes: usize) {
    node.modify(ANN, &[(Replace, "jpegPhoto", &[&fill.repeat(bytes)])]).unwrap();
}

fn is_apart(node: &Node) -> bool {
    !stored::load(node.view().store(), node.id(ANN).unwrap()).unwrap().large.is_empty()
}

fn bytes_read_by(node: &mut Node, work: impl FnOnce(&mut Node)) -> u64 {
    let before = node.directory.store_stats().io.bytes_read;
    work(node);
    node.directory.store_stats().io.bytes_read - before
}

#[test]
fn a_photo_moves_with_the_first_change_after_the_raise() {
    let mut node = at_level(PHOTOS_LEVEL - 1);
    set_photo(&mut node, "a", 4097);
    node.raise_to(PHOTOS_LEVEL);
    assert!(!is_apart(&node));
    let before = head(&node);
    node.modify(ANN, &[(Replace, "title", &["x"])]).unwrap();
    assert!(is_apart(&node));
    assert_eq!(node.shown(&ADMIN, ANN, "jpegPhoto"), ["a".repeat(4097)]);
    assert_eq!(changes(&node.view(), before)[0].1.differences.len(), 1);
    set_photo(&mut node, "a", 4096);
    node.modify(ANN, &[(Replace, "description", &[&"a".repeat(5000)])]).unwrap();
    assert!(!is_apart(&node));
    node.check();
    assert_batching_is_irrelevant(&node);
}

#[test]
fn answers_do_not_depend_on_where_a_photo_is() {
    let photos = [("d", 10), ("c", 5000), ("b", 9000), ("a", 40_000)].map(|(fill, bytes)| fill.repeat(bytes));
    for mut random in seeds() {
        let (mut nodes, mut apart) = ([PHOTOS_LEVEL - 1, PHOTOS_LEVEL].map(at_level), 0);
        for round in 0..150 {
            let kind = random.pick([Add, Delete, Replace]).unwrap();
            let name = random.pick(["jpegPhoto", "jpegPhoto", "jpegPhoto;lang-de", "audio", "description"]).unwrap();
            let values: Vec<_> = strs(&photos).into_iter().filter(|_| random.one_in(4)).collect();
            let [below, at] = nodes.each_mut().map(|node| {
                let before = head(node);
                let refusal = node.modify(ANN, &[(kind, name, &values)]).err();
                let mut shown = Ask { base: ANN, ..Ask::default() }.run(&node.view()).unwrap().0.remove(0).1;
                shown.sort();
                let found = ["(jpegPhoto=*)", "(!(jpegPhoto;lang-de=*))"].map(|filter| node.matching(&ADMIN, filter));
                (refusal, shown, found, followed(node, before))
            });
            assert!(below == at, "round {round}: {kind:?} {name}: {:?}, {:?}", below.0, at.0);
            apart += usize::from(is_apart(&nodes[1]));
        }
        assert!(apart > 20, "{apart}");
        nodes[1].check();
    }
}

/// Describes the changes after `before`, and what a search for people with photos is told.
fn followed(node: &Node, before: Position) -> Vec<String> {
    let (view, ask) = (node.view(), Ask { filter: "(jpegPhoto=*)", attributes: &["uid"], ..Ask::default() });
    let describe = |(at, record): (Position, ChangeRecord)| {
        let change = crate::ParsedChange::new(at, record.clone(), view.schema());
        let told = ask.with_request(|request| {
            view.with_feed(request, &ADMIN, |feed| feed.update(&change).map(|own| format!("{own:?}")))
        });
        let counts: Vec<_> = record.differences.iter().map(|own| (own.removed.len(), own.added.len())).collect();
        format!("{counts:?} {}", told.unwrap())
    };
    changes(&view, before).into_iter().map(describe).collect()
}

#[test]
fn a_rename_keeps_its_values_after_the_entry_is_deleted() {
    let [below, at] = [PHOTOS_LEVEL - 1, PHOTOS_LEVEL].map(|level| {
        let (mut node, many) = (at_level(level), Vec::from_iter((0..300).map(|number| number.to_string())));
        set_photo(&mut node, "a", 5000);
        node.modify(ANN, &[(Add, "title", &strs(&many)), (Add, "audio", &[&"a".repeat(2 << 20)])]).unwrap();
        let before = head(&node);
        node.rename(ANN, "uid=anna", true, None).unwrap();
        node.delete(&format!("uid=anna,{TOP}")).unwrap();
        let content = changes(&node.view(), before).remove(0).1.content;
        let count = |name| content.iter().find(|own| own.attribute == name).unwrap().added.len();
        (followed(&node, before).remove(0), ["jpegPhoto", "title", "audio"].map(count))
    });
    assert!(below.0 == at.0 && at.0.contains("Present"), "{}", at.0);
    assert_eq!([below.1, at.1], [[1, 0, 0], [1, 300, 0]]);
}

#[test]
fn a_presence_filter_reads_no_photo() {
    let mut node = at_level(PHOTOS_LEVEL);
    node.add_group(GROUP, &[ANN]);
    // A value of this size is written past the cache.
    set_photo(&mut node, "a", 2_000_000);
    let search = |node: &mut Node| {
        assert_eq!(node.matching(&ADMIN, "(jpegPhoto=*)"), ["uid=ann"]);
        assert_eq!(node.matching(&ADMIN, "(&(uid=*)(!(jpegPhoto=*)))"), ["uid=bob"]);
        assert_eq!(node.matching(&ADMIN, "(&(jpegPhoto=*)(memberOf=*))"), ["uid=ann"]);
        node.set("access.rules", "access to attrs=jpegPhoto by self read\naccess to * by users read");
        assert_eq!(node.matching(&node.user(ANN), "(jpegPhoto=*)"), ["uid=ann"]);
        assert_eq!(node.matching(&node.user(BOB), "(jpegPhoto=*)"), NONE);
    };
    assert_eq!(bytes_read_by(&mut node, search), 0);
    assert!(bytes_read_by(&mut node, |node| drop(node.shown(&ADMIN, ANN, "jpegPhoto"))) > 2_000_000);
}

/// Earlier versions read the photo for each item, and apply must refuse what they refuse.
#[test]
fn an_assertion_is_still_charged_for_the_size_of_a_photo() {
    let mut node = at_level(PHOTOS_LEVEL - 1);
    set_photo(&mut node, "a", 2_000_000);
    let refusals = [25, 26].map(|items| {
        let filter = Filter::And(vec![Filter::Present { description: "jpegPhoto".into() }; items]);
        let request = ModifyRequest { dn: ANN.into(), changes: vec![(Replace, "title".into(), bytes(&["x"]))] };
        let command = modify::prepare(&node.view(), &ADMIN, request).unwrap().asserting(Some(&filter));
        node.run(command).err().map(|error| error.kind)
    });
    assert_eq!(refusals, [None, Some(OpErrorKind::AdminLimitExceeded)]);
}

#[test]
fn trimming_the_history_reads_no_photo() {
    let mut node = at_level(PHOTOS_LEVEL);
    // These records exceed the cache.
    for fill in ["a", "b"].repeat(30) {
        set_photo(&mut node, fill, 250_000);
    }
    let trim = |node: &mut Node| {
        node.set("history.mib", "1");
        node.settle();
    };
    assert!(bytes_read_by(&mut node, trim) < 250_000);
    assert!((500_000..=1 << 20).contains(&node.view().history().unwrap().bytes));
}

#[test]
fn a_further_dn_gets_the_same_answer_as_below_the_level() {
    let [below, at] = [PHOTOS_LEVEL - 1, PHOTOS_LEVEL].map(|level| {
        let mut node = at_level(level);
        node.add_group(GROUP, &[ANN]);
        node.modify(GROUP, &[(Add, "pwdPolicySubentry", &[ANN])]).unwrap();
        let members = [BOB, "UID=Ann,dc=example,dc=com", "no DN", "unknown=a"].map(|dn| ("member", dn));
        let added = members.into_iter().chain([("pwdPolicySubentry", BOB)]);
        added.map(|(name, dn)| node.modify(GROUP, &[(Add, name, &[dn])]).err()).collect::<Vec<_>>()
    });
    assert_eq!(below, at);
    assert_eq!(at.iter().map(Option::is_some).collect::<Vec<_>>(), [false, true, true, true, true]);
}

#[test]
fn an_account_cannot_grow_an_entry_without_limit() {
    let mut node = two_people();
    node.raise_to(FEATURE_LEVEL);
    node.set("access.rules", "access to * by self write");
    let (ann, photo) = (node.user(ANN), |number: usize| number.to_string().repeat(15_000_000));
    let mut add = |by: &Identity, number| node.modify_as(by, ANN, &[(Add, "jpegPhoto", &[&photo(number)])]);
    (0..8).for_each(|number| drop(add(&ann, number).unwrap()));
    assert_eq!(kind(add(&ann, 8)), OpErrorKind::AdminLimitExceeded);
    (8..10).for_each(|number| drop(add(&ADMIN, number).unwrap()));
    node.modify_as(&ann, ANN, &[(Delete, "jpegPhoto", &[&photo(0)])]).unwrap();
}

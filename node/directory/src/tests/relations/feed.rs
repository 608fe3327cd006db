//! Strict replicas follow random changes at random lags, and must end up with the search result.

use super::*;
use crate::search::emit::SearchItem;
use crate::search::feed::Update;
use crate::search::newcomers::Newcomers;
use crate::search::request::{Check, Flow};
use crate::tests::search::decode;

const STEPS: usize = 300;
const LEFT: &str = "o=left,dc=example,dc=com";
const RIGHT: &str = "o=right,dc=example,dc=com";
const DYNAMIC: &str = "cn=dynamic,dc=example,dc=com";
/// Each of these restricts Ann. Bob may read everything.
const RULES: [&str; 8] = [
    r#"dn.subtree="o=right,dc=example,dc=com" by * none"#,
    r#"dn.subtree="o=right,dc=example,dc=com" attrs=street by * none"#,
    "filter=(description=d1) by * none",
    "filter=(userPassword=*) by * none",
    "filter=(memberOf=cn=group,dc=example,dc=com) by * none",
    r#"dn.regex=".,ou=n1," by * none"#,
    "filter=(memberOf=cn=group,dc=example,dc=com) attrs=street by * none",
    r#"filter=(ou=*) by set="this/description & [d1]" none by * read"#,
];
/// These read other entries, as they are now. A client that lags can thus see former values that
/// it could not read at their time. So persistent searches do not lag here, and replicas probe
/// first.
const LOOKUP_RULES: [&str; 8] = [
    r#"filter=(ou=*) by set="this/seeAlso* & user" none by * read"#,
    r#"dn.regex="^ou=.*" by set.expand="[cn=group,dc=example,dc=com]/member & [$0]" none by * read"#,
    r#"filter=(ou=*) by set="this/description & user/description" read"#,
    r#"filter=(ou=*) by set="this/seeAlso/description & [d1]" none by * read"#,
    r#"filter=(ou=*) by set="[cn=group,dc=example,dc=com]/member & this" none by * read"#,
    r#"filter=(ou=*) by set="[cn=group,dc=example,dc=com]/member & this" read"#,
    r#"dn.children="o=right,dc=example,dc=com" by group="cn=group,dc=example,dc=com" read"#,
    r#"dn.regex="(ou=[^,]+,o=[^,]+,dc=example,dc=com)$" by group/organizationalUnit/seeAlso.expand="$1" none by * read"#,
];

type Attributes = BTreeSet<(String, String)>;
type Content = BTreeMap<u64, (String, Attributes)>;
/// Every DN and value that Ann could read at some time, by entry.
type Readable = BTreeSet<(u64, String)>;

fn pairs(attributes: &[u8]) -> Attributes {
    let each = |(name, values): (String, Vec<String>)| values.into_iter().map(move |value| (name.clone(), value));
    decode(attributes).into_iter().flat_map(each).collect()
}

fn result(view: &ReadView, ask: &Ask<'_>) -> Content {
    let mut content = Content::new();
    let searched = ask.with_request(|request| {
        view.search(request, &ask.identity, &mut || Check::Continue, &mut |item| {
            if let SearchItem::Entry { id, dn, attributes, .. } = item {
                content.insert(id, (dn.to_owned(), pairs(attributes)));
            }
            Flow::Continue
        })
    });
    assert!(searched.err().is_none_or(|error| error.kind == OpErrorKind::NoSuchObject));
    content
}

struct Replica<'a> {
    ask: Ask<'a>,
    content: Content,
    position: Position,
    newcomers: Newcomers,
    /// An entry that first came as a modification. Only a later change of a group or of the
    /// client's rights excuses that, and it causes a refresh.
    unannounced: Option<String>,
    refreshes: usize,
    updates: usize,
}

impl<'a> Replica<'a> {
    fn new(node: &Node, ask: Ask<'a>) -> Replica<'a> {
        let (content, newcomers) = (result(&node.view(), &ask), Newcomers::default());
        Replica { content, ask, position: head(node), newcomers, unannounced: None, refreshes: 0, updates: 0 }
    }

    fn is_restricted(&self) -> bool {
        matches!(&self.ask.identity, Identity::User { dn, .. } if dn == ANN)
    }

    fn copies_everything(&self) -> bool {
        (self.ask.base, self.ask.scope, self.ask.filter) == (TOP, Scope::Subtree, "(objectClass=*)")
            && !self.is_restricted()
    }

    fn put(&mut self, id: u64, dn: &str, attributes: Attributes) {
        assert!(self.content.iter().all(|(other, (own, _))| *other == id || own != dn), "{dn} exists");
        let has_parent = dn == TOP || self.content.values().any(|(own, _)| own == split(dn).1);
        assert!(has_parent || !self.copies_everything(), "{dn} has no parent");
        let (name, value) = split(dn).0.split_once('=').unwrap();
        assert!(attributes.contains(&(name.into(), value.into())), "{dn} lacks its RDN");
        if let Some((old, _)) = self.content.remove(&id) {
            for (own, _) in self.content.values_mut() {
                *own = moved(own, &old, dn).unwrap_or_else(|| own.clone());
            }
        }
        self.content.insert(id, (dn.to_owned(), attributes));
    }

    fn take(&mut self, record: &ChangeRecord, update: &Update<'_>, readable: &Readable) {
        let (dn, attributes) = match *update {
            Update::None => return,
            Update::Present { attributes, .. } | Update::Deleted { attributes } => (&*record.dn, pairs(attributes)),
            Update::Left { dn } => (dn, Attributes::new()),
            Update::Large(_) => panic!("the request has no limit"),
            Update::Postponed => panic!("the update is settled"),
        };
        self.updates += 1;
        let former = record.old_dn.as_deref().filter(|_| matches!(update, Update::Present { is_new: false, .. }));
        let streets = attributes.iter().filter(|(name, _)| name == "street").map(|(_, value)| value.as_str());
        for sent in streets.chain([dn]).chain(former).filter(|sent| self.is_restricted() && !sent.is_empty()) {
            assert!(readable.contains(&(record.entry_id, sent.to_owned())), "{:?} reveals {sent}", record.kind());
        }
        if !self.ask.for_replica {
            return;
        }
        if let Update::Present { is_new, .. } = update {
            if !is_new && !self.content.contains_key(&record.entry_id) {
                self.unannounced = Some(dn.to_owned());
            }
            self.put(record.entry_id, dn, attributes);
        } else if let Some((dn, _)) = self.content.remove(&record.entry_id).filter(|_| self.copies_everything()) {
            assert!(self.content.values().all(|(own, _)| split(own).1 != dn), "{dn} has children");
        }
    }

    fn refresh(&mut self, node: &Node) {
        *self =
            Replica { refreshes: self.refreshes + 1, updates: self.updates, ..Replica::new(node, self.ask.clone()) };
    }

    /// Reads the whole result again if a change ahead requires it, as a node does for a cookie.
    fn probe(&mut self, node: &Node) {
        let (view, mut position, ask) = (node.view(), self.position, &self.ask);
        let needs_refresh = ask.with_request(|request| {
            view.with_feed(request, &ask.identity, |feed| {
                while let Some(change) = view.next_parsed_change(position)? {
                    if feed.needs_refresh(&change)? {
                        return Ok(true);
                    }
                    position = change.at;
                }
                Ok(false)
            })
        });
        if needs_refresh.unwrap() {
            self.refresh(node);
        }
    }

    /// Reads up to `limit` records, and compares the copy if no more are left.
    fn follow(&mut self, node: &Node, limit: usize, readable: &Readable) {
        let (view, ask) = (node.view(), self.ask.clone());
        let followed = ask.with_request(|request| {
            view.with_feed(request, &ask.identity, |feed| {
                for (at, record) in changes(&view, self.position).into_iter().take(limit) {
                    let change = view.next_parsed_change(self.position)?.unwrap();
                    assert_eq!((change.at, &change.record), (at, &record));
                    if ask.for_replica && feed.needs_refresh(&change)? {
                        self.refresh(node);
                        break;
                    }
                    let mut update = feed.update(&change)?;
                    if ask.for_replica {
                        update = self.newcomers.settle(record.entry_id, update);
                    }
                    self.take(&record, &update, readable);
                    self.position = at;
                }
                Ok(())
            })
        });
        followed.unwrap();
        if ask.for_replica && self.position == head(node) {
            self.newcomers = Newcomers::default();
            let expected = result(&view, &ask);
            let Ask { base, scope, filter, identity, .. } = &ask;
            assert_eq!(self.unannounced, None, "{base} {scope:?} {filter} {identity:?}");
            for id in expected.keys().chain(self.content.keys()) {
                assert_eq!(self.content.get(id), expected.get(id), "{base} {scope:?} {filter} {identity:?}");
            }
        }
    }
}

/// Makes one random change, which the directory may refuse. Each value of `street` occurs once.
fn change(node: &mut Node, random: &mut Random) -> Result<Done, OpError> {
    let units = result(&node.view(), &Ask { filter: "(ou=*)", ..Ask::default() });
    let units: Vec<&str> = units.values().map(|(dn, _)| dn.as_str()).collect();
    let nested = random.pick(&units).filter(|_| random.one_in(3));
    let parent = nested.copied().or(random.pick([LEFT, RIGHT])).unwrap();
    let (rdn, street) = (format!("ou=n{}", random.below(5)), format!("s{}", node.log.len()));
    let description = format!("d{}", random.below(3));
    let (dn, other) = (*random.pick(&units).unwrap_or(&""), *random.pick(&units).unwrap_or(&""));
    match random.below(if units.is_empty() { 1 } else { 22 }) {
        0..=3 if units.len() < 10 => node.add(
            &format!("{rdn},{parent}"),
            &[("objectClass", &["organizationalUnit"]), ("description", &[&description]), ("street", &[&street])],
        ),
        0..=5 => node.delete(dn),
        6..=9 => node.rename(dn, &rdn, !random.one_in(4), random.one_in(2).then_some(parent)),
        10..=12 => node.modify(dn, &[(Replace, "description", &[&description]), (Replace, "street", &[&street])]),
        13 => node.modify(dn, &[(Replace, "seeAlso", &[if random.one_in(2) { other } else { ANN }])]),
        14 | 15 => node.modify(dn, &[(Replace, "userPassword", &["{SSHA}x"][..random.below(2)])]),
        16 => node.modify(GROUP, &[(Replace, "member", &[dn, DYNAMIC, ANN][..2 + random.below(2)])]),
        17 => node.modify(ANN, &[(Replace, "description", &[&description])]),
        18 if random.one_in(2) => delete::prepare(&node.view(), &ADMIN, DeleteRequest { dn: dn.into(), subtree: true })
            .and_then(|command| node.run(command)),
        _ => node.modify(dn, &[(Replace, "street", &[&street])]),
    }
}

fn directory(rule: &str) -> Node {
    let mut node = two_people();
    if rule.contains("by set") {
        node.raise_to(4);
    }
    for dn in [LEFT, RIGHT] {
        node.add(dn, &[("objectClass", &["organization"])]).unwrap();
    }
    node.add(DYNAMIC, &[("objectClass", &["groupOfURLs"]), ("memberURL", &["ldap:///??sub?(description=d2)"])])
        .unwrap();
    node.add_group(GROUP, &[DYNAMIC]);
    node.set(
        "access.rules",
        &format!("access to * by dn.exact=\"{BOB}\" read by * break\naccess to {rule}\naccess to * by * read"),
    );
    node
}

/// Returns the number of replicas that have got both updates and a refresh.
fn run(rule: &str, random: &mut Random) -> usize {
    let (mut node, mut readable) = (directory(rule), Readable::new());
    let unit = format!("ou=n0,{LEFT}");
    let chains = [
        format!("(memberOf{IN_CHAIN}={GROUP})"),
        format!("(!(memberOf={DYNAMIC}))"),
        format!("(member{IN_CHAIN}={unit})"),
    ];
    let filters =
        ["(description=d0)", "(!(description=d0))", "(|(ou=n1)(ou=n2))", "(userPassword=*)", "(!(userPassword=*))"];
    let all = Ask { for_replica: true, attributes: &["*", "+"], ..Ask::default() };
    let mut asks = vec![all.clone(), Ask { attributes: &["*", "memberOf"], ..all.clone() }, Ask::default()];
    asks.extend(filters.into_iter().chain(strs(&chains)).map(|filter| Ask { filter, ..all.clone() }));
    for scope in [Scope::Base, Scope::OneLevel, Scope::Subtree, Scope::Subordinates] {
        // Ann could not search below a base that is hidden from her.
        asks.push(Ask { base: if scope == Scope::Base { &unit } else { LEFT }, scope, ..all.clone() });
    }
    asks.push(Ask { base: LEFT, filter: random.pick(filters).unwrap(), ..all.clone() });
    asks.extend(asks.clone().into_iter().map(|ask| Ask { identity: node.user(ANN), ..ask }));
    asks.extend([Ask { base: &unit, ..all.clone() }, Ask { identity: node.user(BOB), ..all }]);
    let mut replicas: Vec<_> = asks.into_iter().map(|ask| Replica::new(&node, ask)).collect();
    let has_lookups = LOOKUP_RULES.contains(&rule);
    for step in 1..=STEPS {
        let _ = change(&mut node, random);
        for (id, (dn, attributes)) in result(&node.view(), &Ask { identity: node.user(ANN), ..Ask::default() }) {
            readable.extend(attributes.into_iter().map(|(_, value)| value).chain([dn]).map(|text| (id, text)));
        }
        for replica in &mut replicas {
            let is_due = step == STEPS || has_lookups && !replica.ask.for_replica;
            if is_due || random.one_in(7) {
                if has_lookups && replica.ask.for_replica {
                    replica.probe(&node);
                }
                replica.follow(&node, if is_due { usize::MAX } else { random.below(24) }, &readable);
            }
        }
    }
    assert_eq!(replicas[0].refreshes, 0, "a whole copy needs no second transfer");
    assert_eq!(replicas.last().unwrap().refreshes, 0, "Bob never reaches the rule");
    replicas.iter().filter(|own| own.updates > 0 && own.refreshes > 0).count()
}

#[test]
fn replicas_equal_the_search_result_and_learn_nothing_hidden() {
    for mut random in seeds() {
        let rules = RULES.into_iter().chain(LOOKUP_RULES).inspect(|rule| println!("{rule}"));
        let exercised: usize = rules.map(|rule| run(rule, &mut random)).sum();
        assert!(exercised > 10 * (RULES.len() + LOOKUP_RULES.len()), "{exercised}");
    }
}

#[test]
fn new_access_rules_refresh_only_restricted_replicas() {
    let mut node = directory(RULES[0]);
    let replicas = [ADMIN, node.user(ANN)]
        .map(|identity| Replica::new(&node, Ask { identity, for_replica: true, ..Ask::default() }));
    node.set("access.rules", "access to * by * read");
    for (refreshes, mut replica) in replicas.into_iter().enumerate() {
        replica.follow(&node, usize::MAX, &Readable::new());
        assert_eq!(replica.refreshes, refreshes);
    }
}

#[test]
fn a_replica_reads_everything_again_only_if_its_rights_may_have_changed() {
    let refreshes = |rule: &str, change: &dyn Fn(&mut Node) -> Result<Done, OpError>| {
        let mut node = directory(rule);
        let mut replica = Replica::new(&node, Ask { identity: node.user(ANN), for_replica: true, ..Ask::default() });
        change(&mut node).unwrap();
        replica.probe(&node);
        replica.refreshes > 0
    };
    let joins = |member| move |node: &mut Node| node.modify(GROUP, &[(Add, "member", &[member])]);
    let [readers, writers] =
        ["none", "read"].map(|rest| format!("attrs=cn by group=\"{GROUP}\" write by users {rest}"));
    assert!(refreshes(&readers, &joins(ANN)));
    assert!(!refreshes(&readers, &joins(BOB)));
    assert!(!refreshes(&writers, &joins(ANN)));
    assert!(!refreshes(&readers, &|node| node
        .add(&format!("cn=other,{TOP}"), &[("objectClass", &["groupOfNames"]), ("member", &[ANN])])));
    let nested = format!("* by set=\"[{GROUP}]/member* & user\" write by * break");
    assert_eq!([ANN, GROUP, BOB].map(|member| refreshes(&nested, &joins(member))), [true, true, false]);
    assert!(refreshes(&writers, &|node| node.rename(ANN, "uid=eve", true, None)));
    assert!(!refreshes(&writers, &|node| node.rename(BOB, "uid=eve", true, None)));
}

#[test]
fn a_replica_follows_a_dynamic_group_that_only_the_access_rules_know() {
    let url: &[&str] = &["ldap:///??sub?(uid=ann)"];
    type Change<'a> = &'a dyn Fn(&mut Node) -> Result<Done, OpError>;
    let changes: [Change<'_>; _] = [
        &|node| node.modify(DYNAMIC, &[(Add, "description", &["x"])]),
        &|node| node.modify(DYNAMIC, &[(Replace, "memberURL", url)]),
        &|node| node.rename(DYNAMIC, "cn=other", true, None),
        &|node| node.delete(DYNAMIC),
    ];
    let refreshes = changes.map(|change| {
        let mut node = directory(&format!("attrs=sn by group/groupOfURLs/memberURL=\"{DYNAMIC}\" read"));
        node.set("groups.member_of", "groupOfNames:member");
        node.modify(GROUP, &[(Replace, "member", &[BOB])]).unwrap();
        let mut replica = Replica::new(&node, Ask { identity: node.user(ANN), for_replica: true, ..Ask::default() });
        change(&mut node).unwrap();
        replica.probe(&node);
        replica.refreshes > 0
    });
    assert_eq!(refreshes, [false, true, true, true]);
}

#[test]
fn a_deletion_is_reported_with_what_every_outcome_of_the_rules_shows() {
    let member = format!("filter=(memberOf={GROUP})");
    for (rule, expected) in [
        (format!("{member} attrs=sn by * none"), "without sn"),
        (format!("{member} by * none"), "by UUID"),
        (format!("dn=\"{BOB}\" by * none\naccess to {member} by * none"), "not at all"),
        (format!("* by set=\"[{GROUP}]/member & this\" write by users read"), "whole"),
        ("* by set=\"this/manager/secretary & user\" none by users read".to_owned(), "whole"),
    ] {
        let mut node = directory(&rule);
        let (before, ann) = (head(&node), node.user(ANN));
        node.delete(BOB).unwrap();
        let view = node.view();
        let deletion = view.next_parsed_change(before).unwrap().unwrap();
        let reported = Ask::default().with_request(|request| {
            view.with_feed(request, &ann, |feed| {
                Ok(match feed.update(&deletion)? {
                    Update::Deleted { attributes } if pairs(attributes).iter().any(|own| own.0 == "sn") => "whole",
                    Update::Deleted { .. } => "without sn",
                    Update::Left { dn: "" } => "by UUID",
                    Update::None => "not at all",
                    other => panic!("{other:?}"),
                })
            })
        });
        assert_eq!(reported, Ok(expected), "{rule}");
    }
}

#[test]
fn a_rename_is_no_new_entry_merely_because_a_modify_follows() {
    for (description, expected) in [("d0", false), ("d1", true)] {
        let mut node = two_people();
        node.modify(ANN, &[(Replace, "description", &[description])]).unwrap();
        let start = head(&node);
        node.rename(ANN, "uid=eve", true, None).unwrap();
        node.modify(&ANN.replace("ann", "eve"), &[(Replace, "description", &["d0"]), (Add, "l", &["x"])]).unwrap();
        let (view, ask) = (node.view(), Ask { for_replica: true, filter: "(description=d0)", ..Ask::default() });
        let rename = view.next_parsed_change(start).unwrap().unwrap();
        let is_expected = ask.with_request(|request| {
            view.with_feed(request, &ADMIN, |feed| {
                Ok(matches!(feed.update(&rename)?, Update::Present { is_new, .. } if is_new == expected))
            })
        });
        assert!(is_expected.unwrap(), "{description}");
    }
}

#[test]
fn a_name_that_is_too_long_does_not_stop_a_replica() {
    let mut node = Node::raised();
    let (unit, long) = (format!("ou=a,{TOP}"), format!("ou={}", "x".repeat(33_000)));
    node.add_ou(&unit).unwrap();
    node.add_ou(&format!("{long},{unit}")).unwrap();
    node.add_group(GROUP, &[&unit, &format!("{long},{unit}")]);
    let mut replica = Replica::new(&node, Ask { for_replica: true, ..Ask::default() });
    node.rename(&unit, &long, true, None).unwrap();
    let dn = format!("{long},{TOP}");
    assert!(node.values(GROUP, "member") == [dn.clone()]);
    node.run(delete::prepare(&node.view(), &ADMIN, DeleteRequest { dn, subtree: true }).unwrap()).unwrap();
    replica.follow(&node, usize::MAX, &Readable::new());
    assert_eq!(replica.refreshes, 1);
}

#[test]
fn a_persistent_search_on_member_of_reports_the_deletion_of_a_member() {
    let mut node = two_people();
    node.add_group(GROUP, &[ANN]);
    let before = head(&node);
    node.delete(ANN).unwrap();
    let view = node.view();
    let deletion = view.next_parsed_change(before).unwrap().unwrap();
    for (class, is_reported) in [("person", true), ("device", false)] {
        let filter = format!("(&(objectClass={class})(memberOf={GROUP}))");
        let reported = Ask { filter: &filter, ..Ask::default() }.with_request(|request| {
            view.with_feed(request, &ADMIN, |feed| Ok(matches!(feed.update(&deletion)?, Update::Deleted { .. })))
        });
        assert_eq!(reported, Ok(is_reported), "{filter}");
    }
}

#[test]
fn followers_share_a_change_only_with_the_versions_that_have_it() {
    let mut node = two_people();
    let (earlier, before) = (node.view(), head(&node));
    let [first, second] = [ANN, BOB].map(|dn| {
        node.delete(dn).unwrap();
        node.view().next_parsed_change(before).unwrap().unwrap()
    });
    assert!(std::ptr::eq(&*first, &*second));
    assert!(earlier.next_parsed_change(before).unwrap().is_none());
}

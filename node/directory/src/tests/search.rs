//! Tests searches, compares and bind lookups from a client's point of view.

use super::*;
use crate::change::op::add_block;
use crate::change::op::index_change;
use crate::command::ChangeKind::{Add, Delete};
use crate::search::emit::SearchItem;
use crate::search::request::{Check, Deref, Flow, PlanMemo, SearchOutcome, SearchRequest};
use crate::tree::scope::Scope;
use bindery_model::filter::Filter;

/// A search result: the DN, and the attributes in the order in which they were sent.
pub type Found = (String, Vec<(String, Vec<String>)>);

fn element(input: &[u8]) -> (u8, &[u8], &[u8]) {
    let (tag, first) = (input[0], usize::from(input[1]));
    let (len, start) = if first < 0x80 {
        (first, 2)
    } else {
        let digits = first & 0x7f;
        (input[2..2 + digits].iter().fold(0, |len, digit| len << 8 | usize::from(*digit)), 2 + digits)
    };
    (tag, &input[start..start + len], &input[start + len..])
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub fn decode(mut input: &[u8]) -> Vec<(String, Vec<String>)> {
    let mut out = Vec::new();
    while !input.is_empty() {
        let (tag, attribute, rest) = element(input);
        assert_eq!(tag, 0x30);
        let (tag, name, set) = element(attribute);
        assert_eq!(tag, 0x04);
        let (tag, mut values, end) = element(set);
        assert!(tag == 0x31 && end.is_empty());
        let mut list = Vec::new();
        while !values.is_empty() {
            let (tag, value, rest) = element(values);
            assert_eq!(tag, 0x04);
            list.push(text(value));
            values = rest;
        }
        out.push((text(name), list));
        input = rest;
    }
    out
}

#[derive(Clone)]
pub struct Ask<'a> {
    pub base: &'a str,
    pub scope: Scope,
    pub filter: &'a str,
    pub attributes: &'a [&'a str],
    pub identity: Identity,
    pub types_only: bool,
    pub manage_dsa_it: bool,
    pub aliases: Deref,
    pub subentries: Option<bool>,
    pub size_limit: Option<u64>,
    pub page_size: Option<u32>,
    pub resume_after: Option<u64>,
    pub for_replica: bool,
    pub memo: Option<&'a PlanMemo>,
    pub matched_values: Option<&'a str>,
}

impl Default for Ask<'_> {
    fn default() -> Self {
        Ask {
            base: "dc=example,dc=com",
            scope: Scope::Subtree,
            filter: "(objectClass=*)",
            attributes: &[],
            identity: ADMIN,
            types_only: false,
            manage_dsa_it: false,
            aliases: Deref::default(),
            subentries: None,
            size_limit: None,
            page_size: None,
            resume_after: None,
            for_replica: false,
            memo: None,
            matched_values: None,
        }
    }
}

impl Ask<'_> {
    pub fn with_request<T>(&self, then: impl FnOnce(&SearchRequest<'_>) -> T) -> T {
        let filter = Filter::parse(self.filter).unwrap();
        let attributes: Vec<&[u8]> = self.attributes.iter().map(|name| name.as_bytes()).collect();
        let matched = self.matched_values.map(|text| Filter::parse(text).unwrap());
        // The node gives every search a memo.
        let fresh = PlanMemo::default();
        let request = SearchRequest {
            for_replica: self.for_replica,
            memo: self.memo.or(Some(&fresh)),
            extras: crate::Extras { matched_values: matched.as_ref(), ..Default::default() },
            base: self.base,
            scope: self.scope,
            filter: &filter,
            selection: &attributes,
            types_only: self.types_only,
            manage_dsa_it: self.manage_dsa_it,
            aliases: self.aliases,
            subentries: self.subentries,
            size_limit: self.size_limit,
            resume_after: self.resume_after,
            page_size: self.page_size,
            large_bytes: u64::MAX,
        };
        then(&request)
    }

    pub fn run(&self, view: &ReadView) -> Result<(Vec<Found>, SearchOutcome), OpError> {
        let mut found = Vec::new();
        let searched = self.with_request(|request| {
            view.search(request, &self.identity, &mut || Check::Continue, &mut |item| {
                found.push(read_item(item));
                Flow::Continue
            })
        })?;
        Ok((found, searched.outcome))
    }

    pub fn names(&self, node: &Node) -> Vec<String> {
        let (found, outcome) = self.run(&node.view()).unwrap();
        assert_eq!(outcome, SearchOutcome::Done);
        found.into_iter().map(|(dn, _)| dn.split(',').next().unwrap_or_default().to_owned()).collect()
    }
}

fn read_item(item: SearchItem<'_>) -> Found {
    match item {
        SearchItem::Entry { dn, attributes, .. } => {
            let whole: Vec<u8> = attributes.to_vec();
            assert_eq!(whole.len(), attributes.len());
            (dn.to_owned(), decode(&whole))
        }
        SearchItem::Reference { dn, uris, .. } => {
            (format!("-> {dn}"), vec![("ref".to_owned(), uris.iter().map(|uri| text(uri)).collect())])
        }
    }
}

fn names(node: &Node, filter: &str) -> Vec<String> {
    Ask { filter, ..Ask::default() }.names(node)
}

fn user(node: &Node, dn: &str) -> Identity {
    Identity::User { dn: dn.to_owned(), id: node.id(dn).unwrap() }
}

fn described(found: &Found) -> Vec<&str> {
    found.1.iter().map(|(name, _)| name.as_str()).collect()
}

const PERSON: (&str, &[&str]) = ("objectClass", &["inetOrgPerson"]);

fn people() -> Node {
    let mut node = Node::new();
    node.add_ou("ou=People,dc=example,dc=com").unwrap();
    node.add(
        "uid=u1,ou=People,dc=example,dc=com",
        &[
            PERSON,
            ("cn", &["User One"]),
            ("sn", &["One"]),
            ("userPassword", &["{SSHA}x"]),
            ("mail", &["u1@example.com"]),
        ],
    )
    .unwrap();
    node.add(
        "uid=u2,ou=People,dc=example,dc=com",
        &[PERSON, ("cn", &["User Two"]), ("sn", &["Two"]), ("userPassword", &["{SSHA}y"])],
    )
    .unwrap();
    node
}

#[test]
fn t01_escapes_are_data() {
    let mut node = Node::new();
    for cn in ["test * me", "test x me", "a\\\\b", "(x)", "a.c", "abc"] {
        node.add(&format!("cn={cn},dc=example,dc=com"), &[("objectClass", &["person"]), ("sn", &["x"])]).unwrap();
    }
    assert_eq!(names(&node, "(cn=*\\2a*)"), ["cn=test * me"]);
    assert_eq!(names(&node, "(cn=a\\5cb)").len(), 1);
    assert_eq!(names(&node, "(cn=\\28x\\29)"), ["cn=(x)"]);
    assert_eq!(names(&node, "(cn=a.*)"), ["cn=a.c"]);
}

#[test]
fn t04_indexed_and_intersects() {
    let mut node = Node::new();
    for (cn, mail, description) in [("1", "x@y", "d"), ("2", "z@y", "y"), ("3", "x@y", "d")] {
        node.add(
            &format!("cn={cn},dc=example,dc=com"),
            &[PERSON, ("sn", &["s"]), ("mail", &[mail]), ("description", &[description])],
        )
        .unwrap();
    }
    assert!(names(&node, "(&(mail=x@y)(description=y))").is_empty());
    assert_eq!(names(&node, "(&(mail=x@y)(description=d))"), ["cn=1", "cn=3"]);
}

#[test]
fn t06_unknown_attributes_are_undefined() {
    let node = people();
    assert!(names(&node, "(nosuch=1)").is_empty());
    assert!(names(&node, "(!(nosuch=1))").is_empty());
    assert_eq!(names(&node, "(|(nosuch=1)(uid=u1))"), ["uid=u1"]);
    assert!(names(&node, "(&(uid=u1)(!(nosuch=1)))").is_empty());
}

#[test]
fn t07_substrings_without_a_rule_are_undefined() {
    let node = people();
    assert!(names(&node, "(entryUUID=abc*)").is_empty());
    assert!(names(&node, "(uidNumber=1*)").is_empty());
    assert_eq!(names(&node, "(|(uidNumber=1*)(uid=u1))"), ["uid=u1"]);
    assert!(names(&node, "(&(uidNumber=1*)(uid=u1))").is_empty());
}

#[test]
fn t09_one_level_stays_one_level() {
    let mut node = Node::new();
    node.add_ou("ou=top,dc=example,dc=com").unwrap();
    for (at, sn) in ["x", "y", "z"].into_iter().enumerate() {
        let dn = format!("cn=c{at},ou=top,dc=example,dc=com");
        node.add(&dn, &[("objectClass", &["person"]), ("sn", &[sn])]).unwrap();
    }
    let deep: Vec<_> = (0..1000)
        .map(|at| {
            block_entry(
                &format!("cn=d{at},cn=c1,ou=top,dc=example,dc=com"),
                &[("objectClass", &["person"]), ("sn", &["x"]), ("description", &["deep"])],
            )
        })
        .collect();
    node.run(add_block::prepare(&ADMIN, deep, ExistingMode::Error).unwrap()).unwrap();
    let one = Ask { base: "ou=top,dc=example,dc=com", scope: Scope::OneLevel, filter: "(sn=x)", ..Ask::default() };
    assert_eq!(one.names(&node), ["cn=c0"]);
    let indexed = Ask { filter: "(cn=d7)", ..one };
    assert!(indexed.names(&node).is_empty());
    let below = Ask { base: "cn=c1,ou=top,dc=example,dc=com", filter: "(cn=d7)", ..Ask::default() };
    assert_eq!(below.names(&node), ["cn=d7"]);
    let beside = Ask { base: "cn=c2,ou=top,dc=example,dc=com", filter: "(cn=d7)", ..Ask::default() };
    assert!(beside.names(&node).is_empty());
    let subordinates = Ask { base: "ou=top,dc=example,dc=com", scope: Scope::Subordinates, ..Ask::default() };
    assert_eq!(subordinates.names(&node).len(), 1003);
    let subtree = Ask { base: "ou=top,dc=example,dc=com", ..Ask::default() };
    assert_eq!(subtree.names(&node).len(), 1004);
}

#[test]
fn t10_superclasses_are_implied() {
    let node = people();
    for filter in
        ["(objectClass=person)", "(objectClass=PERSON)", "(objectClass=2.5.6.6)", "(objectClass=inetOrgPerson)"]
    {
        assert_eq!(names(&node, filter), ["uid=u1", "uid=u2"], "{filter}");
    }
    assert_eq!(names(&node, "(objectClass=top)").len(), 4);
    assert!(names(&node, "(objectClass=nosuch)").is_empty());
}

#[test]
fn t11_options_and_subtypes() {
    let mut node = Node::new();
    node.add(
        "cn=a,dc=example,dc=com",
        &[PERSON, ("cn", &["a"]), ("cn;lang-en", &["b"]), ("cn;lang-fr", &["c"]), ("sn", &["s"])],
    )
    .unwrap();
    for (filter, hits) in
        [("(cn=b)", 1), ("(cn;lang-en=a)", 0), ("(CN;LANG-EN=b)", 1), ("(cn;lang-en;lang-en=b)", 1), ("(name=c)", 1)]
    {
        assert_eq!(names(&node, filter).len(), hits, "{filter}");
    }
    let ask = |attributes: &[&str]| {
        let (found, _) = Ask { filter: "(cn=a)", attributes, ..Ask::default() }.run(&node.view()).unwrap();
        let mut names: Vec<String> = described(&found[0]).into_iter().map(str::to_owned).collect();
        names.sort();
        names
    };
    assert_eq!(ask(&["cn"]), ["cn", "cn;lang-en", "cn;lang-fr"]);
    assert_eq!(ask(&["cn;lang-fr"]), ["cn;lang-fr"]);
    assert_eq!(ask(&["name"]), ["cn", "cn;lang-en", "cn;lang-fr", "sn"]);
}

#[test]
fn t28_virtual_attributes_are_filterable_and_selectable() {
    let mut node = people();
    assert_eq!(names(&node, "(hasSubordinates=TRUE)"), ["dc=example", "ou=People"]);
    assert_eq!(names(&node, "(numSubordinates=2)"), ["ou=People"]);
    assert_eq!(names(&node, "(entryDN=UID=u2 , ou=people,dc=EXAMPLE,dc=com)"), ["uid=u2"]);
    assert!(names(&node, "(entryDN=uid=none,dc=example,dc=com)").is_empty());
    let several = ["u2", "none", "u1", "u2"].map(|uid| format!("(entryDN=uid={uid},ou=people,dc=example,dc=com)"));
    assert_eq!(names(&node, &format!("(|{})", several.concat())), ["uid=u1", "uid=u2"]);
    assert_eq!(names(&node, "(&(entryDN=uid=u2,ou=People,dc=example,dc=com)(sn=One))").len(), 0);
    assert_eq!(names(&node, "(!(hasSubordinates=TRUE))"), ["uid=u1", "uid=u2"]);
    assert_eq!(names(&node, "(subschemaSubentry=cn=Subschema)").len(), 4);
    node.delete("uid=u1,ou=People,dc=example,dc=com").unwrap();
    node.delete("uid=u2,ou=People,dc=example,dc=com").unwrap();
    let ask = Ask {
        base: "ou=People,dc=example,dc=com",
        scope: Scope::Base,
        attributes: &["hasSubordinates", "numSubordinates"],
        ..Ask::default()
    };
    let (found, _) = ask.run(&node.view()).unwrap();
    let wanted = [("hasSubordinates", "FALSE"), ("numSubordinates", "0")]
        .map(|(name, value)| (name.to_owned(), vec![value.to_owned()]));
    assert_eq!(found[0].1, wanted);
}

#[test]
fn t29_attribute_selectors() {
    let node = people();
    let ask = |attributes: &[&str], types_only: bool| {
        let ask = Ask { filter: "(uid=u1)", attributes, types_only, ..Ask::default() };
        let (found, _) = ask.run(&node.view()).unwrap();
        assert_eq!(found.len(), 1);
        found.into_iter().next().unwrap()
    };
    let plain =
        |attributes: &[&str]| described(&ask(attributes, false)).into_iter().map(str::to_owned).collect::<Vec<_>>();
    let user = plain(&[]);
    assert_eq!(user[0], "objectClass");
    assert!(user.iter().any(|name| name == "userPassword") && !user.iter().any(|name| name == "entryUUID"));
    assert_eq!(plain(&["*"]), user);
    assert!(plain(&["1.1"]).is_empty());
    assert_eq!(plain(&["1.1", "cn"]), ["cn"]);
    let operational = plain(&["+"]);
    for name in ["entryUUID", "createTimestamp", "entryDN", "hasSubordinates", "subschemaSubentry"] {
        assert!(operational.iter().any(|own| own == name), "{name}");
    }
    assert!(operational.iter().all(|name| !user.contains(name)));
    assert_eq!(plain(&["*", "+"]), [user.clone(), operational.clone()].concat());
    assert_eq!(plain(&["+", "*", "cn", "entryDN"]), [user.clone(), operational].concat());
    assert_eq!(plain(&["CN"]), ["cn"]);
    assert_eq!(plain(&["cn", "cn"]), ["cn"]);
    assert!(plain(&["nosuch", "dn"]).is_empty());
    assert_eq!(plain(&["*", "entryUUID"]), [user.clone(), vec!["entryUUID".to_owned()]].concat());
    let entry = ask(&["entryDN"], false);
    assert_eq!(entry.1, [("entryDN".to_owned(), vec![entry.0.clone()])]);
    let types = ask(&["*", "entryDN"], true);
    assert_eq!(described(&types), [user, vec!["entryDN".to_owned()]].concat());
    assert!(types.1.iter().all(|(_, values)| values.is_empty()));
    // RFC 4529: all attributes of a class and of its superclasses.
    let class: Vec<String> = plain(&["@person"]);
    assert_eq!(class, ["objectClass", "cn", "sn", "userPassword"]);
    // RFC 4512 4.3: extensibleObject allows every user attribute.
    assert_eq!(plain(&["@extensibleObject"]), plain(&["*"]));
}

#[test]
fn rfc4511_4_5_1_7_a_negated_filter_with_an_invalid_value_is_undefined() {
    let node = people();
    for (filter, found) in [
        ("(!(cn=))", 0),
        ("(!(mail=\\c3\\a9))", 0),
        ("(!(objectClass=nonsense))", 0),
        ("(!(objectClass=1.2.3.4.5))", 4),
        ("(!(cn=x))", 4),
    ] {
        assert_eq!(names(&node, filter).len(), found, "{filter}");
    }
}

#[test]
fn rfc4512_3_3_compare_matches_implied_superclasses() {
    let node = people();
    let compare = |value: &str| {
        node.view().compare("uid=u1,ou=People,dc=example,dc=com", "objectClass", value.as_bytes(), &ADMIN).unwrap()
    };
    assert_eq!(
        ["inetOrgPerson", "PERSON", "2.5.6.0", "device", "1.2.3.4.5"].map(compare),
        [true, true, true, false, false]
    );
}

#[test]
fn t30_missing_base_and_no_match() {
    let node = people();
    let missing = Ask { base: "cn=x,uid=none,OU=people,dc=example,dc=com", scope: Scope::Base, ..Ask::default() };
    let error = missing.run(&node.view()).unwrap_err();
    assert_eq!(error.kind, OpErrorKind::NoSuchObject);
    assert_eq!(error.matched_dn.as_deref(), Some("ou=People,dc=example,dc=com"));
    let foreign = Ask { base: "dc=other", ..Ask::default() };
    assert_eq!(foreign.run(&node.view()).unwrap_err().matched_dn, None);
    let bad = Ask { base: "no name", ..Ask::default() };
    assert_eq!(bad.run(&node.view()).unwrap_err().kind, OpErrorKind::InvalidDnSyntax);
    let no_match = Ask { base: "ou=People,dc=example,dc=com", scope: Scope::Base, filter: "(cn=x)", ..Ask::default() };
    assert!(no_match.names(&node).is_empty());
}

#[test]
fn t32_pages_and_limits() {
    let mut node = Node::new();
    for at in 0..10 {
        node.add(&format!("cn=p{at},dc=example,dc=com"), &[("objectClass", &["person"]), ("sn", &["s"])]).unwrap();
    }
    for (filter, size, sizes) in
        [("(sn=s)", 3, vec![3, 3, 3, 1]), ("(cn=p*)", 5, vec![5, 5]), ("(sn=s)", 10, vec![10]), ("(sn=no)", 2, vec![0])]
    {
        let mut resume_after = None;
        let mut seen = BTreeSet::new();
        for (at, wanted) in sizes.iter().enumerate() {
            let ask = Ask { filter, page_size: Some(size), resume_after, ..Ask::default() };
            let (found, outcome) = ask.run(&node.view()).unwrap();
            assert_eq!(found.len(), *wanted, "{filter} page {at}");
            seen.extend(found.into_iter().map(|(dn, _)| dn));
            match outcome {
                SearchOutcome::Page { next } => resume_after = Some(next),
                other => assert_eq!((other, at), (SearchOutcome::Done, sizes.len() - 1)),
            }
        }
        assert_eq!(seen.len(), sizes.iter().sum::<usize>());
    }
    let limited = Ask { filter: "(sn=s)", size_limit: Some(4), ..Ask::default() };
    let (found, outcome) = limited.run(&node.view()).unwrap();
    assert_eq!((found.len(), outcome), (4, SearchOutcome::SizeLimit));
    let enough = Ask { size_limit: Some(10), ..limited };
    assert_eq!(enough.run(&node.view()).unwrap().1, SearchOutcome::Done);
}

#[test]
fn the_caller_can_pause_and_stop_a_search() {
    let mut node = Node::new();
    let entries = (0..500)
        .map(|at| block_entry(&format!("cn=p{at},dc=example,dc=com"), &[("objectClass", &["person"]), ("sn", &["s"])]))
        .collect();
    node.run(add_block::prepare(&ADMIN, entries, ExistingMode::Error).unwrap()).unwrap();
    let filter = Filter::parse("(sn=s)").unwrap();
    let view = node.view();
    let mut request = SearchRequest {
        for_replica: false,
        memo: None,
        extras: Default::default(),
        base: "dc=example,dc=com",
        scope: Scope::Subtree,
        filter: &filter,
        selection: &[b"1.1"],
        types_only: false,
        manage_dsa_it: false,
        aliases: Deref::default(),
        subentries: None,
        size_limit: None,
        resume_after: None,
        page_size: None,
        large_bytes: 0,
    };
    let mut seen = Vec::new();
    let mut rounds = 0;
    loop {
        rounds += 1;
        let (mut checks, mut sent) = (0, 0);
        let outcome = view
            .search(
                &request,
                &ADMIN,
                &mut || {
                    checks += 1;
                    if checks > 1 { Check::Pause } else { Check::Continue }
                },
                &mut |item| {
                    seen.push(read_item(item).0);
                    sent += 1;
                    if sent == 90 { Flow::Pause } else { Flow::Continue }
                },
            )
            .unwrap()
            .outcome;
        match outcome {
            SearchOutcome::Paused { next } => request.resume_after = Some(next),
            other => {
                assert_eq!(other, SearchOutcome::Done);
                break;
            }
        }
    }
    assert!(rounds >= 6);
    assert_eq!(seen.len(), 500);
    assert_eq!(seen.iter().collect::<BTreeSet<_>>().len(), 500);
    request.resume_after = None;
    let outcome = view.search(&request, &ADMIN, &mut || Check::TimeUp, &mut |_| Flow::Continue).unwrap();
    assert_eq!(outcome.outcome, SearchOutcome::TimeLimit);
}

#[test]
fn default_access_hides_passwords_and_requires_a_bind() {
    let node = people();
    let dn = "uid=u1,ou=People,dc=example,dc=com";
    let one = user(&node, dn);
    for base in ["dc=example,dc=com", "dc=nowhere"] {
        let error = Ask { base, identity: Identity::Anonymous, ..Ask::default() }.run(&node.view()).unwrap_err();
        assert_eq!(error.kind, OpErrorKind::InsufficientAccess);
        assert!(error.diagnostic.contains("bind first") && error.matched_dn.is_none());
    }
    let ask = |filter: &'static str, attributes: &'static [&'static str]| {
        Ask { filter, attributes, identity: one.clone(), ..Ask::default() }.run(&node.view()).unwrap().0
    };
    for attributes in [&[][..], &["*"], &["*", "+"], &["userPassword", "cn", "sn"]] {
        for (found, admin) in ask("(uid=*)", attributes)
            .iter()
            .zip(Ask { filter: "(uid=*)", attributes, ..Ask::default() }.run(&node.view()).unwrap().0)
        {
            let wanted: Vec<_> = admin.1.into_iter().filter(|(name, _)| name != "userPassword").collect();
            assert!(!wanted.is_empty());
            assert_eq!(found.1, wanted);
        }
    }
    // A filter on an unreadable attribute is Undefined, even when it is negated and even on the
    // user's own entry (`=w`).
    for filter in ["(userPassword=*)", "(!(userPassword=*))", "(!(userPassword={SSHA}x))"] {
        assert!(ask(filter, &[]).is_empty(), "{filter}");
    }
    assert_eq!(names(&node, "(userPassword=*)").len(), 2);
    assert_eq!(names(&node, "(!(userPassword=*))").len(), 2);
}

#[test]
fn rfc4511_4_10_compare() {
    let node = people();
    let dn = "uid=u1,ou=People,dc=example,dc=com";
    let one = user(&node, dn);
    let view = node.view();
    let compare = |name: &str, value: &str, identity: &Identity| view.compare(dn, name, value.as_bytes(), identity);
    assert_eq!(compare("cn", "USER  one", &one), Ok(true));
    assert_eq!(compare("cn", "other", &one), Ok(false));
    assert_eq!(compare("name", "one", &one), Ok(true));
    assert_eq!(compare("objectClass", "inetorgperson", &one), Ok(true));
    assert_eq!(compare("hasSubordinates", "FALSE", &one), Ok(true));
    assert_eq!(compare("entryDN", "UID=U1,ou=people,dc=example,dc=com", &one), Ok(true));
    let kind = |result: Result<bool, OpError>| result.unwrap_err().kind;
    assert_eq!(kind(compare("title", "x", &one)), OpErrorKind::NoSuchAttribute);
    assert_eq!(kind(compare("userPassword", "{SSHA}x", &one)), OpErrorKind::NoSuchAttribute);
    assert_eq!(compare("userPassword", "{SSHA}x", &ADMIN), Ok(true));
    assert_eq!(kind(compare("nosuch", "x", &one)), OpErrorKind::UndefinedAttributeType);
    assert_eq!(kind(compare("uidNumber", "x", &one)), OpErrorKind::InvalidAttributeSyntax);
    assert_eq!(kind(compare("cn", "x", &Identity::Anonymous)), OpErrorKind::InsufficientAccess);
    let missing = view.compare("uid=no,ou=People,dc=example,dc=com", "cn", b"x", &one).unwrap_err();
    assert_eq!(missing.kind, OpErrorKind::NoSuchObject);
    assert_eq!(missing.matched_dn.as_deref(), Some("ou=People,dc=example,dc=com"));
}

#[test]
fn bind_targets() {
    let node = people();
    let view = node.view();
    let admin = view.bind_target("CN=Admin,dc=example,dc=com").unwrap().unwrap();
    assert_eq!((admin.identity, admin.passwords), (Identity::Admin, vec![b"{ARGON2}x".to_vec()]));
    let one = view.bind_target("UID=U1,ou=people,dc=example,dc=com").unwrap().unwrap();
    assert_eq!(one.identity, user(&node, "uid=u1,ou=People,dc=example,dc=com"));
    assert_eq!(one.passwords, [b"{SSHA}x".to_vec()]);
    assert_eq!(view.bind_target("uid=none,ou=People,dc=example,dc=com").unwrap(), None);
    assert!(view.bind_target("ou=People,dc=example,dc=com").unwrap().unwrap().passwords.is_empty());
    assert!(view.bind_target("nonsense").is_err());
}

#[test]
fn rfc4512_5_1_root_dse_and_subschema() {
    let node = people();
    let view = node.view();
    let server = vec![
        ("supportedLDAPVersion".to_owned(), vec![b"3".to_vec()]),
        ("supportedControl".to_owned(), vec![b"1.2.840.113556.1.4.319".to_vec()]),
        ("supportedExtension".to_owned(), vec![]),
    ];
    let read = |filter: &str, attributes: &[&str]| {
        let filter = Filter::parse(filter).unwrap();
        let attributes: Vec<&[u8]> = attributes.iter().map(|name| name.as_bytes()).collect();
        let mut found = Vec::new();
        view.root_dse(&filter, (&attributes, None), false, &server, &Identity::Anonymous, &mut |item| {
            found.push(read_item(item));
        })
        .unwrap();
        found
    };
    let plain = read("(objectClass=*)", &[]);
    assert_eq!(plain[0].0, "");
    assert!(described(&plain[0]).contains(&"namingContexts"));
    let named = read("(objectClass=*)", &["supportedControl", "+"]);
    let names = described(&named[0]);
    assert!(names.contains(&"supportedControl") && names.contains(&"supportedLDAPVersion"));
    assert!(!names.contains(&"supportedExtension"));
    assert!(read("(objectClass=person)", &[]).is_empty());

    let subschema = Ask {
        base: "CN=subschema",
        scope: Scope::Base,
        filter: "(objectClass=subschema)",
        attributes: &["attributeTypes", "objectClasses", "modifyTimestamp"],
        identity: Identity::Anonymous,
        ..Ask::default()
    };
    let (found, _) = subschema.run(&view).unwrap();
    assert_eq!(found[0].0, "cn=Subschema");
    assert_eq!(found[0].1.len(), 3);
    // A subtree search from the root returns every entry, but not the root DSE.
    let all = Ask { base: "", ..Ask::default() };
    assert_eq!(all.names(&node).len(), 4);
    let contexts = Ask { base: "", scope: Scope::OneLevel, ..Ask::default() };
    assert_eq!(contexts.names(&node), ["dc=example"]);
}

#[test]
fn rfc3296_referral_objects() {
    let mut node = people();
    node.add(
        "ou=away,dc=example,dc=com",
        &[
            ("objectClass", &["referral", "extensibleObject"]),
            ("ou", &["away"]),
            ("ref", &["ldap://other/ou=away,dc=example,dc=com"]),
        ],
    )
    .unwrap();
    let found = names(&node, "(uid=u1)");
    assert_eq!(found, ["uid=u1", "-> ou=away"]);
    let managed = Ask { filter: "(ou=away)", manage_dsa_it: true, ..Ask::default() };
    assert_eq!(managed.names(&node), ["ou=away"]);
    // The URI must lead the client to the DN and scope that it asked for.
    let uris =
        |scope| Ask { filter: "(uid=none)", scope, ..Ask::default() }.run(&node.view()).unwrap().0[0].1[0].1.clone();
    assert_eq!(uris(Scope::Subtree), ["ldap://other/ou=away,dc=example,dc=com??sub"]);
    assert_eq!(uris(Scope::OneLevel), ["ldap://other/ou=away,dc=example,dc=com??base"]);
    for below in ["", "cn=below,"] {
        let base = &format!("{below}ou=away,dc=example,dc=com");
        let (_, outcome) = Ask { base, scope: Scope::Base, ..Ask::default() }.run(&node.view()).unwrap();
        assert_eq!(outcome, SearchOutcome::Referral { uris: vec![format!("ldap://other/{base}??base").into_bytes()] });
    }
    let elsewhere = Ask { base: "ou=People,dc=example,dc=com", filter: "(uid=u1)", ..Ask::default() };
    assert_eq!(elsewhere.names(&node), ["uid=u1"]);
    // Writes at or below a referral object are referred too.
    let referral = |dn: &str| node.view().referral(dn, &Identity::Admin).unwrap().map(|uris| uris.len());
    assert_eq!(referral("ou=away,dc=example,dc=com"), Some(1));
    assert_eq!(referral("cn=new,ou=away,dc=example,dc=com"), Some(1));
    assert_eq!(referral("cn=new,dc=example,dc=com"), None);
}

#[test]
fn an_entry_that_only_looks_like_a_referral_must_match_the_filter() {
    let mut node = people();
    let eve = "uid=eve,ou=People,dc=example,dc=com";
    let entry: [(&str, &[&str]); _] = [
        ("objectClass", &["account", "extensibleObject"]),
        ("objectClass;x-a", &["referral"]),
        ("ref", &["ldap://x/"]),
    ];
    // Only loads and older versions store this.
    assert_eq!(kind(node.add(eve, &entry)), OpErrorKind::UndefinedAttributeType);
    node.block(ExistingMode::Error, &[(eve, &entry)]);
    assert_eq!(names(&node, "(uid=u1)"), ["uid=u1"]);
    assert_eq!(names(&node, "(uid=eve)"), ["uid=eve"]);
    assert!(names(&node, "(uid=nobody)").is_empty());
}

#[test]
fn an_index_on_a_computed_attribute_hides_nothing() {
    let mut node = people();
    let add = |node: &Node, attribute: &str| {
        index_change::prepare_add(&node.view(), &ADMIN, attribute, IndexTypes::EQUALITY.or(IndexTypes::PRESENCE))
    };
    for attribute in ["hasSubordinates", "numSubordinates", "entryDN", "subschemaSubentry"] {
        assert_eq!(add(&node, attribute).unwrap_err().kind, OpErrorKind::UnwillingToPerform, "{attribute}");
    }
    // Bypass `prepare` to simulate such indexes created by an older version.
    let filters = ["(hasSubordinates=FALSE)", "(entryDN=*)", "(!(numSubordinates=0))"];
    let before = filters.map(|filter| names(&node, filter));
    assert!(before.iter().all(|found| !found.is_empty()));
    for attribute in ["hasSubordinates", "numSubordinates", "entryDN"] {
        let types = u32::from(IndexTypes::EQUALITY.or(IndexTypes::PRESENCE).bits());
        let change = crate::command::IndexChange { attribute: attribute.into(), types };
        node.run(crate::command::Command::new(&ADMIN, crate::command::Operation::IndexAdd(change))).unwrap();
    }
    super::index::build_all(&mut node);
    assert_eq!(filters.map(|filter| names(&node, filter)), before);
}

#[test]
fn a_filter_that_would_take_minutes_is_refused() {
    let mut node = people();
    let members: Vec<String> = (0..2_000).map(|at| format!("cn=m{at},dc=example,dc=com")).collect();
    let group = [("objectClass", &["groupOfNames"][..]), ("member", &strs(&members)), ("description", &strs(&members))];
    node.add("cn=all,dc=example,dc=com", &group).unwrap();
    let items = |item: &str, count: usize| format!("(|{})", item.repeat(count));
    let run = |base: &str, filter: &str| {
        let ask = Ask { base, scope: Scope::Base, filter, ..Ask::default() };
        ask.run(&node.view()).map(|(found, _)| found.len()).map_err(|error| error.kind)
    };
    // Even an anonymous client can run this search on the subschema entry.
    let schema = items("(attributeTypes:caseIgnoreMatch:=x)", 9_000);
    assert_eq!(run("cn=Subschema", &schema), Err(OpErrorKind::AdminLimitExceeded));
    assert_eq!(run("cn=Subschema", &items("(attributeTypes:caseIgnoreMatch:=x)", 20)), Ok(0));
    let group = "cn=all,dc=example,dc=com";
    assert_eq!(run(group, &items("(description=*x*y*)", 3_000)), Err(OpErrorKind::AdminLimitExceeded));
    assert_eq!(run(group, &items("(member=cn=m7,dc=example,dc=com)", 3_000)), Ok(1));
}

#[test]
fn a_rename_changes_the_dns_of_descendants() {
    let mut node = people();
    let old = node.view();
    let find = |view: &ReadView| Ask { filter: "(uid=u1)", ..Ask::default() }.run(view).unwrap().0[0].0.clone();
    assert_eq!(find(&old), "uid=u1,ou=People,dc=example,dc=com");
    node.rename("ou=People,dc=example,dc=com", "ou=Folk", true, None).unwrap();
    assert_eq!(find(&node.view()), "uid=u1,ou=Folk,dc=example,dc=com");
    // Each view sees its own DN, whichever view filled the DN cache first.
    assert_eq!(find(&old), "uid=u1,ou=People,dc=example,dc=com");
    assert_eq!(find(&node.view()), "uid=u1,ou=Folk,dc=example,dc=com");
}

/// Each thread remembers a few parents by id, unless their DNs are very long.
#[test]
fn equal_ids_in_two_directories_keep_their_own_dns() {
    let directories = ["a", "b"].map(|letter| {
        let mut node = Node::new();
        let add = |number: usize| {
            let parent = format!("ou={},dc=example,dc=com", letter.repeat(1 + 20 * number));
            let dn = format!("uid=u{number},{parent}");
            node.add_ou(&parent).unwrap();
            node.add_person(&dn).unwrap();
            dn
        };
        let dns: Vec<_> = (0..64).map(add).collect();
        (node, dns)
    });
    let find = |node: &Node, filter: &str| {
        let (found, _) = Ask { filter, ..Ask::default() }.run(&node.view()).unwrap();
        found.into_iter().map(|(dn, _)| dn).collect::<Vec<_>>()
    };
    for number in 0..64 {
        for (node, dns) in directories.iter().flat_map(|own| [own, own]) {
            assert_eq!(find(node, &format!("(uid=u{number})")), [dns[number].clone()]);
        }
    }
    directories.iter().for_each(|(node, dns)| assert_eq!(&find(node, "(uid=*)"), dns));
}

#[test]
fn plans_are_explained() {
    let mut node = people();
    let view = node.view();
    let explain = |filter: &str| {
        let filter = Filter::parse(filter).unwrap();
        view.explain("dc=example,dc=com", Scope::Subtree, &filter, &ADMIN).unwrap().to_string()
    };
    assert_eq!(explain("(objectClass=*)"), "all entries, exact\n");
    assert_eq!(explain("(nosuch=*)"), "nothing\n");
    assert_eq!(explain("(sn=One)"), "all entries, re-test\n");
    assert_eq!(explain("(mail=u1@example.com)"), "mail eq `u1@example.com`: 1 entries, exact\n");
    // Testing the single candidate is cheaper than reading the longer posting list.
    let both = explain("(&(objectClass=person)(mail=u1@example.com))");
    assert!(both.starts_with("and (1 term only re-tested), re-test\n  mail eq"), "{both}");
    let either = explain("(|(mail=u1@example.com)(cn=Use*))");
    assert!(either.starts_with("or, exact\n") && either.contains("cn sub range: 2 entries, exact"), "{either}");
    assert!(!explain("(!(mail=u1@example.com))").contains("exact"));
    node.modify("uid=u2,ou=People,dc=example,dc=com", &[(Add, "mail", &["u2@example.com"])]).unwrap();
    node.modify("uid=u2,ou=People,dc=example,dc=com", &[(Delete, "mail", &["u2@example.com"])]).unwrap();
    assert_eq!(names(&node, "(mail=*)"), ["uid=u1"]);
}

/// A search pauses before an entry whose values exceed the caller's memory allowance. It returns
/// the entry once the caller resumes with a large enough allowance.
#[test]
fn a_search_pauses_before_an_oversized_entry_and_resumes_with_more_memory() {
    let mut node = Node::new();
    let members: Vec<String> = (0..300).map(|at| format!("cn=member {at}")).collect();
    let members: Vec<&str> = members.iter().map(String::as_str).collect();
    for group in ["a", "b", "c"] {
        let members = if group == "b" { &members[..] } else { &members[..1] };
        let dn = format!("cn={group},dc=example,dc=com");
        node.add(&dn, &[("objectClass", &["groupOfNames"]), ("cn", &[group]), ("member", members)]).unwrap();
    }
    let filter = Filter::parse("(objectClass=groupOfNames)").unwrap();
    let view = node.view();
    let mut seen = Vec::new();
    let mut search = |selection: &[&[u8]], resume_after: Option<u64>, large_bytes: u64| {
        let request = SearchRequest {
            for_replica: false,
            memo: None,
            extras: Default::default(),
            base: "dc=example,dc=com",
            scope: Scope::Subtree,
            filter: &filter,
            selection,
            types_only: false,
            manage_dsa_it: false,
            aliases: Deref::default(),
            subentries: None,
            size_limit: None,
            resume_after,
            page_size: None,
            large_bytes,
        };
        view.search(&request, &ADMIN, &mut || Check::Continue, &mut |item| {
            seen.push(read_item(item).0);
            Flow::Continue
        })
        .unwrap()
        .outcome
    };
    assert_eq!(search(&[b"cn"], None, 0), SearchOutcome::Done);
    let SearchOutcome::Large { next, bytes } = search(&[], None, 100) else { panic!("b is too large") };
    assert_eq!(search(&[], Some(next), bytes - 1), SearchOutcome::Large { next, bytes });
    assert_eq!(search(&[], Some(next), bytes), SearchOutcome::Done);
    let names = ["a", "b", "c"].map(|name| format!("cn={name},dc=example,dc=com"));
    assert_eq!(seen, [&names[..], &names[..]].concat());
}

/// A search stops reading index ranges once that would cost more than a full scan.
#[test]
fn results_stay_correct_when_ranges_are_too_costly_to_read() {
    let mut node = Node::new();
    let add =
        index_change::prepare_add(&node.view(), &ADMIN, "uidNumber", IndexTypes::EQUALITY.or(IndexTypes::ORDERING));
    node.run(add.unwrap()).unwrap();
    super::index::build_all(&mut node);
    let entry = |at: u32| {
        let classes = ["account", "posixAccount"];
        let number = at.to_string();
        let own = [("uid", &*number), ("cn", "x"), ("uidNumber", &number), ("gidNumber", "1"), ("homeDirectory", "/")];
        let own = own.map(|(name, value)| (name, vec![value]));
        let mut all: Vec<(&str, &[&str])> = vec![("objectClass", &classes)];
        all.extend(own.iter().map(|(name, values)| (*name, &**values)));
        block_entry(&format!("uid={at},dc=example,dc=com"), &all)
    };
    let entries: Vec<_> = (0..300).map(entry).collect();
    node.run(add_block::prepare(&ADMIN, entries, ExistingMode::Error).unwrap()).unwrap();
    let either = |terms: usize| format!("(|{})", "(uidNumber>=100)".repeat(terms));
    let count = |filter: String| names(&node, &filter).len();
    assert_eq!([either(1), either(300)].map(count), [200, 200]);
    assert_eq!(count(format!("(&{}(uidNumber<=150))", either(300))), 51);
    assert_eq!(count(format!("(&(cn=x)(!{}))", either(300))), 100);
    // A negated term that was only partly read must not exclude any candidates.
    let without = "(!(uidNumber>=100))".repeat(300);
    assert_eq!(count(format!("(&(cn=x){without}(!(cn=a*b)))")), 100);
}

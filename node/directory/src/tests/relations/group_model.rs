//! A model of groups and references. It works on strings, and updates every reference at once.

use super::*;
use crate::search::request::{PlanMemo, SearchOutcome};

/// The class of each kind of group, and the attribute that names its members.
pub const KINDS: [(&str, &str); 5] = [
    ("groupOfNames", "member"),
    ("groupOfMembers", "member"),
    ("groupOfUniqueNames", "uniqueMember"),
    ("posixGroup", "memberUid"),
    ("groupOfURLs", "memberURL"),
];

type Names = BTreeSet<String>;

#[derive(Clone, Default)]
pub struct Item {
    pub class: &'static str,
    /// The attribute that holds `values`.
    pub attribute: &'static str,
    pub values: Names,
    pub uid: Option<String>,
    pub description: String,
}

/// All DNs are in lower case.
pub struct Model {
    pub items: BTreeMap<String, Item>,
    /// The classes that count as groups.
    pub classes: Vec<&'static str>,
}

impl Item {
    pub fn needs_a_value(&self) -> bool {
        self.class.ends_with("Names")
    }

    fn contains(&self, dn: &str, other: &Item) -> bool {
        match self.attribute {
            "memberUid" => other.uid.as_ref().is_some_and(|uid| self.values.contains(uid)),
            "memberURL" => self.values.iter().any(|url| {
                let (base, filter) = url["ldap:///".len()..].split_once("??sub?").unwrap();
                moved(dn, base, "").is_some() && filter == format!("(description={})", other.description)
            }),
            _ => self.values.contains(dn) || self.values.contains(&format!("{dn}#'01'B")),
        }
    }
}

impl Model {
    /// Renames the subtree `old`, or deletes the leaf `old`. `new` may have capital letters.
    pub fn rename(&mut self, old: &str, new: Option<&str>) {
        let new_uid = new.and_then(|dn| split(dn).0.strip_prefix("uid=")).map(str::to_owned);
        let old_uid = std::mem::replace(&mut self.items.get_mut(old).unwrap().uid, new_uid.clone());
        let lost = old_uid.filter(|uid| self.items.values().all(|item| item.uid.as_ref() != Some(uid)));
        let target = new.unwrap_or_default().to_lowercase();
        let follow = |dn: &str| moved(dn, old, &target).map_or(Some(dn.to_owned()), |dn| new.and(Some(dn)));
        for (dn, mut item) in std::mem::take(&mut self.items) {
            let values = item.values.iter().filter_map(|value| match item.attribute {
                "memberUid" if lost.as_ref() == Some(value) => new_uid.clone(),
                "memberUid" | "memberURL" => Some(value.clone()),
                _ => {
                    let (dn, bits) = value.split_at(value.find('#').unwrap_or(value.len()));
                    Some(follow(dn)? + bits)
                }
            });
            item.values = values.collect();
            if item.values.is_empty() && item.needs_a_value() {
                item.values.insert(String::new());
            }
            self.items.extend(follow(&dn).map(|dn| (dn, item)));
        }
    }

    fn select(&self, test: impl Fn(&String, &Item) -> bool) -> Names {
        self.items.iter().filter(|(dn, item)| test(dn, item)).map(|(dn, _)| dn.clone()).collect()
    }

    /// Asserts that every way of asking for memberships agrees with the model.
    pub fn check_memberships(&self, node: &Node, random: &mut Random) {
        let groups_of = |dn, item| self.select(|_, own| self.classes.contains(&own.class) && own.contains(dn, item));
        let direct: BTreeMap<_, _> = self.items.iter().map(|(dn, item)| (dn, groups_of(dn, item))).collect();
        let nested = |dn: &String| {
            let (mut all, mut pending) = (Names::new(), vec![dn]);
            while let Some(dn) = pending.pop() {
                pending.extend(direct[dn].iter().filter(|group| all.insert((*group).clone())));
            }
            all
        };
        let view = node.view();
        let found = Ask { attributes: &["memberOf"], ..Ask::default() }.run(&view).unwrap().0;
        assert_eq!(found.len(), direct.len());
        for (dn, attributes) in found {
            let shown: Names = attributes.iter().flat_map(|own| &own.1).map(|dn| dn.to_lowercase()).collect();
            assert_eq!(shown, direct[&dn.to_lowercase()], "memberOf of {dn}");
        }
        let Some(group) = random.pick(self.select(|dn, _| dn.starts_with("cn="))) else { return };
        let member = random.pick(self.items.keys()).unwrap();
        let kinds = KINDS.into_iter().filter(|(class, _)| self.classes.contains(class));
        let (_, listing) = random.pick(kinds).unwrap_or(KINDS[0]);
        // A long list takes another path than a single item, and so does the second item.
        let other = random.pick(self.select(|dn, _| dn.starts_with("cn="))).unwrap();
        let absent: String = (0..40).map(|number| format!("(memberOf=cn=absent{number},{TOP})")).collect();
        let in_either = self.select(|dn, _| direct[dn].contains(&group) || direct[dn].contains(&other));
        let in_both = self.select(|dn, _| nested(dn).contains(&group) && nested(dn).contains(&other));
        for (filter, expected) in [
            (format!("(|(memberOf={group})(memberOf={other}))"), in_either.clone()),
            (format!("(|{absent}(memberOf={group})(memberOf={other}))"), in_either),
            (format!("(&(memberOf{IN_CHAIN}={group})(memberOf{IN_CHAIN}={other}))"), in_both),
            (format!("(memberOf={group})"), self.select(|dn, _| direct[dn].contains(&group))),
            (format!("(memberOf{IN_CHAIN}={group})"), self.select(|dn, _| nested(dn).contains(&group))),
            (format!("({listing}{IN_CHAIN}={member})"), nested(member)),
        ] {
            // With memberOf turned off, the in-chain rule is Undefined.
            if random.one_in(4) && !self.classes.is_empty() {
                assert_eq!(
                    paged(&view, &format!("(!{filter})"), 20),
                    self.select(|dn, _| !expected.contains(dn)),
                    "not {filter}"
                );
            }
            assert_eq!(paged(&view, &filter, 1 + random.below(9) as u32), expected, "{filter}");
        }
        let expected = if direct[member].is_empty() {
            Err(OpErrorKind::NoSuchAttribute)
        } else {
            Ok(direct[member].contains(&group))
        };
        assert_eq!(view.compare(member, "memberOf", group.as_bytes(), &ADMIN).map_err(|error| error.kind), expected);
    }

    /// Asserts that the stored references are those of the model, so that none dangles.
    pub fn check_references(&self, node: &Node) {
        for (dn, item) in &self.items {
            let is_exact = item.attribute == "memberUid";
            let fold = |value: &String| if is_exact { value.clone() } else { value.to_lowercase() };
            let stored: Names = node.values(dn, item.attribute).iter().map(fold).collect();
            let expected: Names = item.values.iter().map(fold).collect();
            assert_eq!(stored.symmetric_difference(&expected).next(), None, "{} of {dn}", item.attribute);
        }
    }
}

fn paged(view: &ReadView, filter: &str, size: u32) -> Names {
    let (memo, mut all) = (PlanMemo::default(), Names::new());
    let mut ask = Ask { filter, attributes: &["1.1"], page_size: Some(size), memo: Some(&memo), ..Ask::default() };
    loop {
        let (found, outcome) = ask.run(view).unwrap();
        assert!(found.iter().all(|(dn, _)| all.insert(dn.to_lowercase())));
        let SearchOutcome::Page { next } = outcome else { return all };
        ask.resume_after = Some(next);
    }
}

//! Finds the dynamic groups that may select an entry, without running the filters of the others.
//!
//! Most filters require a certain value, such as the name of a department. The index maps these
//! values to their URLs.

use super::url::MemberUrl;
use crate::tree::last::Last;
use bindery_model::filter::{Assertion, AttributeTest, EntryValues, ResolvedFilter};
use bindery_model::matching::MatchingRule;
use bindery_model::schema::Schema;
use std::collections::BTreeMap;

/// With more values, the filters are faster, because they look one up instead of reading all.
const VALUES_READ_MAX: usize = 256;

/// The URLs of all dynamic groups.
#[derive(Debug)]
pub(crate) struct UrlIndex {
    /// Each with the id of its group.
    urls: Vec<(u64, MemberUrl)>,
    /// The positions in `urls` of those that require a value, and of those that do not.
    by_value: BTreeMap<(AttributeTest, MatchingRule), ByKey>,
    others: Vec<usize>,
}

type ByKey = BTreeMap<Vec<u8>, Vec<usize>>;
type Equality<'a> = (&'a AttributeTest, MatchingRule, &'a [u8]);

impl UrlIndex {
    pub(super) fn new(urls: Vec<(u64, MemberUrl)>) -> UrlIndex {
        let mut uses = BTreeMap::<Equality<'_>, usize>::new();
        for (_, url) in &urls {
            required(&url.filter, &mut |item| *uses.entry(item).and_modify(|count| *count += 1).or_insert(1));
        }
        let (mut by_value, mut others) = (BTreeMap::<_, ByKey>::new(), Vec::new());
        for (at, (_, url)) in urls.iter().enumerate() {
            let Some((_, items)) = required(&url.filter, &mut |item| uses.get(&item).copied().unwrap_or(1)) else {
                others.push(at);
                continue;
            };
            for (test, rule, key) in items {
                by_value.entry((test.clone(), rule)).or_default().entry(key.to_vec()).or_default().push(at);
            }
        }
        UrlIndex { urls, by_value, others }
    }

    /// Returns some URLs, among them all whose filters are true for `entry`.
    pub(super) fn candidates(
        &self,
        entry: &dyn EntryValues,
        schema: &Schema,
    ) -> impl Iterator<Item = &(u64, MemberUrl)> {
        let (mut found, mut key) = (Vec::new(), Vec::new());
        for ((test, rule), by_key) in &self.by_value {
            let mut read = 0;
            let has_too_many = entry.any_value(test, &mut |_, value| {
                key.clear();
                if rule.normalize_into(value, schema, &mut key).is_ok() {
                    found.extend(by_key.get(&key).into_iter().flatten());
                }
                read += 1;
                read > VALUES_READ_MAX
            });
            if has_too_many {
                found.extend(by_key.values().flatten());
            }
        }
        found.sort_unstable();
        found.dedup();
        found.into_iter().chain(&self.others).map(|at| &self.urls[*at])
    }
}

/// The index that was built last under one configuration, and the texts that it was built from.
pub(crate) type LastUrls = Last<Vec<u8>, UrlIndex>;

/// Returns the cheapest items of which every match of `filter` satisfies one, and their cost.
fn required<'a>(
    filter: &'a ResolvedFilter,
    cost: &mut impl FnMut(Equality<'a>) -> usize,
) -> Option<(usize, Vec<Equality<'a>>)> {
    match filter {
        ResolvedFilter::Item { attribute, assertion: Assertion::Equality { rule, key } } => {
            let item = (attribute, *rule, &key[..]);
            Some((cost(item), vec![item]))
        }
        ResolvedFilter::And(parts) => parts.iter().filter_map(|part| required(part, cost)).min_by_key(|(sum, _)| *sum),
        ResolvedFilter::Or(parts) => parts.iter().try_fold((0, Vec::new()), |(sum, mut items), part| {
            let (more, own) = required(part, cost)?;
            items.extend(own);
            Some((sum + more, items))
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::groups::GroupRules;
    use bindery_model::entry::{AttributeDescription, Entry};
    use proptest::collection::vec;
    use proptest::prelude::*;
    use std::sync::LazyLock;

    static SCHEMA: LazyLock<Schema> = LazyLock::new(Schema::shipped);

    fn index(filters: impl IntoIterator<Item = String>) -> UrlIndex {
        let kind = GroupRules::parse_kind("groupOfURLs:memberURL", &SCHEMA).unwrap();
        let rules = GroupRules::new(vec![kind], &SCHEMA).unwrap();
        let parse = |filter| MemberUrl::parse(format!("ldap:///??sub?{filter}").as_bytes(), &rules, &SCHEMA).unwrap();
        UrlIndex::new((0..).zip(filters.into_iter().map(parse)).collect())
    }

    fn entry(lines: impl IntoIterator<Item = impl AsRef<str>>) -> Entry {
        let mut entry = Entry::new();
        for line in lines {
            let (name, value) = line.as_ref().split_once('=').unwrap();
            entry.push(AttributeDescription::parse(name.as_bytes(), &SCHEMA).unwrap(), value.into());
        }
        entry
    }

    fn candidates(index: &UrlIndex, entry: &Entry) -> Vec<u64> {
        index.candidates(entry, &SCHEMA).map(|(group, _)| *group).collect()
    }

    #[test]
    fn groups_are_told_apart_by_their_rarest_values() {
        let index = index((0..20).map(|at| format!("(&(title=staff)(|(ou=a{at})(l=b{at}))(st=x))")));
        assert_eq!(candidates(&index, &entry(["title=staff", "st=x", "ou=A7", "l=b7", "l=b9"])), [7, 9]);
    }

    #[test]
    fn the_last_of_many_values_counts() {
        let entry = entry((0..=2 * VALUES_READ_MAX).rev().map(|at| format!("ou={at}")));
        assert_eq!(candidates(&index(["(ou=0)".to_owned()]), &entry), [0]);
    }

    fn filters() -> impl Strategy<Value = String> {
        r"\((cn|name|cn;lang-de|sn|unknown|cn:caseExactMatch:)=[aAb]\)|\(sn=\*\)".prop_recursive(3, 12, 3, |inner| {
            prop_oneof![
                3 => ("[&|]", vec(inner.clone(), 0..3)).prop_map(|(sign, parts)| format!("({sign}{})", parts.concat())),
                1 => inner.prop_map(|part| format!("(!{part})")),
            ]
        })
    }

    proptest! {
        #[test]
        fn every_true_filter_is_a_candidate(filters in vec(filters(), 12), lines in vec("(cn|cn;lang-de|sn)=[aAb] ?", 0..4)) {
            let (index, entry) = (index(filters), entry(lines));
            let found = candidates(&index, &entry);
            for (group, url) in &index.urls {
                prop_assert!(found.contains(group) || !url.matches(&entry, &SCHEMA));
            }
        }
    }
}

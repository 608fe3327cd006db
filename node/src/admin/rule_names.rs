//! Finds the DNs in access rules that name no entry. Rules do not follow renames, so one that was
//! meant to deny something may have stopped doing so.

use std::collections::BTreeSet;

use bindery_directory::access::{Clause, Grant, Pattern, Rights, Rule, Style, Target, Then, Who};
use bindery_directory::{DirectoryError, ReadView, Settings};
use bindery_model::dn::NormDn;
use bindery_model::filter::Filter;

/// More would make the text too long for a terminal or an alert.
const NAMES_SHOWN: usize = 5;

pub const REMEDY: &str = "rules do not follow renames: correct the output of \"bindery access show\", and give it to \
                          \"bindery access set\"";

/// The DNs without an entry, as the rules spell them.
#[derive(Default)]
pub struct MissingNames {
    /// Targets, groups and subtrees of clients to which a rule denies something.
    restricted: BTreeSet<String>,
    /// These can be intended. A rule may let someone create its target, and a client with a
    /// certificate needs no entry.
    others: BTreeSet<String>,
}

impl MissingNames {
    pub fn of(view: &ReadView, settings: &Settings) -> Result<MissingNames, DirectoryError> {
        let mut missing = MissingNames::default();
        let rules = settings.access_rules();
        // An entry that a rename has taken out of its rule falls to this one.
        let last = rules.iter().position(|rule| rule.to == Target::default());
        for (at, rule) in rules.iter().enumerate() {
            let otherwise = last.filter(|last| *last > at).map_or(&[][..], |last| &rules[last].by);
            for (dn, is_restricted) in names(rule, otherwise) {
                if is_missing(view, settings, &dn)? {
                    let names = if is_restricted { &mut missing.restricted } else { &mut missing.others };
                    names.insert(dn.text);
                }
            }
        }
        Ok(missing)
    }

    /// Returns whether a rename may have lifted a restriction.
    pub fn may_expose(&self) -> bool {
        !self.restricted.is_empty()
    }

    pub fn describe(&self) -> Option<String> {
        let names: Vec<_> =
            self.restricted.iter().chain(self.others.difference(&self.restricted)).map(String::as_str).collect();
        let (shown, rest) = names.split_at(names.len().min(NAMES_SHOWN));
        let more = if rest.is_empty() { String::new() } else { format!("; and {} more", rest.len()) };
        (!names.is_empty())
            .then(|| format!("the access rules name entries that do not exist: {}{more}", shown.join("; ")))
    }
}

/// Returns the DNs in a rule, each with whether it is a target or a set of clients that the rule
/// restricts. `otherwise` has the clauses for the entries that it does not cover.
fn names(rule: &Rule, otherwise: &[Clause]) -> Vec<(Pattern, bool)> {
    let filter = rule.to.filter.as_deref().and_then(|text| Filter::parse(text).ok());
    let targets = rule.to.dn.iter().cloned().chain(filter.iter().flat_map(Filter::items).filter_map(group_in));
    let of_users = rule.by.iter().find(|own| covers_users(own));
    let is_restricted = restricts(rule) || of_users.is_some_and(|own| grants_less(own, otherwise));
    let mut names: Vec<_> = targets.map(|dn| (dn, is_restricted)).collect();
    for (at, clause) in rule.by.iter().enumerate() {
        let limits = denies(clause) || grants_less(clause, &rule.by[at + 1..]);
        names.extend(clause.who.iter().filter_map(|who| named(who, limits)));
    }
    names
}

/// Returns the group whose members `item` tests for.
fn group_in(item: &Filter) -> Option<Pattern> {
    let Filter::Equality { description, value } = item else { return None };
    let text = String::from_utf8_lossy(value).into_owned();
    description.eq_ignore_ascii_case(b"memberOf").then_some(Pattern { style: Style::Base, text, expand: false })
}

/// Returns whether the clients of `clause` could get more from those `later` ones that cover all
/// accounts, or a subtree of them.
fn grants_less(clause: &Clause, later: &[Clause]) -> bool {
    let reached = later.iter().position(covers_users).map_or(later, |last| &later[..=last]);
    let is_wide = |other: &&Clause| covers_users(other) || matches!(&other.who[..], [Who::Dn(dn)] if is_subtree(dn));
    let gives_more =
        |other: &Clause| matches!((clause.grant, other.grant), (Grant::Set(own), Grant::Set(more)) if !own.has(more));
    clause.then == Then::Stop && reached.iter().filter(is_wide).any(gives_more)
}

fn is_subtree(dn: &Pattern) -> bool {
    !matches!(dn.style, Style::Base | Style::Regex)
}

fn covers_users(clause: &Clause) -> bool {
    matches!(clause.who[..], [] | [Who::Users])
}

/// Returns whether `rule` hides its target from some accounts.
pub fn restricts(rule: &Rule) -> bool {
    // Whoever matches no clause gets nothing.
    !rule.by.iter().any(covers_users) || rule.by.iter().any(denies)
}

fn denies(clause: &Clause) -> bool {
    match clause.grant {
        Grant::Set(rights) | Grant::Add(rights) => !rights.has(Rights::READ) && clause.then == Then::Stop,
        Grant::Remove(_) => true,
    }
}

fn named(who: &Who, limits: bool) -> Option<(Pattern, bool)> {
    match who {
        Who::Dn(dn) => Some((dn.clone(), limits && is_subtree(dn))),
        Who::Group { dn, .. } => Some((dn.clone(), limits)),
        Who::Real(inner) => named(inner, limits),
        _ => None,
    }
}

fn is_missing(view: &ReadView, settings: &Settings, dn: &Pattern) -> Result<bool, DirectoryError> {
    let is_literal = dn.style != Style::Regex && !dn.expand;
    let name = NormDn::parse(&dn.text, view.schema()).filter(|name| is_literal && !settings.is_admin(name));
    name.map_or(Ok(false), |name| lacks_entry(view, settings, &name))
}

/// Returns whether `name` is missing from a naming context that has entries. Settings usually come
/// before the first load.
pub fn lacks_entry(view: &ReadView, settings: &Settings, name: &NormDn) -> Result<bool, DirectoryError> {
    let Some(context) = settings.naming_context_of(name) else { return Ok(false) };
    Ok(view.id_of(&context.norm)?.is_some() && view.id_of(name)?.is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_name_that_a_rule_restricts_can_expose_something() {
        for (rule, expected) in [
            ("dn.subtree=o=a by self read", true),
            ("dn.subtree=o=a by users none by * read", true),
            ("dn.subtree=o=a by self write by * break", false),
            ("dn.subtree=o=a by users read", false),
            ("* by group=o=a auth by * read", true),
            ("* by group=o=a write by * none", false),
            ("* by dn=o=a none", false),
            ("* by dn.subtree=o=a none by users read", true),
            ("* by dn.subtree=o=a write by users read", false),
            ("* by group=o=a read by users write", true),
            ("* by group=o=a read by self write by users read", false),
            ("filter=(&(cn=*)(memberOf=o=a)) by self write", true),
            ("filter=(memberOf=o=a) by users read", false),
            ("filter=(memberOf=o=a) by users read access to * by users write", true),
            ("dn.subtree=o=a by users read access to * by users write", true),
            ("dn.subtree=o=a by users read access to * by self write by users read", false),
            ("* by group=o=a read by dn.children=o=b write", true),
            ("* by group=o=a read by users read by dn.children=o=b write", false),
            ("* by group=o=a by users read", true),
        ] {
            let rules = bindery_directory::access::parse(&format!("access to {rule}")).unwrap();
            let found = names(&rules[0], rules.get(1).map_or(&[], |next| &next.by));
            let of_a = found.iter().filter(|(dn, _)| dn.text != "o=b").map(|(_, restricted)| *restricted);
            assert_eq!(of_a.collect::<Vec<_>>(), [expected], "{rule}");
        }
    }
}

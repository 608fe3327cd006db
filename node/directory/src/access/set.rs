//! slapd's sets, as in `set="this/manager & user"`. A condition holds if its set is not empty.
//!
//! ```text
//! set   = path *( ("&" / "|" / "+") path )      from left to right; "+" concatenates
//! path  = base *( "/" attribute ["*"] / "/-" number / "/-*" )
//! base  = "this" / "user" / "[" text "]" / "(" set ")"
//! ```
//!
//! The elements are texts in normal form. A step takes each element as a DN, and reads an
//! attribute of that entry or climbs to an ancestor. `*` repeats the step. Access rules do not
//! apply to it.

use super::name::{expanded, normal_name};
use super::rule::{Rule, Who};
use crate::error::DirectoryError;
use bindery_model::dn::Dn;
use bindery_model::schema::{AttrId, Schema};
use regex::Captures;
use std::collections::BTreeSet;

/// Bounds the recursion into parentheses.
const DEPTH_MAX: usize = 32;
/// The entries and values that one evaluation may read, in about a tenth of a second.
const WORK_MAX: usize = 200_000;
/// Each time an element has this many bytes, it counts once more towards [`WORK_MAX`].
const BYTES_PER_WORK: usize = 128;

#[derive(Debug, Clone)]
pub(super) struct Set {
    /// The first operator is `|`.
    paths: Vec<(char, Base, Vec<Step>)>,
}

#[derive(Debug, Clone)]
enum Base {
    This,
    User,
    Text(String),
    Set(Set),
}

#[derive(Debug, Clone, Copy)]
enum Step {
    Attribute {
        id: AttrId,
        repeats: bool,
    },
    Ancestor(usize),
    /// The entry itself and all its ancestors.
    Ancestors,
}

/// The entry that a step reads, as far as the text of the set tells.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Holder<'a> {
    This,
    User,
    Named(&'a str),
    Any,
}

/// Passes values to its last argument until that returns false.
type Reader<'a> = dyn Fn(&Dn, AttrId, &mut dyn FnMut(String) -> bool) -> Result<(), DirectoryError> + 'a;

/// The inputs of an evaluation.
pub(super) struct Scene<'a> {
    pub(super) schema: &'a Schema,
    /// The DNs of the entry and the client.
    pub(super) this: Option<&'a str>,
    pub(super) user: Option<&'a str>,
    /// Set if texts refer to the captures of the rule's target.
    pub(super) captures: Option<&'a Captures<'a>>,
    pub(super) read: &'a Reader<'a>,
}

type Elements = BTreeSet<String>;

/// Returns whether a set in `rule` reads `attribute`.
pub fn set_reads(rule: &Rule, attribute: AttrId, schema: &Schema) -> bool {
    let reads = |text: &str| Set::parse(text, schema).is_ok_and(|set| set.reads(&|id| id == attribute));
    rule.by.iter().flat_map(|clause| &clause.who).any(|who| matches!(who, Who::Set { text, .. } if reads(text)))
}

impl Set {
    pub(super) fn parse(text: &str, schema: &Schema) -> Result<Set, String> {
        let mut rest = text;
        let set = Set::read(&mut rest, 0, schema).and_then(|set| match rest.trim() {
            "" => Ok(set),
            rest => Err(format!("&, | or + is expected before {rest:?}")),
        });
        set.map_err(|why| format!("set {text:?}: {why}"))
    }

    fn read(rest: &mut &str, depth: usize, schema: &Schema) -> Result<Set, String> {
        if depth > DEPTH_MAX {
            return Err(format!("more than {DEPTH_MAX} levels of parentheses"));
        }
        let (mut paths, mut next) = (Vec::new(), Some('|'));
        while let Some(operator) = next {
            let base = Base::read(rest, depth, schema)?;
            let mut steps = Vec::new();
            while take(rest, "/") || take(rest, "->") {
                steps.push(Step::read(rest, schema)?);
            }
            if matches!(&base, Base::Text(text) if text.to_ascii_lowercase().starts_with("ldap://"))
                && !steps.is_empty()
            {
                return Err("a set cannot search: put the URL into a groupOfURLs, and use group=".to_owned());
            }
            paths.push((operator, base, steps));
            next = ['&', '|', '+'].into_iter().find(|sign| take(rest, sign.encode_utf8(&mut [0; 1])));
        }
        Ok(Set { paths })
    }

    /// Returns whether the set mentions `this`.
    pub(super) fn is_of_entry(&self) -> bool {
        self.paths.iter().any(|(_, base, _)| match base {
            Base::Set(inner) => inner.is_of_entry(),
            base => matches!(base, Base::This),
        })
    }

    /// Returns whether a step reads an attribute that `wanted` accepts.
    pub(super) fn reads(&self, wanted: &dyn Fn(AttrId) -> bool) -> bool {
        self.reads_from(&|_, id| wanted(id))
    }

    /// Like [`Self::reads`], but also tells `wanted` whose attribute it is.
    pub(super) fn reads_from(&self, wanted: &dyn Fn(Holder<'_>, AttrId) -> bool) -> bool {
        self.paths.iter().any(|(_, base, steps)| {
            let holder = |is_direct| match base {
                Base::This if is_direct => Holder::This,
                Base::User if is_direct => Holder::User,
                Base::Text(text) if is_direct => Holder::Named(text),
                _ => Holder::Any,
            };
            matches!(base, Base::Set(inner) if inner.reads_from(wanted))
                || steps.iter().enumerate().any(|(at, step)| {
                    matches!(step, Step::Attribute { id, repeats } if wanted(holder(at == 0 && !repeats), *id))
                })
        })
    }

    /// Returns the steps of `path` and of `user`, if the set is `path & user/...` or the reverse.
    fn against_user(&self) -> Option<(&[Step], &[Step])> {
        match self.paths.as_slice() {
            [(_, Base::Set(_), _), _] | [_, (_, Base::Set(_), _)] => None,
            [(_, _, path), ('&', Base::User, user)] | [(_, Base::User, user), ('&', _, path)] => Some((path, user)),
            _ => None,
        }
    }

    /// Returns whether the set only looks for the client, by its DN or by a value that names no
    /// other entry.
    pub(super) fn looks_for_user(&self, schema: &Schema) -> bool {
        let is_plain = |id| schema.attribute_by_id(id).is_some_and(|own| !own.syntax.is_dn_valued());
        match self.against_user() {
            Some((_, [])) => true,
            Some((_, [Step::Attribute { id, repeats: false }])) => is_plain(*id),
            _ => false,
        }
    }

    /// Returns the attribute of a set such as `[DN]/member* & user`.
    pub(super) fn chain_to_user(&self) -> Option<AttrId> {
        let ([Step::Attribute { id, repeats: true }], []) = self.against_user()? else { return None };
        Some(*id)
    }

    /// Returns whether the set has elements, or `None` if finding out takes too long.
    pub(super) fn holds(&self, scene: &Scene<'_>) -> Result<Option<bool>, DirectoryError> {
        let mut work = Work(WORK_MAX);
        let elements = self.elements(scene, &mut work)?;
        Ok((work.0 > 0).then_some(!elements.is_empty()))
    }

    fn elements(&self, scene: &Scene<'_>, work: &mut Work) -> Result<Elements, DirectoryError> {
        let name = |dn: Option<&str>| dn.and_then(|dn| Dn::parse(dn).ok()).map(|dn| normal_name(&dn, scene.schema));
        let mut left = Elements::new();
        for (operator, base, steps) in &self.paths {
            if *operator != '|' && left.is_empty() {
                continue;
            }
            let mut right = match (base, scene.captures) {
                (Base::This, _) => name(scene.this).into_iter().collect(),
                (Base::User, _) => name(scene.user).into_iter().collect(),
                (Base::Text(text), Some(captures)) => [expanded(text, captures, str::to_owned)].into(),
                (Base::Text(text), None) => [text.clone()].into(),
                (Base::Set(inner), _) => inner.elements(scene, work)?,
            };
            for step in steps {
                right = step.follow(right, scene, work)?;
            }
            match operator {
                '|' => left.append(&mut right),
                '&' => left.retain(|element| right.contains(element)),
                _ => {
                    let joined = left.iter().flat_map(|head| right.iter().map(move |tail| format!("{head}{tail}")));
                    left = joined.take_while(|element| work.spend(element)).collect();
                }
            }
        }
        Ok(left)
    }
}

/// What is left of [`WORK_MAX`].
struct Work(usize);

impl Work {
    /// Returns false once nothing is left.
    fn spend(&mut self, element: &str) -> bool {
        self.0 = self.0.saturating_sub(1 + element.len() / BYTES_PER_WORK);
        self.0 > 0
    }
}

impl Base {
    fn read(rest: &mut &str, depth: usize, schema: &Schema) -> Result<Base, String> {
        if take(rest, "(") {
            let inner = Set::read(rest, depth + 1, schema)?;
            return if take(rest, ")") { Ok(Base::Set(inner)) } else { Err("a parenthesis is not closed".to_owned()) };
        }
        if take(rest, "[") {
            let (text, after) = rest.split_once(']').ok_or("a bracket is not closed")?;
            *rest = after;
            return Ok(Base::Text(text.to_owned()));
        }
        match word(rest) {
            "this" => Ok(Base::This),
            "user" => Ok(Base::User),
            other => Err(format!("this, user, [ or ( is expected, not {other:?}")),
        }
    }
}

impl Step {
    fn read(rest: &mut &str, schema: &Schema) -> Result<Step, String> {
        if take(rest, "-*") {
            return Ok(Step::Ancestors);
        }
        let name = word(rest);
        if let Some(levels) = name.strip_prefix('-').and_then(|levels| levels.parse().ok()) {
            return Ok(Step::Ancestor(levels));
        }
        let attribute = schema.attribute(name).ok_or_else(|| format!("there is no attribute type {name:?}"))?;
        Ok(Step::Attribute { id: attribute.id, repeats: take(rest, "*") })
    }

    fn follow(self, from: Elements, scene: &Scene<'_>, work: &mut Work) -> Result<Elements, DirectoryError> {
        let (mut found, mut pending) = (Elements::new(), Vec::from_iter(from));
        while let Some(element) = pending.pop().filter(|element| work.spend(element)) {
            let Ok(dn) = Dn::parse(&element) else { continue };
            let ancestor = |levels: usize| normal_name(&dn.ancestor(dn.rdns().len() - levels), scene.schema);
            match self {
                Step::Ancestor(levels) => found.extend((levels <= dn.rdns().len()).then(|| ancestor(levels))),
                Step::Ancestors => found.extend((0..=dn.rdns().len()).map(ancestor).take_while(|own| work.spend(own))),
                Step::Attribute { id, repeats } => (scene.read)(&dn, id, &mut |value| {
                    if repeats && !found.contains(&value) {
                        pending.push(value.clone());
                    }
                    let has_work_left = work.spend(&value);
                    found.insert(value);
                    has_work_left
                })?,
            }
        }
        Ok(found)
    }
}

/// Consumes `sign` if it comes next.
fn take(rest: &mut &str, sign: &str) -> bool {
    rest.trim_start().strip_prefix(sign).map(|after| *rest = after).is_some()
}

/// Consumes a name or a number.
fn word<'a>(rest: &mut &'a str) -> &'a str {
    let text = rest.trim_start();
    let end = text.find(|next: char| !next.is_ascii_alphanumeric() && next != '-' && next != '.').unwrap_or(text.len());
    // The hyphen of "->" ends a name.
    let end = if text[..end].ends_with('-') && text[end..].starts_with('>') { end - 1 } else { end };
    *rest = &text[end..];
    &text[..end]
}

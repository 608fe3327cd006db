//! Evaluates filters with many items, such as the lists of names that programs generate.
//!
//! Item by item, each value would be normalised again for every item. Here it is normalised once
//! per entry, and equality items that are alternatives become one lookup in a sorted list.

use std::collections::{BTreeMap, HashMap};

use super::evaluate::{BYTES_PER_BUDGET_UNIT, Context, evaluate, item, substring_form};
use super::{Assertion, AttributeTest, EntryValues, ResolvedFilter, Tri};
use crate::matching::{MatchingRule, substrings_match};
use crate::schema::{AttrId, Schema};

/// With fewer items, sharing saves less than it costs.
const ITEMS_MIN: usize = 8;
/// Attributes with more values are evaluated item by item, since an entry can look those up.
const SHARED_VALUES_MAX: usize = 256;
/// The size of the values that are normalised ahead for one entry. It bounds their memory.
const SHARED_BYTES_MAX: usize = 256 << 10;

/// A filter that is arranged for testing many entries. It has the outcomes of the original.
#[derive(Debug)]
pub struct WideFilter {
    root: Term,
    sources: Vec<Source>,
    steps: u64,
}

/// The values of some attributes in one normal form.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Source {
    test: AttributeTest,
    rule: MatchingRule,
    form: Form,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Form {
    Equality,
    Ordering,
    Substring,
}

/// AND is written as NOT, OR and NOT, so that a list of exclusions becomes one lookup too.
#[derive(Debug)]
enum Term {
    Or(Vec<Term>),
    Not(Box<Term>),
    /// True if a value of the source has one of the keys, which are sorted.
    OneOf {
        source: usize,
        keys: Vec<Vec<u8>>,
    },
    /// A substring or ordering item.
    Shared {
        source: usize,
        assertion: Assertion,
    },
    Alone(ResolvedFilter),
}

impl Term {
    fn negated(self) -> Term {
        match self {
            Term::Not(inner) => *inner,
            other => Term::Not(Box::new(other)),
        }
    }

    /// Builds an OR, in which the equality items of each source are merged.
    fn any(members: impl Iterator<Item = Term>) -> Term {
        let mut lists: BTreeMap<usize, Vec<Vec<u8>>> = BTreeMap::new();
        let mut others = Vec::new();
        let flat = members.flat_map(|member| match member {
            Term::Or(inner) => inner,
            other => vec![other],
        });
        for member in flat {
            match member {
                Term::OneOf { source, mut keys } => {
                    // Append to the longer list, or deep nesting would copy it at every level.
                    let list = lists.entry(source).or_default();
                    if keys.len() > list.len() {
                        std::mem::swap(list, &mut keys);
                    }
                    list.append(&mut keys);
                }
                other => others.push(other),
            }
        }
        let merged = lists.into_iter().map(|(source, keys)| Term::OneOf { source, keys });
        Term::Or(merged.chain(others).collect())
    }

    /// Sorts the lists of keys, and returns the number of terms.
    fn finish(&mut self) -> u64 {
        match self {
            Term::Or(members) => return 1 + members.iter_mut().map(Term::finish).sum::<u64>(),
            Term::Not(inner) => return inner.finish(),
            Term::OneOf { keys, .. } => keys.sort_unstable(),
            Term::Shared { .. } | Term::Alone(_) => {}
        }
        1
    }
}

impl WideFilter {
    /// Returns `None` if `filter` is too short to benefit. For the attributes in `unlisted`,
    /// [`EntryValues::any_equal`] may find values that [`EntryValues::any_value`] does not list.
    pub fn new(filter: &ResolvedFilter, unlisted: &[AttrId]) -> Option<WideFilter> {
        let mut items = 0;
        filter.for_each_item(&mut |_, _| items += 1);
        if items < ITEMS_MIN {
            return None;
        }
        let mut numbers = HashMap::new();
        let mut root = arrange(filter, unlisted, &mut numbers);
        let steps = root.finish();
        let sources: BTreeMap<usize, Source> = numbers.into_iter().map(|(source, number)| (number, source)).collect();
        Some(WideFilter { root, sources: sources.into_values().collect(), steps })
    }

    /// Returns the most steps that one evaluation takes. A list of alternatives counts as one.
    pub fn steps(&self) -> u64 {
        self.steps
    }

    /// See [`ResolvedFilter::evaluate_within`].
    pub fn evaluate_within(&self, schema: &Schema, entry: &dyn EntryValues, budget: &mut u64) -> Option<Tri> {
        let mut run = Run {
            context: Context { schema, entry, scratch: Vec::new(), budget: *budget },
            sources: &self.sources,
            values: self.sources.iter().map(|_| None).collect(),
            room: SHARED_BYTES_MAX,
        };
        let outcome = run.term(&self.root);
        *budget = run.context.budget;
        (*budget > 0).then_some(outcome)
    }
}

fn arrange(filter: &ResolvedFilter, unlisted: &[AttrId], numbers: &mut HashMap<Source, usize>) -> Term {
    let (test, assertion) = match filter {
        ResolvedFilter::Or(members) => return Term::any(members.iter().map(|own| arrange(own, unlisted, numbers))),
        ResolvedFilter::And(members) => {
            return Term::any(members.iter().map(|own| arrange(own, unlisted, numbers).negated())).negated();
        }
        ResolvedFilter::Not(inner) => return arrange(inner, unlisted, numbers).negated(),
        ResolvedFilter::Item { attribute, assertion }
            if !attribute.dn_attributes && attribute.named.is_none_or(|id| !unlisted.contains(&id)) =>
        {
            (attribute, assertion)
        }
        _ => return Term::Alone(filter.clone()),
    };
    let mut source = |rule: &MatchingRule, form| {
        let next = numbers.len();
        *numbers.entry(Source { test: test.clone(), rule: *rule, form }).or_insert(next)
    };
    match assertion {
        Assertion::Equality { rule, key } => {
            Term::OneOf { source: source(rule, Form::Equality), keys: vec![key.clone()] }
        }
        Assertion::Substrings { rule, .. } => {
            Term::Shared { source: source(rule, Form::Substring), assertion: assertion.clone() }
        }
        Assertion::GreaterOrEqual { rule, .. } | Assertion::LessOrEqual { rule, .. } => {
            Term::Shared { source: source(rule, Form::Ordering), assertion: assertion.clone() }
        }
        _ => Term::Alone(filter.clone()),
    }
}

/// The values of one source in the current entry.
enum Values {
    /// `otherwise` is the outcome of an item that matches none of them.
    Normal {
        forms: Vec<Vec<u8>>,
        otherwise: Tri,
    },
    TooLarge,
}

struct Run<'a> {
    context: Context<'a>,
    sources: &'a [Source],
    /// One slot for each source, filled on first use.
    values: Vec<Option<Values>>,
    /// What is left of [`SHARED_BYTES_MAX`].
    room: usize,
}

impl Run<'_> {
    fn term(&mut self, term: &Term) -> Tri {
        match term {
            Term::Or(members) => best(members.iter().map(|member| self.term(member))),
            Term::Not(inner) => !self.term(inner),
            Term::Alone(filter) => evaluate(filter, &mut self.context),
            Term::OneOf { source, keys } => {
                let is_listed = |form: &[u8]| keys.binary_search_by(|key| key.as_slice().cmp(form)).is_ok();
                self.shared(*source, is_listed).unwrap_or_else(|| {
                    let Source { test, rule, .. } = &self.sources[*source];
                    let assertions = keys.iter().map(|key| Assertion::Equality { rule: *rule, key: key.clone() });
                    best(assertions.map(|assertion| item(test, &assertion, &mut self.context)))
                })
            }
            Term::Shared { source, assertion } => self
                .shared(*source, |form| holds(assertion, form))
                .unwrap_or_else(|| item(&self.sources[*source].test, assertion, &mut self.context)),
        }
    }

    /// Tests the normalised values of a source. Returns `None` if they are too large to keep.
    fn shared(&mut self, source: usize, accepts: impl Fn(&[u8]) -> bool) -> Option<Tri> {
        let Run { context, sources, values, room } = self;
        let values = values[source].get_or_insert_with(|| sources[source].read(context, room));
        let Values::Normal { forms, otherwise } = values else { return None };
        let found = forms.iter().any(|form| {
            context.budget = context.budget.saturating_sub(1 + form.len() as u64 / BYTES_PER_BUDGET_UNIT);
            context.budget == 0 || accepts(form)
        });
        Some(if found { Tri::True } else { *otherwise })
    }
}

impl Source {
    fn read(&self, context: &Context<'_>, room: &mut usize) -> Values {
        let (Source { test, rule, form }, schema) = (self, context.schema);
        let is_readable = |id| context.entry.is_readable(id, &test.options);
        let (mut forms, mut count) = (Vec::new(), 0);
        let is_too_large = context.entry.any_value(test, &mut |id, value| {
            count += 1;
            *room = room.saturating_sub(size_of::<Vec<u8>>() + value.len());
            if count > SHARED_VALUES_MAX || *room == 0 {
                return true;
            }
            let mut normal = Vec::with_capacity(value.len());
            let is_valid = match form {
                Form::Equality => rule.normalize_into(value, schema, &mut normal).is_ok(),
                Form::Ordering => rule.ordering_key_into(value, schema, &mut normal).is_ok(),
                Form::Substring => substring_form(*rule, value, schema, &mut normal),
            };
            if is_valid && is_readable(id) {
                forms.push(normal);
            }
            false
        });
        let otherwise = if test.ids.iter().copied().all(is_readable) { Tri::False } else { Tri::Undefined };
        if is_too_large { Values::TooLarge } else { Values::Normal { forms, otherwise } }
    }
}

fn holds(assertion: &Assertion, form: &[u8]) -> bool {
    match assertion {
        Assertion::Substrings { parts, .. } => {
            substrings_match(form, parts.initial.as_deref(), &parts.any, parts.last.as_deref())
        }
        Assertion::GreaterOrEqual { key, .. } => form >= key.as_slice(),
        Assertion::LessOrEqual { key, .. } => form <= key.as_slice(),
        _ => false,
    }
}

/// Returns the OR of `outcomes`, and stops at the first that is True.
fn best(outcomes: impl Iterator<Item = Tri>) -> Tri {
    let mut result = Tri::False;
    for outcome in outcomes {
        result = result.max(outcome);
        if result == Tri::True {
            break;
        }
    }
    result
}

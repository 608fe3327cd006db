//! Compiles access rules against a schema, and computes tables of rights from them.

use super::condition::{WhoTest, lists_urls};
use super::covered::{Covered, Item, is_extensible};
use super::name::NameTest;
use super::parse::{ERRORS_MAX, ParseError, parse, rule_lines};
use super::rights::{Grant, Rights};
use super::rule::{Clause, Rule, Target, Then, Who};
use super::table::{Detail, Effect, Outcome, Plain, Table};
use super::targets::Targets;
use super::value::ValueTest;
use crate::groups::GroupRules;
use crate::tree::well_known::SUBSCHEMA_DN;
use bindery_model::dn::{Dn, NormDn};
use bindery_model::filter::{Filter, ResolvedFilter};
use bindery_model::schema::{AttrId, Schema};
use hashbrown::HashMap;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, OnceLock};

#[derive(Debug, Clone)]
pub(super) struct Step {
    /// Indexes into [`AccessRules::who`]. All these conditions must hold.
    pub(super) who: Vec<usize>,
    /// The clause applies only to a value that is the client's DN.
    pub(super) own_value: bool,
    pub(super) grant: Grant,
    pub(super) then: Then,
}

#[derive(Debug, Clone)]
pub(super) struct Compiled {
    pub(super) name: Option<NameTest>,
    pub(super) filter: Option<ResolvedFilter>,
    pub(super) covered: Covered,
    value: Option<Arc<ValueTest>>,
    /// The attributes that the clauses with [`Step::own_value`] can apply to, sorted by id.
    pub(super) own_valued: Vec<AttrId>,
    pub(super) by: Vec<Step>,
    /// The rule as text, for explaining decisions.
    pub(super) text: String,
    /// Whether the rule targets only the root DSE or the subschema subentry.
    pub(super) of_server: bool,
}

/// What a rule that matches an entry does for a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Verdict {
    pub(super) rule: usize,
    outcome: Outcome,
    /// See [`Effect::own_outcome`].
    own_outcome: Outcome,
}

impl Compiled {
    /// Runs through the clauses. `holds` returns `None` for a condition that is too costly.
    fn outcome<E>(&self, is_own: bool, holds: &impl Fn(usize) -> Result<Option<bool>, E>) -> Result<Outcome, E> {
        let (mut least, mut most) = (Rights::NONE, Rights::ALL);
        'steps: for step in self.by.iter().filter(|step| is_own || !step.own_value) {
            for test in &step.who {
                match holds(*test)? {
                    Some(true) => {}
                    Some(false) => continue 'steps,
                    // The clause may be one that denies, so skipping it would not be safe.
                    None => return Ok(Outcome::DENIED),
                }
            }
            (least, most) = (step.grant.apply(least), step.grant.apply(most));
            if step.then != Then::Continue {
                return Ok(Outcome { least, most, is_final: step.then == Then::Stop });
            }
        }
        // Every rule ends with an implicit "by * none stop".
        Ok(Outcome::DENIED)
    }

    /// Returns the verdict of this rule, whose index is `rule`.
    pub(super) fn verdict<E>(
        &self,
        rule: usize,
        holds: impl Fn(usize) -> Result<Option<bool>, E>,
    ) -> Result<Verdict, E> {
        let outcome = self.outcome(false, &holds)?;
        let own_outcome = if self.own_valued.is_empty() { outcome } else { self.outcome(true, &holds)? };
        Ok(Verdict { rule, outcome, own_outcome })
    }

    /// Returns whether no later rule matters after this verdict.
    pub(super) fn ends_with(&self, verdict: &Verdict) -> bool {
        self.covered.all && self.value.is_none() && verdict.outcome.is_final && verdict.own_outcome.is_final
    }

    /// Returns the attributes whose rights depend on options or values because of this rule.
    pub(super) fn detailed(&self) -> impl Iterator<Item = AttrId> {
        let by_value = self.value.iter().flat_map(|_| self.covered.mentioned());
        self.covered.with_options().chain(by_value).chain(self.own_valued.iter().copied())
    }

    fn effect(&self, id: AttrId, verdict: &Verdict) -> Effect {
        let options = match self.covered.has(Item::Attribute(id)) {
            true => vec![Vec::new()],
            false => self.covered.options(id).cloned().collect(),
        };
        let own_outcome =
            if self.own_valued.binary_search(&id).is_ok() { verdict.own_outcome } else { verdict.outcome };
        Effect { options, value: self.value.clone(), outcome: verdict.outcome, own_outcome }
    }

    pub(super) fn covers_everything(&self) -> bool {
        self.name.is_none() && self.filter.is_none() && self.covered.all && self.own_valued.is_empty()
    }
}

/// The access rules of one version of the directory.
#[derive(Debug)]
pub struct AccessRules {
    pub(super) rules: Vec<Compiled>,
    pub(super) who: Vec<WhoTest>,
    pub(super) targets: Targets,
    /// Whether any rule matches DNs with a regular expression.
    pub(super) by_text: bool,
    /// Whether any rule selects entries by their DNs.
    pub(super) by_name: bool,
    /// Whether any condition is about the connection.
    pub(crate) by_peer: bool,
    /// The rights on the entries that no rule selects by DN, if they are that simple.
    pub(super) general: Option<Arc<Plain>>,
    /// The same for each zone of `targets`, computed on first use.
    pub(super) zoned: Box<[OnceLock<Option<Arc<Plain>>>]>,
    /// The number of zones that have asked for tables of their own.
    pub(super) zones_asked: AtomicUsize,
    /// By attribute id, whether all anonymous clients and all users may filter on it everywhere.
    pub(super) searchable: Box<[OnceLock<[bool; 2]>]>,
    /// The rights on `entry` or `children` that a rule can grant, without and with a bind.
    pub(super) grantable: [Rights; 2],
}

impl AccessRules {
    /// Returns whether some rule sets the rights on `attribute` apart from those on others.
    pub(crate) fn mentions(&self, attribute: AttrId) -> bool {
        self.rules.iter().any(|rule| rule.covered.mentioned().any(|id| id == attribute))
    }

    /// Returns whether the rules name the attribute, and may mean only the entries that have it:
    /// one names it for some DNs, or any has a filter.
    pub(crate) fn mentions_selectively(&self, attribute: AttrId) -> bool {
        let local = self.rules.iter().filter(|rule| rule.name.is_some());
        local.flat_map(|rule| rule.covered.mentioned()).any(|id| id == attribute)
            || self.mentions(attribute) && self.rules.iter().any(|rule| rule.filter.is_some())
    }

    /// Returns whether the rules test `memberOf`, or name a dynamic group.
    pub(crate) fn use_groups(&self, groups: &GroupRules, schema: &Schema) -> bool {
        self.rules.iter().flat_map(|rule| &rule.filter).any(|filter| groups.are_tested_by(filter))
            || self.who.iter().any(|test| match test {
                WhoTest::Group { attribute, .. } | WhoTest::MadeGroup { attribute, .. } => {
                    lists_urls(attribute, schema)
                }
                WhoTest::Set { set, .. } => set.reads(&|id| id == groups.member_of),
                _ => false,
            })
    }

    /// Returns whether the rights on an entry can depend on its values of `attribute`.
    pub(crate) fn depends_on(&self, attribute: AttrId, schema: &Schema) -> bool {
        let covers = |id| schema.subtypes(id).contains(&attribute);
        self.rules.iter().flat_map(|rule| &rule.filter).any(|filter| filter.mentions(attribute))
            || self.who.iter().any(|test| match test.bare() {
                WhoTest::Attribute(name) => schema.attribute(name).is_some_and(|own| covers(own.id)),
                WhoTest::Set { set, .. } => set.reads(&covers),
                _ => false,
            })
    }

    /// Compiles `rules` as the first release did, where `@extensibleObject` covered nothing. All
    /// nodes must decide alike until the feature level rises.
    pub(crate) fn as_first_release(mut rules: Vec<Rule>, schema: &Schema) -> AccessRules {
        for name in rules.iter_mut().flat_map(|rule| &mut rule.to.attributes) {
            if name.strip_prefix('@').is_some_and(|class| is_extensible(class, schema)) {
                name.replace_range(..1, "!");
            }
        }
        AccessRules::new(&rules, schema)
    }

    /// Compiles rules against a schema. An attribute type or class that the schema lacks matches
    /// nothing until its definition is added.
    pub fn new(rules: &[Rule], schema: &Schema) -> AccessRules {
        let mut conditions = Conditions::default();
        let compile = |rule| compile(rule, &mut conditions, schema, true).expect("a lenient reading refuses nothing");
        let rules: Vec<Compiled> = rules.iter().map(compile).collect();
        let who = conditions.tests;
        let of_entries = || rules.iter().filter(|rule| !rule.of_server);
        let grantable = [false, true].map(|is_bound| {
            let rules = of_entries().filter(|rule| rule.covered.has(Item::Entry) || rule.covered.has(Item::Children));
            let steps = rules.flat_map(|rule| &rule.by);
            let steps = steps.filter(|step| step.who.iter().all(|test| who[*test].is_possible(is_bound)));
            steps.fold(Rights::NONE, |rights, step| rights.with(step.grant.apply(Rights::NONE)))
        });
        let targets = Targets::new(rules.iter().map(|rule| rule.name.as_ref()));
        let mut made = AccessRules {
            // Expanded patterns need no check here, since their rule's target is always a regex.
            by_text: rules.iter().any(|rule| matches!(rule.name, Some(NameTest::Regex(_))))
                || who.iter().any(|test| matches!(test.bare(), WhoTest::Name(NameTest::Regex(_)))),
            by_name: of_entries().any(|rule| rule.name.is_some()),
            by_peer: who.iter().any(|test| matches!(test, WhoTest::Peer(_))),
            general: None,
            zoned: (0..targets.zones()).map(|_| OnceLock::new()).collect(),
            zones_asked: AtomicUsize::new(0),
            searchable: (0..=schema.max_attribute_id()).map(|_| OnceLock::new()).collect(),
            targets,
            grantable,
            rules,
            who,
        };
        let general: Vec<usize> = (0..made.rules.len()).filter(|number| made.rules[*number].name.is_none()).collect();
        made.general = made.plain_tables(&general).map(Arc::new);
        made
    }

    /// Checks that `rules` compile against the schema.
    ///
    /// # Errors
    /// Returns a message that lists the invalid rules.
    pub fn check(rules: &[Rule], schema: &Schema) -> Result<(), String> {
        let error_of = |rule: &Rule| {
            Some(format!(
                "{:.200}: {}",
                rule.to_string(),
                compile(rule, &mut Conditions::default(), schema, false).err()?
            ))
        };
        let errors: Vec<String> = rules.iter().filter_map(error_of).take(ERRORS_MAX).collect();
        if errors.is_empty() { Ok(()) } else { Err(errors.join("\n")) }
    }

    /// Returns the errors of [`Self::check`] with their lines, if `text` parses and has any.
    pub(crate) fn errors_by_line(text: &str, schema: &Schema) -> Option<String> {
        let mut errors = Vec::new();
        for (rule, line) in parse(text).ok()?.into_iter().zip(rule_lines(text)) {
            if let Err(message) = AccessRules::check(&[rule], schema) {
                errors.push(ParseError { line, message }.to_string());
            }
        }
        errors.truncate(ERRORS_MAX);
        if errors.is_empty() { None } else { Some(errors.join("\n")) }
    }

    /// Computes the rights on an entry from the verdicts of the rules that match it. `own_name`
    /// returns the client's DN.
    pub(super) fn table(&self, verdicts: &[Verdict], own_name: impl FnOnce() -> Option<NormDn>) -> Table {
        let decide = |item| self.decide(item, verdicts).0;
        let rules = || verdicts.iter().map(|verdict| &self.rules[verdict.rule]);
        let sorted = |mut ids: Vec<AttrId>| {
            ids.sort_unstable();
            ids.dedup();
            ids
        };
        let detailed = sorted(rules().flat_map(Compiled::detailed).collect());
        let mentioned =
            sorted(rules().flat_map(|rule| rule.covered.mentioned()).chain(detailed.iter().copied()).collect());
        let detail =
            |id| Detail { id, effects: rules().zip(verdicts).map(|(rule, own)| rule.effect(id, own)).collect() };
        Table {
            entry: decide(Item::Entry),
            children: decide(Item::Children),
            rest: decide(Item::Rest),
            special: mentioned.into_iter().map(|id| (id, decide(Item::Attribute(id)))).collect(),
            details: detailed.into_iter().map(detail).collect(),
            own_name: if verdicts.iter().any(|own| own.outcome != own.own_outcome) { own_name() } else { None },
        }
    }

    /// Returns the rights on `item` as a whole, and the deciding rule.
    pub(super) fn decide(&self, item: Item<'_>, verdicts: &[Verdict]) -> (Rights, Option<&Compiled>) {
        let mut rights = Rights::NONE;
        for Verdict { rule, outcome, .. } in verdicts {
            let rule = &self.rules[*rule];
            if rule.value.is_none() && rule.covered.has(item) {
                rights = outcome.apply(rights);
                if outcome.is_final {
                    return (rights, Some(rule));
                }
            }
        }
        (Rights::NONE, None)
    }
}

/// The conditions of all rules. Equal ones share a number, so that a request tests them once.
#[derive(Default)]
struct Conditions<'r> {
    tests: Vec<WhoTest>,
    /// The flag tells whether the rule has captures to expand.
    numbers: HashMap<(&'r Who, bool), usize>,
}

impl<'r> Conditions<'r> {
    fn number(&mut self, source: (&'r Who, bool), test: WhoTest) -> usize {
        *self.numbers.entry(source).or_insert_with(|| {
            self.tests.push(test);
            self.tests.len() - 1
        })
    }
}

/// Compiles one rule, and adds its conditions to `who`. A `lenient` reading turns the parts that
/// do not fit the schema into ones that match nothing.
fn compile<'r>(rule: &'r Rule, who: &mut Conditions<'r>, schema: &Schema, lenient: bool) -> Result<Compiled, String> {
    let Target { dn, filter, attributes, value } = &rule.to;
    let name = match dn {
        None => None,
        Some(dn) => match NameTest::new(dn.style, &dn.text, schema) {
            Err(error) if !lenient => return Err(error),
            name => Some(name.unwrap_or(NameTest::Nothing)),
        },
    };
    let filter = match filter.as_deref().map(Filter::parse) {
        Some(Err(error)) if !lenient => return Err(error.to_string()),
        None => None,
        Some(filter) => Some(filter.map_or(ResolvedFilter::Undefined, |filter| filter.resolve(schema))),
    };
    let mut covered = if lenient {
        let known = |name: &&String| Covered::new(std::slice::from_ref(*name), schema).is_ok();
        let known: Vec<String> = attributes.iter().filter(known).cloned().collect();
        if known.is_empty() && !attributes.is_empty() { Covered::default() } else { Covered::new(&known, schema)? }
    } else {
        Covered::new(attributes, schema)?
    };
    let value = match value.as_ref().map(|value| ValueTest::new(value, attributes, schema)).transpose() {
        Ok(value) => value.map(Arc::new),
        Err(error) if !lenient => return Err(error),
        Err(_) => {
            covered = Covered::default();
            None
        }
    };
    let has_matched = matches!(name, Some(NameTest::Regex(_)));
    let mut by = Vec::new();
    for Clause { who: conditions, own_value, grant, then } in &rule.by {
        let mut tests = Vec::new();
        for condition in conditions {
            let test = match WhoTest::new(condition, has_matched, schema) {
                Err(error) if !lenient => return Err(error),
                // With "self", slapd also admits a client that is about to add its name.
                Ok(_) if *own_value && matches!(condition, Who::DnAttribute(_)) => continue,
                test => test.unwrap_or(WhoTest::NOBODY),
            };
            tests.push(who.number((condition, has_matched), test));
        }
        by.push(Step { who: tests, own_value: *own_value, grant: *grant, then: *then });
    }
    let mut own_valued = Vec::new();
    if by.iter().any(|step| step.own_value) {
        let is_covered = |id: &AttrId| covered.has(Item::Attribute(*id)) || covered.options(*id).next().is_some();
        own_valued
            .extend(schema.attributes().filter(|own| own.syntax.is_dn_valued()).map(|own| own.id).filter(is_covered));
        own_valued.sort_unstable();
    }
    let of_server = match (&name, Dn::parse(SUBSCHEMA_DN).and_then(|dn| dn.normalize(schema))) {
        (Some(NameTest::Base(name)), Ok(subschema)) => name.is_root() || *name == subschema,
        _ => false,
    };
    Ok(Compiled { name, filter, covered, value, own_valued, by, text: rule.to_string(), of_server })
}

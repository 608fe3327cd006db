//! Compiles access rules against a schema, and computes tables of rights from them.

use super::parse::{ERRORS_MAX, ParseError, parse, rule_lines};
use super::rights::{Grant, Rights};
use super::rule::{Clause, Pattern, Rule, Style, Target, Then, Who};
use super::tagged::{Effect, Tagged};
use crate::groups::{GroupRules, Link};
use crate::tree::well_known::{EXTENSIBLE_OBJECT, SUBSCHEMA_DN};
use bindery_model::dn::{Dn, NormDn};
use bindery_model::entry::{AttributeDescription, covers_options};
use bindery_model::filter::{Filter, ResolvedFilter};
use bindery_model::schema::{AttrId, Schema};
use regex::{Regex, RegexBuilder};

/// The memory limit for a compiled regular expression. It is ample for DN patterns, and bounds
/// hostile ones.
const REGEX_BYTES_MAX: usize = 256 << 10;

/// A client's rights on an entry. Entries that match the same rules and conditions share a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Table {
    /// Rights on the entry itself.
    pub entry: Rights,
    /// Rights on the pseudo-attribute `children`, which are needed to add or delete a child.
    pub children: Rights,
    /// Rights on the attributes that no rule mentions.
    rest: Rights,
    /// Rights on the attributes that some rule mentions, sorted by id.
    special: Vec<(AttrId, Rights)>,
    /// The attributes that some rule names with options.
    tagged: Vec<Tagged>,
}

/// The table of the administrator, who bypasses the rules.
pub(crate) static EVERYTHING: Table =
    Table { entry: Rights::ALL, children: Rights::ALL, rest: Rights::ALL, special: Vec::new(), tagged: Vec::new() };

impl Table {
    /// Returns the rights on the attribute with this type and these options.
    pub fn on(&self, description: &AttributeDescription) -> Rights {
        self.with_options(description.id, &description.options)
    }

    /// See [`Self::on`].
    pub(crate) fn with_options(&self, attribute: AttrId, options: &[String]) -> Rights {
        self.tagged(attribute).map_or_else(|| self.rights(attribute), |tagged| tagged.rights(options))
    }

    /// Returns whether the rights on an attribute can depend on its options.
    pub(crate) fn is_tagged(&self, attribute: AttrId) -> bool {
        self.tagged(attribute).is_some()
    }

    /// Returns the rights on an attribute without options, and with each list that a rule names.
    pub(crate) fn variants(&self, attribute: AttrId) -> impl Iterator<Item = Rights> {
        let tagged = self.tagged(attribute).into_iter();
        tagged.flat_map(|own| own.variants().map(move |options| own.rights(options))).chain([self.rights(attribute)])
    }

    fn tagged(&self, attribute: AttrId) -> Option<&Tagged> {
        self.tagged.iter().find(|tagged| tagged.id == attribute)
    }

    /// Returns the rights on an attribute without options.
    pub fn rights(&self, attribute: AttrId) -> Rights {
        let at = self.special.binary_search_by_key(&attribute.0, |(id, _)| id.0);
        at.map_or(self.rest, |at| self.special[at].1)
    }

    /// Returns whether the client may learn that the entry exists. Write access to one attribute,
    /// such as the client's own password, is enough.
    pub fn discloses_entry(&self) -> bool {
        let mut attributes = self.special.iter().flat_map(|(id, _)| self.variants(*id)).chain([self.rest]);
        self.entry != Rights::NONE || attributes.any(|rights| rights.has_any(Rights::WRITE))
    }

    /// Returns whether this table grants read access to everything that `other` does.
    pub(crate) fn shows_all_of(&self, other: &Table) -> bool {
        let covers = |own: Rights, other: Rights| own.has(Rights::READ) || !other.has(Rights::READ);
        let mut special = self.special.iter().chain(&other.special);
        covers(self.entry, other.entry)
            && covers(self.rest, other.rest)
            && special.all(|(id, _)| covers(self.rights(*id), other.rights(*id)))
            && self.tagged.iter().chain(&other.tagged).all(|own| {
                own.variants()
                    .all(|options| covers(self.with_options(own.id, options), other.with_options(own.id, options)))
            })
    }

    /// Returns whether the attributes that no rule mentions are readable.
    pub fn sees_rest(&self) -> bool {
        self.rest.has(Rights::READ)
    }

    /// Returns the attributes whose readability is the opposite of [`Self::sees_rest`].
    pub fn exceptions(&self) -> impl Iterator<Item = AttrId> {
        let rest = self.sees_rest();
        self.special.iter().filter(move |(_, rights)| rights.has(Rights::READ) != rest).map(|(id, _)| *id)
    }
}

/// A compiled DN pattern.
#[derive(Debug, Clone)]
pub(super) enum NameTest {
    Base(NormDn),
    OneLevel(NormDn),
    Subtree(NormDn),
    Children(NormDn),
    Regex(Regex),
    /// Matches no DN. It replaces a pattern that could not be compiled.
    Nothing,
}

/// A DN that has been prepared for matching against rules.
#[derive(Debug, Default)]
pub(super) struct TestedName {
    pub(super) norm: NormDn,
    /// The text that regular expressions match, or empty if the rules have none. It is the
    /// [`matched_text`] of [`Dn::uniform`], so that an entry named `commonName=x` or `2.5.4.3=x`
    /// cannot evade a rule about `cn=x`.
    pub(super) text: String,
}

/// Formats a DN for regular expressions, as slapd does. Separators inside values are hex-escaped,
/// since `cn=x\,uid\=ada,dc=y` could otherwise pass for `uid=ada,dc=y`.
fn matched_text(dn: &Dn) -> String {
    let mut out = String::new();
    for (at, rdn) in dn.rdns().iter().enumerate() {
        out.push_str(if at > 0 { "," } else { "" });
        for (at, ava) in rdn.avas().iter().enumerate() {
            out.push_str(if at > 0 { "+" } else { "" });
            out.extend([ava.attribute(), "="]);
            let value = String::from_utf8_lossy(ava.value());
            let last = value.chars().count().saturating_sub(1);
            for (at, letter) in value.chars().enumerate() {
                let is_escaped = match letter {
                    ',' | '+' | '"' | '\\' | '<' | '>' | ';' | '=' => true,
                    '#' => at == 0,
                    ' ' => at == 0 || at == last,
                    _ => letter.is_ascii_control(),
                };
                match is_escaped {
                    true => out.push_str(&format!("\\{:02X}", u32::from(letter))),
                    false => out.push(letter),
                }
            }
        }
    }
    out
}

impl NameTest {
    pub(super) fn new(style: Style, text: &str, schema: &Schema) -> Result<NameTest, String> {
        if style == Style::Regex {
            let regex = RegexBuilder::new(text).case_insensitive(true).size_limit(REGEX_BYTES_MAX).build();
            return regex.map(NameTest::Regex).map_err(|error| format!("{text:?}: {error}"));
        }
        let norm = Dn::parse(text).and_then(|dn| dn.normalize(schema)).map_err(|error| format!("{text:?}: {error}"))?;
        Ok(match style {
            Style::Base | Style::Regex => NameTest::Base(norm),
            Style::OneLevel => NameTest::OneLevel(norm),
            Style::Subtree => NameTest::Subtree(norm),
            Style::Children => NameTest::Children(norm),
        })
    }

    pub(super) fn matches(&self, TestedName { norm, text }: &TestedName) -> bool {
        match self {
            NameTest::Base(own) => norm == own,
            NameTest::OneLevel(parent) => norm.rdns().len() == parent.rdns().len() + 1 && norm.is_under(parent),
            NameTest::Subtree(top) => norm.is_under(top),
            NameTest::Children(top) => norm != top && norm.is_under(top),
            NameTest::Regex(regex) => regex.is_match(text),
            NameTest::Nothing => false,
        }
    }
}

/// The attributes that a rule covers.
#[derive(Debug, Clone, Default)]
struct Covered {
    /// The rule covers everything, as it does without an `attrs=` list.
    all: bool,
    entry: bool,
    children: bool,
    /// Sorted by id.
    ids: Vec<AttrId>,
    /// The attributes of each `!class`. The rule covers all others.
    all_but: Vec<Vec<AttrId>>,
    /// Attributes that are covered only if they have these options.
    tagged: Vec<AttributeDescription>,
}

impl Covered {
    fn new(names: &[String], schema: &Schema) -> Result<Covered, String> {
        let mut covered = Covered { all: names.is_empty(), ..Covered::default() };
        for name in names {
            match name.split_at_checked(1) {
                _ if name.eq_ignore_ascii_case("entry") => covered.entry = true,
                _ if name.eq_ignore_ascii_case("children") => covered.children = true,
                // extensibleObject allows every attribute (RFC 4512 4.3).
                Some(("@", class)) if is_extensible(class, schema) => covered.all = true,
                Some(("!", class)) if is_extensible(class, schema) => {}
                Some(("@", class)) => covered.ids.extend(of_class(class, schema)?),
                Some(("!", class)) => covered.all_but.push(of_class(class, schema)?),
                _ if name.contains(';') => {
                    let named =
                        AttributeDescription::parse(name.as_bytes(), schema).map_err(|error| error.to_string())?;
                    // An encoding does not distinguish attributes.
                    let options: Vec<String> = named.options.into_iter().filter(|own| own != "binary").collect();
                    let ids = schema.subtypes(named.id).iter().copied();
                    if options.is_empty() {
                        covered.ids.extend(ids);
                    } else {
                        covered.tagged.extend(ids.map(|id| AttributeDescription { id, options: options.clone() }));
                    }
                }
                _ => {
                    let attribute =
                        schema.attribute(name).ok_or_else(|| format!("there is no attribute type {name:?}"))?;
                    covered.ids.extend(schema.subtypes(attribute.id));
                }
            }
        }
        covered.ids.sort_unstable();
        covered.ids.dedup();
        Ok(covered)
    }

    /// Returns the lists of options with which the rule names an attribute.
    fn options(&self, id: AttrId) -> impl Iterator<Item = &Vec<String>> {
        self.tagged.iter().filter(move |own| own.id == id).map(|own| &own.options)
    }

    fn has(&self, item: Item<'_>) -> bool {
        self.all
            || match item {
                // These belong to no class, so any `!class` covers them.
                Item::Entry => self.entry || !self.all_but.is_empty(),
                Item::Children => self.children || !self.all_but.is_empty(),
                Item::Rest => !self.all_but.is_empty(),
                Item::Described(own) => {
                    self.has(Item::Attribute(own.id))
                        || self
                            .options(own.id)
                            .any(|wanted| covers_options(wanted, own.options.iter().map(String::as_str)))
                }
                Item::Attribute(id) => {
                    self.ids.binary_search(&id).is_ok()
                        || self.all_but.iter().any(|class| class.binary_search(&id).is_err())
                }
            }
    }
}

fn is_extensible(class: &str, schema: &Schema) -> bool {
    schema.object_class(class).is_some_and(|class| class.oid == EXTENSIBLE_OBJECT)
}

/// Returns the sorted ids of the attributes that a class and its superclasses require or allow,
/// including subtypes.
fn of_class(name: &str, schema: &Schema) -> Result<Vec<AttrId>, String> {
    let class = schema.object_class(name).ok_or_else(|| format!("there is no object class {name:?}"))?;
    let ancestors = class.ancestors.iter().filter_map(|id| schema.object_class_by_id(*id));
    let own = std::iter::once(class).chain(ancestors).flat_map(|class| class.must.iter().chain(&class.may));
    let mut ids: Vec<AttrId> = own.flat_map(|id| schema.subtypes(*id)).copied().collect();
    ids.sort_unstable();
    ids.dedup();
    Ok(ids)
}

/// The part of an entry that rights apply to.
#[derive(Debug, Clone, Copy)]
enum Item<'a> {
    Entry,
    Children,
    /// An attribute without options.
    Attribute(AttrId),
    Described(&'a AttributeDescription),
    /// The attributes that no rule mentions.
    Rest,
}

/// A condition on the client. `Own` and the variants after it also depend on the entry.
#[derive(Debug, Clone)]
pub(super) enum WhoTest {
    Anonymous,
    Users,
    Name(NameTest),
    /// The entry `dn` has the object class `class` and lists the client in `attribute`.
    Group {
        dn: NormDn,
        class: String,
        attribute: String,
    },
    Own,
    Attribute(String),
    /// The client's DN matches `pattern`, expanded with the captures from the target of `rule`.
    Made {
        rule: usize,
        pattern: Pattern,
    },
    MadeGroup {
        rule: usize,
        class: String,
        attribute: String,
        dn: String,
    },
}

impl WhoTest {
    pub(super) fn is_of_entry(&self) -> bool {
        matches!(self, WhoTest::Own | WhoTest::Attribute(_) | WhoTest::Made { .. } | WhoTest::MadeGroup { .. })
    }

    /// Compiles a condition. `has_matched` says whether the rule's target is a regular expression,
    /// and so provides captures to expand.
    fn new(rule: usize, who: &Who, has_matched: bool, schema: &Schema) -> Result<WhoTest, String> {
        if let Who::Dn(made) | Who::Group { dn: made, .. } = who
            && made.expand
            && !has_matched
        {
            return Err(format!("{:?}: there is nothing to expand, since the target has no \"dn.regex=\"", made.text));
        }
        Ok(match who {
            Who::Anonymous => WhoTest::Anonymous,
            Who::Users => WhoTest::Users,
            Who::Own => WhoTest::Own,
            Who::Dn(pattern) if pattern.expand => WhoTest::Made { rule, pattern: pattern.clone() },
            Who::Dn(pattern) => WhoTest::Name(NameTest::new(pattern.style, &pattern.text, schema)?),
            Who::DnAttribute(name) => {
                schema.attribute(name).ok_or_else(|| format!("there is no attribute type {name:?}"))?;
                WhoTest::Attribute(name.clone())
            }
            Who::Group { class, attribute, dn } => {
                schema.object_class(class).ok_or_else(|| format!("there is no object class {class:?}"))?;
                let named = schema.attribute(attribute);
                let named = named.ok_or_else(|| format!("there is no attribute type {attribute:?}"))?;
                if !named.syntax.is_dn_valued() && !lists_urls(attribute, schema) {
                    return Err(format!("{attribute} does not list members by their names"));
                }
                let (class, attribute) = (class.clone(), attribute.clone());
                if dn.expand {
                    return Ok(WhoTest::MadeGroup { rule, class, attribute, dn: dn.text.clone() });
                }
                let norm = Dn::parse(&dn.text).and_then(|dn| dn.normalize(schema));
                WhoTest::Group { dn: norm.map_err(|error| format!("{:?}: {error}", dn.text))?, class, attribute }
            }
        })
    }
}

#[derive(Debug, Clone)]
pub(super) struct Step {
    /// Indexes into [`AccessRules::who`]. All these conditions must hold.
    pub(super) who: Vec<usize>,
    grant: Grant,
    pub(super) then: Then,
}

#[derive(Debug, Clone)]
pub(super) struct Compiled {
    pub(super) name: Option<NameTest>,
    pub(super) filter: Option<ResolvedFilter>,
    covered: Covered,
    pub(super) by: Vec<Step>,
    /// The rule as text, for explaining decisions.
    text: String,
    /// Whether the rule targets only the root DSE or the subschema subentry.
    of_server: bool,
}

impl Compiled {
    /// Applies the clauses to `rights`. The flag is false if later rules apply too.
    fn apply(&self, mut rights: Rights, who: &[bool]) -> (Rights, bool) {
        for step in self.by.iter().filter(|step| step.who.iter().all(|test| who[*test])) {
            rights = step.grant.apply(rights);
            if step.then != Then::Continue {
                return (rights, step.then == Then::Stop);
            }
        }
        // Every rule ends with an implicit "by * none stop".
        (Rights::NONE, true)
    }

    fn effect(&self, id: AttrId, who: &[bool]) -> Effect {
        let options = match self.covered.has(Item::Attribute(id)) {
            true => vec![Vec::new()],
            false => self.covered.options(id).cloned().collect(),
        };
        let (granted, is_final) = self.apply(Rights::NONE, who);
        Effect { options, granted, revoked: Rights::ALL.without(self.apply(Rights::ALL, who).0), is_final }
    }

    pub(super) fn covers_everything(&self) -> bool {
        self.name.is_none() && self.filter.is_none() && self.covered.all
    }
}

/// The access rules of one version of the directory.
#[derive(Debug, Clone)]
pub struct AccessRules {
    pub(super) rules: Vec<Compiled>,
    pub(super) who: Vec<WhoTest>,
    /// The attributes that some rule mentions, sorted by id.
    pub(crate) mentioned: Vec<AttrId>,
    /// Those that some rule names with options, sorted by id.
    pub(super) tagged: Vec<AttrId>,
    /// Whether any rule matches DNs with a regular expression.
    by_text: bool,
    pub(crate) plain: Option<Plain>,
}

/// Precomputed tables for rules that depend only on whether the client has bound, and on whether
/// the entry is the client's own.
#[derive(Debug, Clone)]
pub(crate) struct Plain {
    pub(crate) anonymous: Table,
    pub(crate) other: Table,
    pub(crate) own: Table,
}

impl AccessRules {
    /// Returns whether the rules test `memberOf`, or name a dynamic group.
    pub(crate) fn use_groups(&self, groups: &GroupRules, schema: &Schema) -> bool {
        self.rules.iter().flat_map(|rule| &rule.filter).any(|filter| groups.are_tested_by(filter))
            || self.who.iter().any(|test| match test {
                WhoTest::Group { attribute, .. } | WhoTest::MadeGroup { attribute, .. } => {
                    lists_urls(attribute, schema)
                }
                _ => false,
            })
    }

    /// Returns whether the rights on an entry can depend on its values of `attribute`.
    pub(crate) fn depends_on(&self, attribute: AttrId, schema: &Schema) -> bool {
        let covers =
            |name: &str| schema.attribute(name).is_some_and(|own| schema.subtypes(own.id).contains(&attribute));
        self.rules.iter().flat_map(|rule| &rule.filter).any(|filter| filter.mentions(attribute))
            || self.who.iter().any(|test| matches!(test, WhoTest::Attribute(name) if covers(name)))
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

    /// Returns the index of the first rule that matches `name` and has a clause whose conditions
    /// hold.
    pub(super) fn first_match(&self, name: &TestedName, who: &[bool]) -> Option<usize> {
        self.rules.iter().position(|rule| {
            rule.name.as_ref().is_none_or(|test| test.matches(name))
                && rule.by.iter().any(|step| step.who.iter().all(|test| who[*test]))
        })
    }

    /// Compiles rules against a schema. An attribute type or class that the schema lacks matches
    /// nothing until its definition is added.
    pub fn new(rules: &[Rule], schema: &Schema) -> AccessRules {
        let mut made = AccessRules::empty();
        for rule in rules {
            made.add(rule, schema, true).expect("a lenient reading refuses nothing");
        }
        made.finish();
        made
    }

    fn empty() -> AccessRules {
        AccessRules {
            rules: Vec::new(),
            who: Vec::new(),
            mentioned: Vec::new(),
            tagged: Vec::new(),
            by_text: false,
            plain: None,
        }
    }

    /// Prepares a DN for matching. An invalid DN is treated as the empty DN.
    pub(super) fn tested_name(&self, name: &str, schema: &Schema) -> TestedName {
        let Ok(dn) = Dn::parse(name) else { return TestedName::default() };
        let text = if self.by_text { matched_text(&dn.uniform(schema)) } else { String::new() };
        TestedName { norm: dn.normalize(schema).unwrap_or_default(), text }
    }

    /// Checks that `rules` compile against the schema.
    ///
    /// # Errors
    /// Returns a message that lists the invalid rules.
    pub fn check(rules: &[Rule], schema: &Schema) -> Result<(), String> {
        let mut made = AccessRules::empty();
        let error_of =
            |rule: &Rule| Some(format!("{:.200}: {}", rule.to_string(), made.add(rule, schema, false).err()?));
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

    fn add(&mut self, rule: &Rule, schema: &Schema, lenient: bool) -> Result<(), String> {
        let number = self.rules.len();
        let Target { dn, filter, attributes } = &rule.to;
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
        let covered = if lenient {
            let known = |name: &&String| Covered::new(std::slice::from_ref(*name), schema).is_ok();
            let known: Vec<String> = attributes.iter().filter(known).cloned().collect();
            if known.is_empty() && !attributes.is_empty() { Covered::default() } else { Covered::new(&known, schema)? }
        } else {
            Covered::new(attributes, schema)?
        };
        let has_matched = matches!(name, Some(NameTest::Regex(_)));
        let mut by = Vec::new();
        for Clause { who, grant, then } in &rule.by {
            let mut tests = Vec::new();
            for who in who {
                let test = match WhoTest::new(number, who, has_matched, schema) {
                    Err(error) if !lenient => return Err(error),
                    test => test.unwrap_or(WhoTest::Name(NameTest::Nothing)),
                };
                tests.push(self.who.len());
                self.who.push(test);
            }
            by.push(Step { who: tests, grant: *grant, then: *then });
        }
        let of_server = match (&name, Dn::parse(SUBSCHEMA_DN).and_then(|dn| dn.normalize(schema))) {
            (Some(NameTest::Base(name)), Ok(subschema)) => name.is_root() || *name == subschema,
            _ => false,
        };
        self.mentioned.extend(covered.ids.iter().chain(covered.all_but.iter().flatten()));
        self.tagged.extend(covered.tagged.iter().map(|own| own.id));
        self.rules.push(Compiled { name, filter, covered, by, text: rule.to_string(), of_server });
        Ok(())
    }

    fn finish(&mut self) {
        self.tagged.sort_unstable();
        self.tagged.dedup();
        self.mentioned.extend(&self.tagged);
        self.mentioned.sort_unstable();
        self.mentioned.dedup();
        // Expanded patterns need no check here, since their rule's target is always a regex.
        self.by_text = self.rules.iter().any(|rule| matches!(rule.name, Some(NameTest::Regex(_))))
            || self.who.iter().any(|test| matches!(test, WhoTest::Name(NameTest::Regex(_))));
        let of_entries = self.rules.iter().filter(|rule| !rule.of_server);
        let everywhere = of_entries.clone().all(|rule| rule.name.is_none() && rule.filter.is_none());
        let simple = |test: &usize| matches!(self.who[*test], WhoTest::Anonymous | WhoTest::Users | WhoTest::Own);
        if everywhere && of_entries.flat_map(|rule| &rule.by).flat_map(|step| &step.who).all(simple) {
            let applies: Vec<bool> = self.rules.iter().map(|rule| !rule.of_server).collect();
            let table = |bound: bool, own: bool| {
                let holds = |test: &WhoTest| match test {
                    WhoTest::Anonymous => !bound,
                    WhoTest::Users => bound,
                    _ => own,
                };
                self.table(&applies, &self.who.iter().map(holds).collect::<Vec<_>>())
            };
            self.plain =
                Some(Plain { anonymous: table(false, false), other: table(true, false), own: table(true, true) });
        }
    }

    /// Computes the rights on an entry. `applies` marks the rules that match the entry, and `who`
    /// marks the conditions that hold.
    pub(super) fn table(&self, applies: &[bool], who: &[bool]) -> Table {
        let decide = |item| self.decide(item, applies, who).0;
        let rest = decide(Item::Rest);
        let applying = || self.rules.iter().zip(applies).filter(|(_, applies)| **applies).map(|(rule, _)| rule);
        let tagged = |&id: &AttrId| Tagged { id, effects: applying().map(|rule| rule.effect(id, who)).collect() };
        Table {
            entry: decide(Item::Entry),
            children: decide(Item::Children),
            rest,
            tagged: self.tagged.iter().map(tagged).collect(),
            special: self.mentioned.iter().map(|id| (*id, decide(Item::Attribute(*id)))).collect(),
        }
    }

    /// Returns the rights on `item`, and the index of the deciding rule.
    fn decide(&self, item: Item<'_>, applies: &[bool], who: &[bool]) -> (Rights, Option<usize>) {
        let mut rights = Rights::NONE;
        for (number, rule) in self.rules.iter().enumerate().filter(|(number, _)| applies[*number]) {
            if !rule.covered.has(item) {
                continue;
            }
            let is_final;
            (rights, is_final) = rule.apply(rights, who);
            if is_final {
                return (rights, Some(number));
            }
        }
        (Rights::NONE, None)
    }

    /// Returns the text of the rule that decides access to `attribute`, or to the entry itself if
    /// `attribute` is `None`.
    pub(super) fn deciding(
        &self,
        attribute: Option<&AttributeDescription>,
        applies: &[bool],
        who: &[bool],
    ) -> Option<&str> {
        let item = attribute.map_or(Item::Entry, Item::Described);
        self.decide(item, applies, who).1.map(|number| self.rules[number].text.as_str())
    }

    /// Returns the rights on the root DSE or the subschema subentry. Everyone may read them unless
    /// a rule targets them by DN.
    pub(super) fn of_server(&self, name: &TestedName, who: &[bool]) -> Rights {
        let applies: Vec<bool> =
            self.rules.iter().map(|rule| rule.name.as_ref().is_some_and(|test| test.matches(name))).collect();
        match self.decide(Item::Entry, &applies, who) {
            (_, None) => Rights::READ_LEVEL,
            (rights, Some(_)) => rights,
        }
    }

    /// Returns whether some rule could grant any of `wanted` on `entry` or `children`. `possible`
    /// says which conditions could hold for the client.
    pub(super) fn may_grant(&self, wanted: Rights, possible: impl Fn(&WhoTest) -> bool) -> bool {
        let of_entries = self.rules.iter().filter(|rule| !rule.of_server);
        let of_entries = of_entries.filter(|rule| rule.covered.has(Item::Entry) || rule.covered.has(Item::Children));
        let mut steps = of_entries.flat_map(|rule| &rule.by).filter(|step| step.grant.may_bring(wanted));
        steps.any(|step| step.who.iter().all(|test| possible(&self.who[*test])))
    }

    /// Returns whether the rules certainly grant search access to `attribute` in every entry.
    /// `holds` evaluates a condition, or returns `None` if it depends on the entry.
    pub(super) fn may_search_everywhere(&self, attribute: AttrId, holds: impl Fn(usize) -> Option<bool>) -> bool {
        for rule in self.rules.iter().filter(|rule| !rule.of_server && rule.covered.has(Item::Attribute(attribute))) {
            let mut sure = false;
            for step in &rule.by {
                // Every clause that could match the client must grant search access and stop.
                if step.then != Then::Stop || !matches!(step.grant, Grant::Set(rights) if rights.has(Rights::SEARCH)) {
                    if step.who.iter().any(|test| holds(*test) == Some(false)) {
                        continue;
                    }
                    return false;
                }
                if step.who.iter().all(|test| holds(*test) == Some(true)) {
                    sure = true;
                    break;
                }
            }
            match (sure, rule.name.is_none() && rule.filter.is_none()) {
                (true, true) => return true,
                (true, false) => {}
                (false, _) => return false,
            }
        }
        false
    }
}

pub(super) fn lists_urls(attribute: &str, schema: &Schema) -> bool {
    schema.attribute(attribute).is_some_and(|own| Link::of(own, schema) == Some(Link::Url))
}

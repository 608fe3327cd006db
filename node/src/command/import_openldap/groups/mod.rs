//! Converts the overlays memberof, dynlist, dyngroup, autogroup and refint into the settings for
//! groups and references.

use bindery_directory::KnownSetting;
use bindery_directory::access::{self as rules, Rule, Who};
use bindery_model::filter::Filter;
use bindery_model::schema::{AttrId, Schema};

use super::directives::Directive;
use super::layout::Layout;
use super::report::Notes;
use super::report::Outcome::{Needless, Open, Taken};
use super::{access, known};
use crate::admin::rule_needs;

const KINDS: &str = "groups.member_of";
const REFERENCES: &str = "references.attributes";
const PLACEHOLDER: &str = "references.placeholder";
const OVERLAYS: [&str; 5] = ["memberof", "refint", "dynlist", "dyngroup", "autogroup"];
/// The keys that do not start with their overlay's name. Most come from slapd 2.4.
const OTHER_KEYS: [&str; 5] = ["dlattrset", "attrpair", "dgattrpair", "agattrset", "agmemberofad"];

/// Returns whether this module converts the directive and reports on it.
pub fn handles(directive: &Directive) -> bool {
    let key = directive.key();
    OTHER_KEYS.contains(&&*key) || OVERLAYS.iter().any(|name| key.starts_with(name) || opens(directive, name))
}

fn opens(directive: &Directive, overlay: &str) -> bool {
    directive.key() == "overlay" && known::overlay_name(directive.first()) == overlay
}

/// What the overlays of all databases ask for.
pub struct Groups<'a> {
    schema: &'a Schema,
    /// The kinds of group, as `CLASS:ATTRIBUTE`. Empty if the default applies.
    kinds: Vec<String>,
    references: Vec<String>,
    placeholder: Option<String>,
    /// The kinds that slapd expanded or evaluated, but did not show in `memberOf`.
    dynamic: Vec<(&'a Directive, String)>,
    /// The attributes that slapd computed, and whose values will differ.
    differing: Vec<AttrId>,
}

impl<'a> Groups<'a> {
    /// Converts the overlays, and notes every difference from slapd.
    pub fn collect(layout: &Layout<'a>, schema: &'a Schema, notes: &mut Notes) -> Groups<'a> {
        let (kinds, references, dynamic, differing) = Default::default();
        let mut groups = Groups { schema, kinds, references, placeholder: None, dynamic, differing };
        for section in layout.databases.iter().map(|database| &database.directives).chain([&layout.global]) {
            // A database can have several instances of memberof, each with its own directives.
            for instance in section.chunk_by(|_, next| !opens(next, "memberof")) {
                if opens(instance[0], "memberof") {
                    groups.member_of(instance, notes);
                }
            }
            for directive in section.iter().filter(|one| handles(one)) {
                if let Err(why) = groups.directive(directive, notes) {
                    notes.add(directive, Open, why);
                }
                if directive.key() == "overlay" && layout.databases.len() > 1 {
                    notes.add(directive, Open, "groups and references now work in and across all naming contexts");
                }
            }
            if section.iter().any(|one| opens(one, "nestgroup")) {
                groups.differs("memberOf");
            }
            access::among(section).into_iter().for_each(|rule| groups.named_by(rule));
        }
        if let Some(first) = layout.databases.first() {
            groups.finish_kinds(first.opening, notes);
            groups.finish_references(first.opening, notes);
        }
        groups
    }

    /// Returns the lines for the settings file.
    pub fn settings(&self) -> impl Iterator<Item = String> {
        let placeholder = self.placeholder.clone().unwrap_or_default();
        [(KINDS, self.kinds.join(" ")), (REFERENCES, self.references.join(" ")), (PLACEHOLDER, placeholder)]
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
            .map(|(name, value)| format!("set {name} {value}"))
    }

    /// Checks that an access rule sees the same memberships as it did in slapd.
    pub fn check_rule(&self, rule: &Rule) -> Result<(), String> {
        let filter = rule.to.filter.as_deref().and_then(|text| Some(Filter::parse(text).ok()?.resolve(self.schema)));
        for attribute in self.differing.iter().filter_map(|id| self.schema.attribute_by_id(*id)) {
            let is_in_filter = filter.as_ref().is_some_and(|filter| filter.mentions(attribute.id));
            if is_in_filter || rules::set_reads(rule, attribute.id, self.schema) {
                let part = if is_in_filter { "filter" } else { "set" };
                return Err(format!("its {part} needs {}, whose values may differ from slapd's", attribute.name()));
            }
        }
        for (class, attribute) in named_groups(rule) {
            let kind = self.kind(class, attribute);
            if rule_needs::lists_urls(attribute, self.schema) {
                if !self.kinds.contains(&kind) {
                    return Err(format!("{KINDS} lacks {kind}"));
                }
            } else if let Some(url) = self.url_attribute(class) {
                return Err(format!("it would miss dynamic members: name the group as group/{class}/{url}"));
            }
        }
        Ok(())
    }

    /// Returns the attribute with the URLs, if the groups of this class are dynamic.
    fn url_attribute(&self, class: &str) -> Option<&str> {
        let start = self.kind(class, "");
        let mut attributes = self.kinds.iter().filter_map(|kind| kind.strip_prefix(&start));
        attributes.find(|name| rule_needs::lists_urls(name, self.schema))
    }

    /// Converts one instance of the overlay memberof.
    fn member_of(&mut self, instance: &[&'a Directive], notes: &mut Notes) {
        let value = |key, default| instance.iter().rfind(|one| one.key() == key).map_or(default, |one| one.first());
        let member = value("memberofmemberad", "member");
        let kind = self.kind(value("memberofgroupoc", "groupOfNames"), member);
        let mut converted = self.show(&kind, value("memberofmemberofad", "memberOf"));
        if ["true", "on", "yes"].contains(&&*value("memberofrefint", "").to_ascii_lowercase()) {
            converted = converted.and(self.refer(member));
        }
        let (outcome, text) = match converted {
            Ok(()) => (Taken, format!("memberOf lists the groups of the kind {kind}")),
            Err(why) => (Open, why),
        };
        let parts = instance.iter().filter(|one| is_part_of_instance(one));
        parts.for_each(|directive| notes.add(directive, outcome, &text));
    }

    fn directive(&mut self, directive: &'a Directive, notes: &mut Notes) -> Result<(), String> {
        let (outcome, text) = match (&*directive.key(), &directive.words[..]) {
            _ if is_part_of_instance(directive) => return Ok(()),
            ("overlay", _) => (Needless, "dynamic groups and referential integrity are built in"),
            ("memberofdangling", [mode]) if mode.eq_ignore_ascii_case("ignore") => {
                (Needless, "a group may list an entry that does not exist, as in slapd")
            }
            ("memberofdangling" | "memberofdanglingerror", _) => {
                (Open, "Bindery neither refuses nor drops a member that does not exist")
            }
            ("memberofdn" | "memberofaddcheck", _) => (Needless, "Bindery computes memberOf whenever it is read"),
            ("refintattribute" | "refintattributes", names @ [_, ..]) => {
                // Convert the other names even if one fails.
                let refused: Vec<String> = names.iter().filter_map(|name| self.refer(name).err()).collect();
                if !refused.is_empty() {
                    return Err(refused.join("; "));
                }
                (Taken, "references follow renames and deletions (from feature level 2)")
            }
            ("refintnothing", _) => {
                let name = checked(PLACEHOLDER, directive.first(), self.schema)?;
                if !self.placeholder.get_or_insert_with(|| name.clone()).eq_ignore_ascii_case(&name) {
                    return Err(format!("all naming contexts share one {PLACEHOLDER}; the first was imported"));
                }
                (Taken, "replaces the last reference, but only where the schema requires a value")
            }
            ("refintmodifiersname", _) => (Open, "the modifiersName of an updated reference is not configurable"),
            ("dynlistsimple", _) if directive.is_off() => (Needless, "this is slapd's default"),
            ("dynlistsimple", _) => (Open, "filters also match the members that a dynamic group selects"),
            ("dynlistattrset" | "dlattrset", _) => return self.attribute_set(directive, notes),
            ("attrpair" | "dgattrpair" | "dyngroupattrpair" | "dynlistattrpair", [member, url]) => {
                self.expand(directive, "groupOfURLs", url, member, notes)?;
                (Taken, "dynamic groups of the class groupOfURLs, for searches as well as compares")
            }
            ("autogroupattrset" | "agattrset", [class, url, member]) => {
                self.expand(directive, class, url, member, notes)?;
                self.differs(member);
                (Open, "imported as dynamic groups: remove their stored members from slapcat's output before the load")
            }
            ("autogroupmemberofad" | "agmemberofad", _) => (Open, "the filter of a member URL cannot test memberOf"),
            _ => (Open, "unknown directive or unexpected arguments: see the overlay's manual"),
        };
        notes.add(directive, outcome, text);
        Ok(())
    }

    /// Converts `CLASS [URI] URL [[MAPPED:]MEMBER[+MEMBER_OF[@STATIC_CLASS[*]]] ...]`.
    fn attribute_set(&mut self, directive: &'a Directive, notes: &mut Notes) -> Result<(), String> {
        const LIST: &str = "dynamic lists, which copy or map attributes of other entries, are not supported";
        let (class, is_restricted, url, members) = match &directive.words[..] {
            [class, uri, url, members @ ..] if uri.contains("://") => (class, true, url, members),
            [class, url, members @ ..] => (class, false, url, members),
            _ => return Err("expected an object class and an attribute with URLs".to_owned()),
        };
        if members.is_empty() {
            return Err(LIST.to_owned());
        }
        for word in members {
            if let Some((mapped, _)) = word.split_once(':') {
                self.differs(mapped);
                notes.add(directive, Open, LIST);
                continue;
            }
            let bare = word.trim_end_matches('*');
            let (names, static_class) = bare.split_once('@').map_or((bare, None), |(names, own)| (names, Some(own)));
            let (member, shown_in) = names.split_once('+').map_or((names, None), |(member, own)| (member, Some(own)));
            let mut converted = self.expand(directive, class, url, member, notes);
            if let Some(shown_in) = shown_in {
                let kinds = [Some(self.kind(class, url)), static_class.map(|class| self.kind(class, member))];
                for kind in kinds.iter().flatten() {
                    converted = converted.and(self.show(kind, shown_in));
                }
                if is_restricted || bare != word {
                    self.differs(shown_in);
                }
            }
            match converted {
                Ok(()) => notes.add(directive, Taken, "groups and their members; dgIdentity has no effect"),
                Err(why) => notes.add(directive, Open, why),
            }
            if bare != word {
                notes.add(directive, Open, known::NESTED_GROUPS);
            }
            if is_restricted {
                notes.add(directive, Open, format!("the URI is ignored: every {class} is a dynamic group"));
            }
        }
        Ok(())
    }

    /// Adds a kind of dynamic group, whose members slapd showed in `member`.
    fn expand(
        &mut self,
        directive: &'a Directive,
        class: &str,
        url: &str,
        member: &str,
        notes: &mut Notes,
    ) -> Result<(), String> {
        if !rule_needs::lists_urls(url, self.schema) {
            return Err(format!("{url} is not a subtype of labeledURI"));
        }
        let kind = checked(KINDS, &self.kind(class, url), self.schema)?;
        if self.name(member) != "member" {
            self.differs(member);
            notes.add(directive, Open, format!("dynamic groups show their members in member, not in {member}"));
        }
        self.dynamic.push((directive, kind));
        Ok(())
    }

    /// Adds the kinds of dynamic group that an access rule names. slapd needs no overlay for them.
    fn named_by(&mut self, directive: &'a Directive) {
        let parsed = rules::parse(&access::line(directive)).unwrap_or_default();
        for (class, attribute) in parsed.iter().flat_map(named_groups) {
            if rule_needs::lists_urls(attribute, self.schema) {
                self.dynamic.push((directive, self.kind(class, attribute)));
            }
        }
    }

    /// Adds a kind of group that slapd showed in the attribute `shown_in` of its members.
    fn show(&mut self, kind: &str, shown_in: &str) -> Result<(), String> {
        let added = match self.name(shown_in) {
            "memberOf" => add_word(&mut self.kinds, KINDS, kind, self.schema),
            _ => Err(format!(
                "Bindery does not maintain {shown_in}: remove it from slapcat's output, let clients and access rules \
                 use memberOf, and check that {KINDS} has these groups"
            )),
        };
        added.inspect_err(|_| self.differs(shown_in))
    }

    fn refer(&mut self, attribute: &str) -> Result<(), String> {
        match self.name(attribute) {
            // Computed values are always current.
            "memberOf" => Ok(()),
            name => add_word(&mut self.references, REFERENCES, name, self.schema),
        }
    }

    fn differs(&mut self, attribute: &str) {
        let id = self.schema.attribute(attribute).map(|attribute| attribute.id);
        self.differing.extend(id.filter(|id| !self.differing.contains(id)));
    }

    fn finish_kinds(&mut self, database: &Directive, notes: &mut Notes) {
        if self.kinds.is_empty() {
            self.differs("memberOf");
            let text = format!("no overlay for memberOf was imported, but Bindery computes it by default: see {KINDS}");
            notes.add(database, Open, text);
            if !self.dynamic.is_empty() {
                self.kinds = default_kinds();
            }
        }
        for (directive, kind) in std::mem::take(&mut self.dynamic) {
            if !self.kinds.contains(&kind) {
                let refusal = add_word(&mut self.kinds, KINDS, &kind, self.schema).err();
                let text = format!("groups of the kind {kind} now appear in memberOf too");
                notes.add(directive, Open, refusal.unwrap_or(text));
            }
        }
    }

    fn finish_references(&self, database: &Directive, notes: &mut Notes) {
        if self.references.is_empty() {
            let text = format!(
                "no referential integrity was imported, but Bindery updates references by default: see {REFERENCES}"
            );
            return notes.add(database, Open, text);
        }
        let kinds = if self.kinds.is_empty() { default_kinds() } else { self.kinds.clone() };
        let mut more: Vec<&str> = kinds.iter().filter_map(|kind| Some(kind.split_once(':')?.1)).collect();
        more.retain(|name| {
            !rule_needs::lists_urls(name, self.schema) && !self.references.iter().any(|own| own == name)
        });
        more.sort_unstable();
        more.dedup();
        if !more.is_empty() {
            notes.add(database, Open, format!("because of {KINDS}, Bindery also updates {}", more.join(", ")));
        }
    }

    /// Returns the schema's spelling of an attribute.
    fn name<'n>(&self, attribute: &'n str) -> &'n str
    where
        'a: 'n,
    {
        self.schema.attribute(attribute).map_or(attribute, |known| known.name())
    }

    fn kind(&self, class: &str, attribute: &str) -> String {
        format!("{}:{}", self.schema.object_class(class).map_or(class, |known| known.name()), self.name(attribute))
    }
}

/// Returns whether [`Groups::member_of`] reports on the directive.
fn is_part_of_instance(directive: &Directive) -> bool {
    opens(directive, "memberof")
        || matches!(&*directive.key(), "memberofgroupoc" | "memberofmemberad" | "memberofmemberofad" | "memberofrefint")
}

/// Returns the class and the attribute of each group in a rule.
fn named_groups(rule: &Rule) -> impl Iterator<Item = (&str, &str)> {
    rule.by.iter().flat_map(|clause| &clause.who).filter_map(|who| match who {
        Who::Group { class, attribute, .. } => Some((&**class, &**attribute)),
        _ => None,
    })
}

fn default_kinds() -> Vec<String> {
    KnownSetting::find(KINDS).iter().flat_map(|known| known.default.split_whitespace()).map(str::to_owned).collect()
}

/// Appends a word to the value of a setting, unless that would make the value invalid.
fn add_word(words: &mut Vec<String>, setting: &str, word: &str, schema: &Schema) -> Result<(), String> {
    if !words.iter().any(|own| own == word) {
        checked(setting, &format!("{} {word}", words.join(" ")), schema)?;
        words.push(word.to_owned());
    }
    Ok(())
}

fn checked(setting: &str, value: &str, schema: &Schema) -> Result<String, String> {
    KnownSetting::find(setting).and_then(|known| known.check(value, schema)).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests;

//! Translates slapd's directives into schema, settings, access rules and notes for the report.

use bindery_ctl::output::shell_word;
use bindery_directory::access::{self as rules, AccessRules, Preset, folded_pattern};
use bindery_directory::index::IndexTypes;
use bindery_directory::index::keys;
use bindery_directory::{ACCESS_RULES, AUTHZ_REGEXP, KnownSetting, LIMIT_RULES, Virtuals, check_unique};
use bindery_model::schema::{AttrId, Schema};

use super::directives::Directive;
use super::groups::{self, Groups};
use super::layout::{self, Context, Layout};
use super::limits::{LOST_DEFAULT, Limits};
use super::report::Outcome::{self, Needless, Open, Taken};
use super::report::{Note, Notes};
use super::{access, authentication, known, schema, unique};
use crate::admin::rule_needs::RuleNeeds;
use crate::admin::{rule_quirks, undefined};

const MERGED: &str = "merged into the naming context that contains it";

/// The result of the translation.
#[derive(Debug, Default)]
pub struct Plan {
    /// The input for `bindery schema add`.
    pub schema: String,
    /// The input for `bindery config apply`.
    pub settings: String,
    /// The input for `bindery access set`.
    pub access: String,
    /// Whether all access rules are supported. If not, the notes list the rules to rewrite.
    pub access_is_usable: bool,
    pub access_needs: RuleNeeds,
    /// The suffixes to export with slapcat.
    pub suffixes: Vec<String>,
    pub notes: Vec<Note>,
}

impl Plan {
    /// Returns whether a cluster at this feature level can enforce all access rules.
    pub fn access_is_usable_at(&self, level: u32) -> bool {
        self.access_is_usable && level >= self.access_needs.level()
    }
}

/// Translates a complete slapd configuration.
pub fn plan(directives: &[Directive]) -> Plan {
    let mut notes = Notes::default();
    let (schema, definitions) = schema::collect(directives, &mut notes);
    let layout = layout::divide(directives, &schema, &mut notes);
    let mut translation = Translation::new(&schema, notes, layout.policies_differ());
    let suffixes = translation.naming_contexts(&layout);
    if !suffixes.is_empty() {
        // Programs compare DNs as strings with those that they got from slapd.
        translation.lines.push("set names.escape hex".to_owned());
        if schema::has_structural_groups(directives) {
            translation.lines.push("set schema.show_structural posixGroup".to_owned());
        }
    }
    translation.administrator = layout.main_root_dn().map(str::to_owned);
    let global = translation.section(&layout.global, None);
    let mut own = Vec::new();
    for database in &layout.databases {
        let suffix = database.contexts.first().map(|context| context.name.as_str());
        let mut limits = translation.section(&database.directives, suffix);
        limits.suffixes = database.contexts.iter().map(|context| context.name.clone()).collect();
        own.push(limits);
    }
    for (name, value) in Limits::settings(&global, &own) {
        translation.set(name, &value).expect("limits are numbers above 0, or \"unlimited\"");
    }
    for (database, _) in layout.databases.iter().zip(&own).filter(|(_, one)| one.loses_the_default(&global, &own)) {
        database.contexts.iter().for_each(|context| translation.notes.add(context.directive, Open, LOST_DEFAULT));
    }
    translation.lines.extend(Limits::rules(&global, &own).map(|rules| format!("set {LIMIT_RULES} {rules}")));
    let groups = Groups::collect(&layout, &schema, &mut translation.notes);
    translation.lines.extend(groups.settings());
    let access = translation.access(&layout, &groups);
    let checked = check_rules(&access, &schema, &groups);
    let (access_is_usable, access_needs) = (checked.is_ok(), checked.unwrap_or_default());
    if !access_is_usable {
        translation.lines.push("# Only the administrator has access until \"bindery access set\" succeeds.".to_owned());
        translation.lines.push("# After that, delete the next line before you apply this file again.".to_owned());
        translation.lines.push(format!("set {ACCESS_RULES} {}", bindery_ctl::access::CLOSED));
    }
    let settings = translation.settings();
    Plan { schema: definitions, settings, access, access_is_usable, access_needs, suffixes, notes: translation.notes.0 }
}

struct Translation<'a> {
    schema: &'a Schema,
    notes: Notes,
    /// Lines of the settings file.
    lines: Vec<String>,
    indexes: Vec<(AttrId, IndexTypes)>,
    /// The URIs of the uniqueness domains collected so far.
    unique: String,
    /// The `authz-regexp` rules collected so far.
    mapping: String,
    administrator: Option<String>,
    policies_differ: bool,
    has_policy: bool,
}

impl<'a> Translation<'a> {
    fn new(schema: &'a Schema, notes: Notes, policies_differ: bool) -> Translation<'a> {
        Translation {
            schema,
            notes,
            lines: Vec::new(),
            indexes: Vec::new(),
            unique: String::new(),
            mapping: String::new(),
            administrator: None,
            policies_differ,
            has_policy: false,
        }
    }

    /// Adds the naming contexts and returns the suffixes to export with slapcat.
    fn naming_contexts(&mut self, layout: &Layout) -> Vec<String> {
        let mut suffixes = Vec::new();
        for database in &layout.databases {
            let is_glued = database.directives.iter().any(|one| one.key() == "subordinate" && !one.is_off());
            for context in &database.contexts {
                let (outcome, text) = match context.is_nested {
                    true if is_glued => (Needless, MERGED.to_owned()),
                    true => (Open, format!("{MERGED}, so searches from above find its entries too, unlike in slapd")),
                    false => (Taken, format!("naming context {}", context.name)),
                };
                self.notes.add(context.directive, outcome, text);
                if !context.is_nested {
                    self.lines.push(format!("suffix {}", context.name));
                }
                // slapcat exports a glued database together with its parent.
                if !(context.is_nested && is_glued) {
                    suffixes.push(context.name.clone());
                }
            }
        }
        suffixes
    }

    /// Translates a database section or the global section, except for its access rules. Returns
    /// the section's limits.
    fn section(&mut self, directives: &[&Directive], suffix: Option<&str>) -> Limits {
        let mut limits = Limits::default();
        let mut default_types = IndexTypes::default();
        let mut overlay = None;
        for directive in directives {
            let (outcome, text) = match directive.key().as_str() {
                "access" => continue,
                "overlay" if groups::handles(directive) => {
                    overlay = Some(directive.first());
                    continue;
                }
                _ if groups::handles(directive) => continue,
                key if key.starts_with("unique") => continue,
                "limits" if suffix.is_none() => (Needless, "slapd ignores it outside a database".to_owned()),
                "sizelimit" | "timelimit" | "limits" => match limits.take(directive, self.schema) {
                    Ok(()) if Limits::is_default(directive) => {
                        (Needless, "slapd's own default; Bindery's are in \"bindery config show\"".to_owned())
                    }
                    Ok(()) if Limits::loses_a_limit(directive) => (
                        Open,
                        "imported without size.pr and size.unchecked: Bindery limits neither pages nor candidates. \
                         To forbid searches, use an access rule"
                            .to_owned(),
                    ),
                    Ok(()) => (Taken, "search limits".to_owned()),
                    Err(why) => (Open, why),
                },
                "addcontentacl" if directive.is_off() => {
                    (Needless, "also off in Bindery: permission to add an entry covers all its attributes".to_owned())
                }
                "addcontentacl" => {
                    let meaning = "access rules apply to the attributes of new entries, in all naming contexts";
                    self.take("access.add_content", "on", meaning)
                }
                "authzregexp" | "saslregexp" => self.identity_mapping(directive),
                "authzpolicy" | "saslauthzpolicy" => {
                    let policy = directive.first().to_ascii_lowercase().replace("both", "any");
                    self.take("authz.policy", &policy, "who may act as another user")
                }
                "passwordhash" if !known::is_pass_through(directive) => self.password_scheme(directives),
                "tlsverifyclient" if !directive.is_off() => {
                    // slapd counts a client with any valid certificate among the users.
                    self.set("sasl.unmapped", "users").expect("a valid choice");
                    other("tlsverifyclient", directive, overlay)
                }
                "attributeoptions" => self.attribute_options(directives),
                "index" => self.index(directive, &mut default_types),
                "rootdn" => self.administrator(directive.first()),
                "rootpw" => {
                    (Open, "the administrator's password is not copied: run \"bindery passwd --admin\"".to_owned())
                }
                _ if authentication::is_sasl_required_by(directive) => {
                    (Open, "clients must bind before they can read anything, but a simple bind suffices".to_owned())
                }
                _ if authentication::is_required_by(directive) => {
                    (Taken, "clients must bind with a password before they can read anything".to_owned())
                }
                "ppolicydefault" => self.password_policy(directive.first()),
                "ppolicyuselockout" if !directive.is_off() => {
                    self.take("password.policy_tells_lock", "on", "clients that ask are told that an account is locked")
                }
                "overlay" => {
                    overlay = Some(directive.first());
                    let (outcome, text) = known::overlay(directive.first());
                    (outcome, format!("{}: {text}", directive.first()))
                }
                key => other(key, directive, overlay),
            };
            self.notes.add(directive, outcome, text);
        }
        for domain in unique::domains(directives, suffix.unwrap_or_default()) {
            let (outcome, text) = match self.unique(&domain) {
                Ok(()) => (Taken, "unique values, enforced across all nodes".to_owned()),
                Err(why) => (Open, why),
            };
            self.notes.add(domain.directive, outcome, text);
        }
        limits
    }

    /// Translates a directive that corresponds to one setting.
    fn take(&mut self, name: &str, value: &str, meaning: &str) -> (Outcome, String) {
        self.set(name, value).map_or_else(|why| (Open, why), |()| (Taken, meaning.to_owned()))
    }

    /// The rules of all `authz-regexp` directives add up, in their order.
    fn identity_mapping(&mut self, directive: &Directive) -> (Outcome, String) {
        let words = std::iter::once(folded_pattern(directive.first())).chain(directive.words.iter().skip(1).cloned());
        let words: Vec<String> = words.map(|word| access::quoted(&word)).collect();
        let all = format!("{} authz-regexp {}", self.mapping, words.join(" "));
        let note = self.take(AUTHZ_REGEXP, all.trim(), "maps the names of SASL clients to entries");
        if note.0 == Taken {
            self.mapping = all;
        }
        note
    }

    fn password_policy(&mut self, name: &str) -> (Outcome, String) {
        let advice = "give the accounts that need another one a pwdPolicySubentry";
        if self.has_policy && self.policies_differ {
            return (
                Open,
                format!("all naming contexts share one default policy, and an earlier one was imported: {advice}"),
            );
        }
        let note = self.take("password.policy", name, "the default password policy");
        self.has_policy |= note.0 == Taken;
        match note {
            (Taken, _) if self.policies_differ => {
                (Open, format!("imported, but this default policy now governs all naming contexts: {advice}"))
            }
            note => note,
        }
    }

    /// slapd stores a hash in each of the schemes of all `password-hash` directives.
    fn password_scheme(&mut self, directives: &[&Directive]) -> (Outcome, String) {
        let all = directives.iter().filter(|one| one.key() == "passwordhash" && !known::is_pass_through(one));
        let schemes: Vec<&String> = all.flat_map(|one| &one.words).collect();
        let scheme = schemes.first().map(|first| first.to_ascii_uppercase()).unwrap_or_default();
        match self.set("password.scheme", &scheme) {
            Ok(()) if schemes.len() > 1 => (Open, format!("new passwords are stored as {scheme} only")),
            Ok(()) => (Taken, format!("new passwords are stored as {scheme}")),
            Err(why) => {
                (Open, format!("new passwords are stored as {{ARGON2}}, and existing ones keep working: {why}"))
            }
        }
    }

    /// The options of all `attributeoptions` directives add up.
    fn attribute_options(&mut self, directives: &[&Directive]) -> (Outcome, String) {
        let all = directives.iter().filter(|one| one.key() == "attributeoptions");
        let options: Vec<String> = all.flat_map(|one| one.words.clone()).collect();
        if options.is_empty() {
            return (Open, "Bindery accepts the options that attributes.options lists".to_owned());
        }
        self.take("attributes.options", &options.join(" "), "the attribute options that entries may use")
    }

    fn unique(&mut self, domain: &unique::Domain) -> Result<(), String> {
        let mut ids = Vec::new();
        for name in domain.attributes()? {
            let attribute =
                self.schema.attribute(name).ok_or_else(|| format!("attribute type {name} is not defined"))?;
            ids.push(attribute.id);
        }
        let all = format!("{} {}", self.unique, domain.uris.join(" "));
        check_unique(&all, self.schema).map_err(|error| error.to_string())?;
        self.set("unique", all.trim())?;
        self.unique = all;
        // The uniqueness check needs an equality index.
        ids.into_iter().for_each(|id| self.add_index(id, IndexTypes::EQUALITY));
        Ok(())
    }

    /// Adds a setting, replacing any earlier value.
    ///
    /// # Errors
    /// Returns the reason if the value is invalid.
    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let checked = KnownSetting::find(name)
            .and_then(|known| known.check(value, self.schema))
            .map_err(|error| error.to_string())?;
        let start = format!("set {name} ");
        self.lines.retain(|line| !line.starts_with(&start));
        self.lines.push(start + &checked);
        Ok(())
    }

    fn index(&mut self, directive: &Directive, default_types: &mut IndexTypes) -> (Outcome, String) {
        let Some((attributes, types)) = directive.words.split_first() else {
            return (Open, "no attribute is given".to_owned());
        };
        let types = match IndexTypes::parse(&types.join(",")) {
            Ok(types) if types.is_empty() => *default_types,
            Ok(types) => types,
            Err(word) => return (Open, format!("{word:?} is not a supported index type")),
        };
        if attributes.eq_ignore_ascii_case("default") {
            *default_types = types;
            return (Needless, "each imported index lists its types explicitly".to_owned());
        }
        let mut refused = Vec::new();
        for name in attributes.split(',') {
            let attribute = self.schema.attribute(name).filter(|own| Virtuals::of(self.schema).get(own.id).is_none());
            let types = attribute.map(|attribute| keys::supported(attribute, types)).unwrap_or_default();
            match attribute.filter(|_| !types.is_empty()) {
                Some(attribute) => self.add_index(attribute.id, types),
                None => refused.push(name),
            }
        }
        match refused.is_empty() {
            true => (Taken, format!("index {attributes} {types}")),
            false => (Open, format!("cannot create this index on {}: see \"bindery schema show\"", refused.join(", "))),
        }
    }

    fn add_index(&mut self, id: AttrId, types: IndexTypes) {
        match self.indexes.iter_mut().find(|(known, _)| *known == id) {
            Some((_, known)) => *known = known.or(types),
            None => self.indexes.push((id, types)),
        }
    }

    fn administrator(&self, name: &str) -> (Outcome, String) {
        let text = match self.administrator.as_ref().is_some_and(|main| main.eq_ignore_ascii_case(name)) {
            true => format!(
                "the administrator: set bootstrap.admin_dn before creating the cluster, or run: echo {} | bindery config apply -",
                shell_word(&format!("admin {name}"))
            ),
            false => "all naming contexts share one administrator: grant this DN its permissions with an access rule"
                .to_owned(),
        };
        (Open, text)
    }

    /// Returns the contents of the access rules file.
    fn access(&mut self, layout: &Layout, groups: &Groups) -> String {
        let mut contexts = Vec::new();
        for database in &layout.databases {
            contexts.extend(
                database
                    .contexts
                    .iter()
                    .map(|context| access::ContextRules { context, rules: access::among(&database.directives) }),
            );
        }
        let are_alike = access::are_alike(&contexts);
        self.note_access_rules(&layout.global, &[], groups);
        for database in &layout.databases {
            self.note_access_rules(&database.directives, if are_alike { &[] } else { &database.contexts }, groups);
        }
        let mut rules = access::rules(&contexts, &access::among(&layout.global), self.schema);
        let asks =
            |directives: &[&Directive]| directives.iter().any(|directive| authentication::is_required_by(directive));
        let closed = layout.databases.iter().filter(|database| asks(&database.directives));
        let closed =
            closed.flat_map(|database| &database.contexts).map(|context| authentication::closed(Some(&context.name)));
        let closed: Vec<String> =
            if asks(&layout.global) { vec![authentication::closed(None)] } else { closed.collect() };
        if let (true, Some(first)) = (rules.is_empty(), layout.databases.first()) {
            let instead = match closed.is_empty() {
                true => {
                    "Bindery keeps its own rules: see \"bindery access show\" and \"bindery access preset anonymous-read\""
                }
                false => "The access file has Bindery's default rules instead",
            };
            let text = format!("without access rules slapd exposes everything, including passwords. {instead}");
            self.notes.add(first.opening, Open, text);
        }
        if rules.is_empty() && !closed.is_empty() {
            // The cluster's current rules may admit anonymous clients, so they cannot stay.
            rules.extend(Preset::default().rules().iter().map(ToString::to_string));
        }
        if !closed.is_empty() {
            let logins = authentication::login_rules(&rules, self.schema);
            rules.splice(0..0, logins.into_iter().chain(closed));
        }
        lines("# Read by \"bindery access set\". The first rule that names an entry decides.", &rules)
    }

    /// `scopes` are the contexts to which the rules are narrowed, if they are.
    fn note_access_rules(&mut self, directives: &[&Directive], scopes: &[Context], groups: &Groups) {
        let are_alike = scopes.is_empty();
        for rule in directives.iter().filter(|one| one.key() == "access") {
            if access::among(&[rule]).len() == 1 {
                match check_rules(&access::line(rule), self.schema, groups).map(RuleNeeds::describe) {
                    Ok(None) => {}
                    Ok(Some(needs)) => self.notes.add(rule, Taken, needs),
                    Err(why) => {
                        self.notes.add(
                            rule,
                            Open,
                            format!("rewrite this rule in the access file before applying it: {why}"),
                        );
                        continue;
                    }
                }
            }
            let parsed = rules::parse(&access::line(rule)).unwrap_or_default();
            if let Some(why) = parsed.first().and_then(|rule| rule_quirks::difference(rule, self.schema)) {
                self.notes.add(rule, Open, format!("imported, but {why}"));
            }
            if let Some(why) = parsed.first().and_then(|rule| undefined::in_rule(rule, self.schema)) {
                self.notes.add(rule, Open, format!("imported, but {why}"));
            }
            let (outcome, text) = match rule {
                _ if !rule.first().eq_ignore_ascii_case("to") => (Open, "this is not an access rule"),
                _ if !are_alike && access::has_dn_pattern(rule) => {
                    (Open, "imported, but check its pattern, which may now match in other naming contexts")
                }
                _ if !are_alike && scopes.iter().all(|scope| access::narrowed(rule, scope, self.schema).is_none()) => {
                    (Needless, "it names only entries outside its database, so slapd never uses it")
                }
                _ if are_alike => (Taken, "access rules"),
                _ => (Taken, "access rules, narrowed to their naming context"),
            };
            self.notes.add(rule, outcome, text);
        }
    }

    /// Returns the contents of the settings file.
    fn settings(&mut self) -> String {
        if let Some(name) = &self.administrator {
            self.lines.push(format!("# admin {name}"));
        }
        for (id, types) in &self.indexes {
            if let Some(attribute) = self.schema.attribute_by_id(*id) {
                self.lines.push(format!("index {} {types}", attribute.name()));
            }
        }
        lines("# The imported settings. Read by \"bindery config apply\".", &self.lines)
    }
}

/// Checks that Bindery can enforce the rules, and returns what they need from the cluster.
fn check_rules(text: &str, schema: &Schema, groups: &Groups) -> Result<RuleNeeds, String> {
    // Drop the error's position. The note gives the location in slapd's configuration instead.
    let rules = rules::parse(text).map_err(|error| error.message)?;
    AccessRules::check(&rules, schema)?;
    rules.iter().try_for_each(|rule| groups.check_rule(rule))?;
    rules.iter().find_map(|rule| rule_quirks::blind_filter(rule, schema)).map_or(Ok(()), Err)?;
    Ok(RuleNeeds::of(&rules, schema))
}

/// Joins `lines` under a heading. Returns an empty string if there are no lines.
fn lines(heading: &str, lines: &[String]) -> String {
    if lines.is_empty() { String::new() } else { format!("{heading}\n{}\n", lines.join("\n")) }
}

/// Returns the outcome and explanation for a directive that is not translated.
fn other(key: &str, directive: &Directive, overlay: Option<&str>) -> (Outcome, String) {
    if let Some(text) = known::difference(directive) {
        return (Open, text);
    }
    match (known::directive(key), overlay) {
        (Some((Open, _)), _) if directive.is_off() => (Needless, "also off in Bindery".to_owned()),
        (Some((outcome, text)), _) => (outcome, text.to_owned()),
        (None, Some(overlay)) => (known::overlay(overlay).0, format!("it belongs to the overlay {overlay}")),
        (None, None) => (Open, "unknown directive: see slapd.conf(5) or slapd-config(5)".to_owned()),
    }
}

//! Groups the directives by database and selects the databases and suffixes to import.

use std::cmp::Reverse;

use bindery_ctl::output::counted;
use bindery_model::dn::{Dn, NormDn};
use bindery_model::schema::Schema;

use super::directives::{Directive, Origin};
use super::report::Notes;
use super::report::Outcome::{self, Needless, Open};
use super::schema;

/// The backends that store their own entries.
const STORAGE_BACKENDS: [&str; 6] = ["mdb", "hdb", "bdb", "ldbm", "wt", "ldif"];
/// The directives that matter here and apply to the whole server, in whatever section they stand.
const GLOBAL_KEYS: &[&str] = &[
    "passwordhash",
    "authzregexp",
    "saslregexp",
    "authzpolicy",
    "saslauthzpolicy",
    "attributeoptions",
    "allow",
    "disallow",
    "idletimeout",
    "writetimeout",
    "localssf",
    "saslsecprops",
    "tlscacertificatefile",
    "tlscacertificatepath",
    "tlscertificatefile",
    "tlscertificatekeyfile",
    "tlscrlcheck",
    "tlscrlfile",
    "tlsprotocolmin",
    "tlsverifyclient",
];

/// A suffix of a database.
pub struct Context<'a> {
    pub directive: &'a Directive,
    pub name: String,
    pub norm: NormDn,
    /// Whether this suffix is below another one.
    pub is_nested: bool,
}

/// A database section.
pub struct Database<'a> {
    pub opening: &'a Directive,
    pub directives: Vec<&'a Directive>,
    pub contexts: Vec<Context<'a>>,
}

/// All directives except schema definitions.
#[derive(Default)]
pub struct Layout<'a> {
    /// The directives that apply to all databases.
    pub global: Vec<&'a Directive>,
    pub databases: Vec<Database<'a>>,
}

/// Groups the directives by database. A skipped database gets one note for all its directives.
pub fn divide<'a>(directives: &'a [Directive], schema: &Schema, notes: &mut Notes) -> Layout<'a> {
    let mut layout = Layout::default();
    let mut section: Option<Database> = None;
    // Find the suffixes that slapo-accesslog writes to.
    let of_logs = directives.iter().filter(|one| matches!(one.key().as_str(), "logdb" | "accesslogdb"));
    let logs: Vec<NormDn> = of_logs.filter_map(|one| norm(one.first(), schema).ok().map(|(_, norm)| norm)).collect();
    for directive in directives.iter().filter(|one| schema::keyword(one).is_none() && one.origin != Origin::Schema389) {
        if directive.key() == "database" {
            layout.close(section.replace(Database::new(directive)), &logs, notes);
        } else if let Some(section) = section.as_mut().filter(|_| !GLOBAL_KEYS.contains(&&*directive.key())) {
            section.take(directive, schema, notes);
        } else {
            layout.global.push(directive);
        }
    }
    layout.close(section, &logs, notes);
    layout.find_nested();
    layout
}

impl<'a> Database<'a> {
    fn new(opening: &'a Directive) -> Database<'a> {
        Database { opening, directives: Vec::new(), contexts: Vec::new() }
    }

    fn take(&mut self, directive: &'a Directive, schema: &Schema, notes: &mut Notes) {
        if directive.key() != "suffix" {
            return self.directives.push(directive);
        }
        match norm(directive.first(), schema) {
            Ok((name, norm)) => self.contexts.push(Context { directive, name, norm, is_nested: false }),
            Err(problem) => notes.add(directive, Open, problem),
        }
    }

    /// Removes each overlay that its entry in cn=config turns off, with its settings.
    fn drop_disabled_overlays(&mut self, notes: &mut Notes) {
        let all = std::mem::take(&mut self.directives);
        for part in all.chunk_by(|_, next| next.key() != "overlay") {
            // In slapd.conf, the database's own directives can follow those of an overlay.
            match part[0].name.eq_ignore_ascii_case("olcOverlay") && is_on(part, "disabled") {
                true => notes.add(part[0], Needless, format!("{}: this overlay is disabled", part[0].first())),
                false => self.directives.extend(part),
            }
        }
    }

    /// Returns whether slapd answers no request from this database. Another may have its suffix.
    fn is_out_of_service(&self) -> bool {
        let overlays = self.directives.iter().position(|one| one.key() == "overlay");
        is_on(&self.directives, "hidden")
            || is_on(&self.directives[..overlays.unwrap_or(self.directives.len())], "disabled")
    }

    /// Returns the reason to skip this database, if any.
    fn unwanted(&self, logs: &[NormDn]) -> Option<(Outcome, &'static str)> {
        let kind = self.opening.first().to_ascii_lowercase();
        Some(match kind.as_str() {
            "config" => (Needless, "root and the administrator manage settings with \"bindery config\""),
            "monitor" => (Needless, "use /metrics, \"bindery status\" or \"bindery top\" for monitoring"),
            kind if !STORAGE_BACKENDS.contains(&kind) => {
                (Open, "Bindery does not proxy to other servers or programs: load a copy, or query them directly")
            }
            _ if self.contexts.iter().any(|context| logs.contains(&context.norm)) => {
                (Needless, "slapo-accesslog writes its log here; Bindery does not need it")
            }
            _ if self.is_out_of_service() => {
                (Open, "left out, because it is hidden or disabled: do not load its entries")
            }
            _ if self.contexts.is_empty() => (Open, "a database without a usable suffix"),
            _ => return None,
        })
    }
}

impl<'a> Layout<'a> {
    fn close(&mut self, section: Option<Database<'a>>, logs: &[NormDn], notes: &mut Notes) {
        let Some(mut section) = section else { return };
        section.drop_disabled_overlays(notes);
        if section.opening.first().eq_ignore_ascii_case("frontend") {
            return self.global.extend(section.directives);
        }
        if let Some((outcome, why)) = section.unwanted(logs) {
            let of_it = (section.directives.len() + section.contexts.len()) as u64;
            let of_it = counted(of_it, "directive", "directives");
            return notes.add(section.opening, outcome, format!("{why} ({of_it} in it)"));
        }
        self.databases.push(section);
    }

    /// Marks each suffix that is below another. Bindery merges the two into one naming context.
    fn find_nested(&mut self) {
        let all: Vec<NormDn> = self.contexts().map(|context| context.norm.clone()).collect();
        for context in self.databases.iter_mut().flat_map(|database| &mut database.contexts) {
            context.is_nested = all.iter().any(|above| *above != context.norm && context.norm.is_under(above));
        }
        // The rules of nested databases must be evaluated first.
        let depth = |context: &Context| if context.is_nested { context.norm.rdns().len() } else { 0 };
        self.databases.sort_by_key(|database| Reverse(database.contexts.iter().map(depth).max()));
    }

    /// Returns the first `rootdn` of a database that is not nested. That of a nested one has no
    /// rights above its suffix.
    pub fn main_root_dn(&self) -> Option<&'a str> {
        let outer = self.databases.iter().filter(|database| database.contexts.iter().any(|context| !context.is_nested));
        let mut directives = outer.flat_map(|database| &database.directives).chain(&self.global);
        directives.find(|one| one.key() == "rootdn").map(|one| one.first())
    }

    /// Returns whether the databases differ in their default password policy, or in having one.
    pub fn policies_differ(&self) -> bool {
        let policy = |database: &Database| {
            let directive = database.directives.iter().find(|one| one.key() == "ppolicydefault");
            directive.map(|one| one.first().to_ascii_lowercase())
        };
        self.databases.windows(2).any(|pair| policy(&pair[0]) != policy(&pair[1]))
    }

    pub fn contexts(&self) -> impl Iterator<Item = &Context<'a>> {
        self.databases.iter().flat_map(|database| &database.contexts)
    }
}

fn is_on(directives: &[&Directive], key: &str) -> bool {
    directives.iter().any(|one| one.key() == key && !one.is_off())
}

fn norm(name: &str, schema: &Schema) -> Result<(String, NormDn), String> {
    let refuse = |error: &dyn std::fmt::Display| format!("{name:?}: {error}");
    let dn = Dn::parse(name).map_err(|error| refuse(&error))?;
    if dn.is_root() {
        return Err(
            "the whole tree cannot be one naming context: add each top entry with \"bindery suffix add\"".to_owned()
        );
    }
    let norm = dn.normalize(schema).map_err(|error| refuse(&error))?;
    Ok((dn.to_string(), norm))
}

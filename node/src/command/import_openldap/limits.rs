//! Translates search limits. slapd has soft and hard limits per database and per kind of client.
//! The four settings `limits.anonymous.*` and `limits.bound.*` take the largest values. If that
//! loses information, `limits.rules` also gets the full set.

use bindery_directory::access::{check_limits, folded_pattern};
use bindery_model::schema::Schema;

use super::access::{is_any_dn, regex_of, written};
use super::directives::Directive;

/// Compares greater than any other limit.
const UNLIMITED: u32 = u32::MAX;

/// slapd's default limits.
const ENTRIES_DEFAULT: u32 = 500;
const SECONDS_DEFAULT: u32 = 3600;

const BOUND_ENTRIES: &str = "limits.bound.entries";

/// The note for [`Limits::loses_the_default`].
pub const LOST_DEFAULT: &str = "slapd gives a user at most 500 entries per search, and Bindery has no such default. \
                                To keep the limit, run \"bindery config set limits.bound.entries 500\"";

/// The size and time limits for one kind of client.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Bounds {
    entries: Option<u32>,
    seconds: Option<u32>,
}

/// The limits of one database, or the global limits.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Limits {
    /// The suffixes of the database.
    pub suffixes: Vec<String>,
    /// The arguments of `sizelimit` and `timelimit`.
    defaults: Vec<String>,
    /// The selector and remaining arguments of each `limits` directive.
    rules: Vec<(String, Vec<String>)>,
    /// What `sizelimit` and `timelimit` say.
    fallback: Bounds,
    /// What the first `limits` directive for all such clients says. slapd ignores later ones.
    anonymous: Option<Bounds>,
    users: Option<Bounds>,
}

impl Limits {
    /// Records a `sizelimit`, `timelimit` or `limits` directive.
    ///
    /// # Errors
    /// Returns an explanation if Bindery cannot express the limit.
    pub fn take(&mut self, directive: &Directive, schema: &Schema) -> Result<(), String> {
        let (selector, words) = match (directive.key().as_str(), directive.words.split_first()) {
            ("limits", Some((selector, words))) if is_any_dn(selector) => (Some("*".to_owned()), words),
            ("limits", Some((selector, _))) if selector.to_ascii_lowercase().starts_with("dn.this") => {
                return Err("dn.this is not supported: in limits.rules, base=DN selects searches by their base".into());
            }
            ("limits", Some((selector, words))) if regex_of(selector).is_some() => {
                (Some(written(&folded_pattern(selector))), words)
            }
            ("limits", Some((selector, words))) => (Some(written(selector)), words),
            _ => (None, directive.words.as_slice()),
        };
        let plain = if directive.key() == "timelimit" { "time" } else { "size" };
        let entries = largest(words, "size", plain)?;
        let seconds = largest(words, "time", plain)?;
        let kept = words.iter().filter(|word| unsupported_value(word).is_none());
        let kept: Vec<String> =
            kept.map(|word| if word.contains('=') { word.clone() } else { format!("{plain}={word}") }).collect();
        let who = selector.as_deref().unwrap_or("*");
        check_limits(&format!("limits {who} {}", kept.join(" ")), schema)?;
        match &selector {
            Some(selector) => self.rules.push((selector.clone(), kept)),
            None => self.defaults.extend(kept),
        }
        if selector.is_none() {
            self.fallback =
                Bounds { entries: entries.or(self.fallback.entries), seconds: seconds.or(self.fallback.seconds) };
        }
        for (name, bounds) in [("anonymous", &mut self.anonymous), ("users", &mut self.users)] {
            if selector.is_some() && (who == "*" || who.eq_ignore_ascii_case(name)) {
                bounds.get_or_insert(Bounds { entries, seconds });
            }
        }
        Ok(())
    }

    /// Returns the value for `limits.rules`, or `None` if [`Limits::settings`] is sufficient.
    pub fn rules(global: &Limits, own: &[Limits]) -> Option<String> {
        let is_simple = |limits: &Limits| {
            let mut words = limits.rules.iter().flat_map(|(_, words)| words).chain(&limits.defaults);
            limits.rules.iter().all(|(selector, _)| !selector.contains('=')) && words.all(|word| !word.contains('.'))
        };
        let are_alike =
            own.windows(2).all(|pair| pair[0].rules == pair[1].rules && pair[0].defaults == pair[1].defaults);
        if are_alike && own.iter().chain([global]).all(is_simple) {
            return None;
        }
        let (mut text, everybody) = (Vec::new(), ("*".to_owned(), Vec::new()));
        for database in own {
            let inherited = database.lifted_defaults(global, own);
            for suffix in &database.suffixes {
                for (selector, words) in database.rules.iter().chain([&everybody]) {
                    text.push(format!("limits {selector} {}", written(&format!("base={suffix}"))));
                    // A later word overrides an earlier one.
                    text.extend(
                        inherited.iter().chain(&global.defaults).chain(&database.defaults).chain(words).cloned(),
                    );
                }
            }
        }
        Some(text.join(" ")).filter(|text| !text.is_empty())
    }

    /// Returns slapd's default for each limit that this database leaves open, if the settings have
    /// a higher one for the sake of `own`.
    fn lifted_defaults(&self, global: &Limits, own: &[Limits]) -> Vec<String> {
        let Bounds { entries, seconds } = self.fallback;
        let settings = Limits::settings(global, own);
        let kinds = [
            ("entries", entries.or(global.fallback.entries), format!("size={ENTRIES_DEFAULT}")),
            ("seconds", seconds.or(global.fallback.seconds), format!("time={SECONDS_DEFAULT}")),
        ];
        let is_set = |unit| settings.iter().any(|(name, _)| name.ends_with(unit));
        let lifted = kinds.into_iter().filter(|(unit, given, _)| given.is_none() && is_set(*unit));
        lifted.map(|(.., word)| word).collect()
    }

    /// Returns whether users of this database lose slapd's default size limit. `own` includes it.
    pub fn loses_the_default(&self, global: &Limits, own: &[Limits]) -> bool {
        let is_set = Limits::settings(global, own).iter().any(|(name, _)| *name == BOUND_ENTRIES);
        let is_stated = self.fallback.entries.or(global.fallback.entries).is_some();
        let is_in_rules = Limits::rules(global, own).is_some()
            && (is_stated || self.lifted_defaults(global, own).iter().any(|word| word.starts_with("size=")));
        !is_set && !is_in_rules
    }

    /// Returns whether a directive restricts something that Bindery does not.
    pub fn loses_a_limit(directive: &Directive) -> bool {
        let mut values = directive.words.iter().filter_map(|word| unsupported_value(word));
        values.any(|value| !["unlimited", "none", "-1", "noEstimate"].iter().any(|own| own.eq_ignore_ascii_case(value)))
    }

    /// Returns whether a directive only restates slapd's default.
    pub fn is_default(directive: &Directive) -> bool {
        let default = match directive.key().as_str() {
            "sizelimit" => ENTRIES_DEFAULT,
            "timelimit" => SECONDS_DEFAULT,
            _ => return false,
        };
        directive.words == [default.to_string()]
    }

    /// Returns settings that are at least as permissive as those of any slapd database. `own`
    /// holds the per-database limits.
    pub fn settings(global: &Limits, own: &[Limits]) -> Vec<(&'static str, String)> {
        type Pick = fn(&Bounds) -> Option<u32>;
        type Whose = fn(&Limits) -> &Option<Bounds>;
        let all: [(&str, Whose, Pick, u32); 4] = [
            ("limits.anonymous.entries", |limits| &limits.anonymous, |bounds| bounds.entries, ENTRIES_DEFAULT),
            ("limits.anonymous.seconds", |limits| &limits.anonymous, |bounds| bounds.seconds, SECONDS_DEFAULT),
            (BOUND_ENTRIES, |limits| &limits.users, |bounds| bounds.entries, ENTRIES_DEFAULT),
            ("limits.bound.seconds", |limits| &limits.users, |bounds| bounds.seconds, SECONDS_DEFAULT),
        ];
        let value = |limit: u32| if limit == UNLIMITED { "unlimited".to_owned() } else { limit.to_string() };
        let found = all.into_iter().filter_map(|(name, whose, pick, default)| {
            let by_rule = |limits: &Limits| whose(limits).as_ref().and_then(pick);
            let of = |limits: &Limits| by_rule(limits).or(pick(&limits.fallback));
            let said: Vec<Option<u32>> = own.iter().map(|limits| of(limits).or(of(global))).collect();
            let is_chosen = own.iter().any(|limits| by_rule(limits) == Some(default));
            let largest = said.into_iter().map(|limit| limit.unwrap_or(default)).max();
            // Where slapd's default was in effect and no rule chose it, use Bindery's default.
            Some((name, value(largest.filter(|limit| is_chosen || *limit != default)?)))
        });
        found.collect()
    }
}

/// Returns the value of a limit on the page size or on the number of search candidates.
fn unsupported_value(word: &str) -> Option<&str> {
    word.strip_prefix("size.pr=").or_else(|| word.strip_prefix("size.unchecked="))
}

/// Returns the largest `kind` limit that a client can get, which is the hard limit if there is
/// one. A bare number counts as a limit of kind `plain`.
fn largest(words: &[String], kind: &str, plain: &str) -> Result<Option<u32>, String> {
    let mut found = None;
    for word in words {
        let (key, value) = word.split_once('=').unwrap_or((plain, word));
        let (name, part) = key.split_once('.').unwrap_or((key, ""));
        if !name.eq_ignore_ascii_case(kind) || !matches!(part, "" | "soft" | "hard") {
            continue;
        }
        let limit = match value {
            "unlimited" | "none" | "-1" => UNLIMITED,
            // A hard limit of 0 means that the soft limit applies.
            "soft" | "0" if part == "hard" => continue,
            _ => match value.parse() {
                Ok(limit) if limit > 0 => limit,
                _ => return Err(format!("{word:?} is not a valid limit: use a number above 0, or unlimited")),
            },
        };
        found = found.max(Some(limit));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::super::tests::directive;
    use super::*;

    fn settings(global: &[&str], databases: &[&[&str]]) -> Vec<String> {
        let limits = |lines: &[&str]| {
            let mut limits = Limits::default();
            lines.iter().for_each(|line| limits.take(&directive(line), &Schema::shipped()).unwrap());
            limits
        };
        let own: Vec<Limits> = databases.iter().map(|lines| limits(lines)).collect();
        Limits::settings(&limits(global), &own).iter().map(|(name, value)| format!("{name} {value}")).collect()
    }

    #[test]
    fn limits_are_at_least_as_permissive_as_in_slapd() {
        assert!(settings(&["sizelimit 500"], &[&[]]).is_empty());
        assert_eq!(
            settings(&["olcSizeLimit 500"], &[&[], &["limits users size.soft=1000 size.hard=unlimited time.soft=60"]]),
            ["limits.bound.entries unlimited"]
        );
        assert_eq!(
            settings(&["sizelimit size.soft=100 size.hard=soft", "timelimit 7"], &[&["limits * size.pr=5 size=200"]]),
            [
                "limits.anonymous.entries 200",
                "limits.anonymous.seconds 7",
                "limits.bound.entries 200",
                "limits.bound.seconds 7"
            ]
        );
    }

    #[test]
    fn the_first_matching_rule_decides_wherever_the_defaults_stand() {
        assert_eq!(
            settings(&[], &[&["limits * size=unlimited", "limits users size=9 time=9", "sizelimit 2"]]),
            ["limits.anonymous.entries unlimited", "limits.bound.entries unlimited"]
        );
        assert_eq!(settings(&[], &[&["limits users size=500"]]), ["limits.bound.entries 500"]);
        assert_eq!(settings(&[], &[&["limits dn.regex=.* size=7"]]), settings(&[], &[&["limits * size=7"]]));
    }

    #[test]
    fn unsupported_limits_are_rejected() {
        let refused = |line: &str| Limits::default().take(&directive(line), &Schema::shipped()).unwrap_err();
        assert!(refused("limits dn.this=\"cn=replica,o=x\" size=unlimited").contains("base=DN"));
        assert!(refused("sizelimit many").contains("\"many\" is not a valid limit"));
        assert!(refused("timelimit 0").contains("above 0"));
    }
}

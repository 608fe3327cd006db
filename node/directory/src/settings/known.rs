//! The named settings that this release knows, with their syntax and defaults.
//!
//! A value is validated when the change is prepared. Apply stores any name and value, because
//! nodes of different releases must reach the same state. A stored value that cannot be parsed
//! counts as unset, except for the access rules, which then grant nothing. The setting `unique` is
//! also validated during apply.

use super::choices::{Mechanism, ReadLevel};
use super::relations::{IdRange, Reference};
use crate::access::{self, AccessRules, Mapping, Preset};
use crate::error::{OpError, OpErrorKind};
use crate::groups::GroupRules;
use bindery_model::dn::{Dn, NormDn};
use bindery_model::password::Scheme;
use bindery_model::schema::Schema;
use std::collections::BTreeSet;

/// Disables a limit.
const UNLIMITED: &str = "unlimited";
/// Disables a switch or a period.
pub(super) const OFF: &str = "off";
/// Leaves the choice to the other settings.
pub(super) const AUTO: &str = "auto";
/// Stands for an absent DN.
const NONE: &str = "none";
/// Kinds of group, references or ranges. Each costs an index lookup in some operations.
pub(super) const WORDS_MAX: usize = 64;
/// The setting that holds the DN of the default password policy.
pub(crate) const PASSWORD_POLICY: &str = "password.policy";

/// The setting that lists the attribute options under which clients can store values.
pub(crate) const ATTRIBUTE_OPTIONS: &str = "attributes.options";

/// The setting that lists the auxiliary classes that the subschema shows as structural.
pub(crate) const SHOWN_STRUCTURAL: &str = "schema.show_structural";

/// The setting that maps the names of SASL clients to entries.
pub const AUTHZ_REGEXP: &str = "authz.regexp";

/// The setting that holds access rules.
pub const ACCESS_RULES: &str = "access.rules";

/// The setting that holds search limits for individual accounts and groups.
pub const LIMIT_RULES: &str = "limits.rules";
// Apply depends on these settings and on the limits of the history. Their defaults and their
// syntax can change only with a new feature level.
pub(crate) const MEMBER_OF: &str = "groups.member_of";
pub(crate) const ID_MAGIC: &str = "ids.magic";
pub(crate) const ID_RANGES: &str = "ids.ranges";
pub(crate) const REFERENCES: &str = "references.attributes";
pub(crate) const REFERENCE_PLACEHOLDER: &str = "references.placeholder";

/// The definition of a named setting.
#[derive(Debug, Clone, Copy)]
pub struct KnownSetting {
    pub name: &'static str,
    /// The value that applies while the setting is unset.
    pub default: &'static str,
    /// A one-line description for administrators.
    pub about: &'static str,
    syntax: Syntax,
}

#[derive(Debug, Clone, Copy)]
enum Syntax {
    /// A number above 0, or "unlimited".
    Limit,
    Switch,
    PasswordScheme,
    AccessPreset,
    AccessRules,
    ReadLevel,
    LimitRules,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// Attribute lists and LDAP URLs, which the module `unique` validates.
    Unique,
    Name,
    /// A number above 0, or "off".
    Period,
    Options,
    GroupKinds,
    References,
    /// Object classes that can be both structural and auxiliary.
    DualClasses,
    IdRanges,
    Word,
    Dn,
    Mapping,
    Mechanisms,
}

/// All known settings, sorted by name.
pub const KNOWN_SETTINGS: &[KnownSetting] = &[
    KnownSetting {
        name: "access.add_content",
        default: OFF,
        about: "Whether adding an entry requires the right to add each of its attributes, like slapd's add_content_acl",
        syntax: Syntax::Switch,
    },
    KnownSetting {
        name: "access.preset",
        default: "users",
        about: "Built-in access rules, which determine what anonymous clients can read",
        syntax: Syntax::AccessPreset,
    },
    KnownSetting {
        name: ACCESS_RULES,
        default: "",
        about: "Custom access rules, which replace the preset",
        syntax: Syntax::AccessRules,
    },
    KnownSetting {
        name: ATTRIBUTE_OPTIONS,
        default: "lang- x-",
        about: "The attribute options that clients can write, as in cn;lang-de",
        syntax: Syntax::Options,
    },
    KnownSetting {
        name: "authz.policy",
        default: NONE,
        about: "What lets a client act as another: its authzTo, the other's authzFrom, any of them, or all",
        syntax: Syntax::Choice(&[NONE, "to", "from", "any", "all"]),
    },
    KnownSetting {
        name: AUTHZ_REGEXP,
        default: r#"authz-regexp "^uid=([^,]+),(cn=[^,]+,)*cn=auth$" "ldap:///??sub?(uid=$1)""#,
        about: "Rules that map the names of SASL clients and certificates to entries",
        syntax: Syntax::Mapping,
    },
    KnownSetting {
        name: MEMBER_OF,
        default: "groupOfNames:member groupOfMembers:member groupOfUniqueNames:uniqueMember \
                  posixGroup:memberUid groupOfURLs:memberURL",
        about: "The kinds of group that appear in memberOf",
        syntax: Syntax::GroupKinds,
    },
    KnownSetting {
        name: "history.days",
        default: "30",
        about: "Days for which the history keeps a change",
        syntax: Syntax::Limit,
    },
    KnownSetting {
        name: "history.mib",
        default: "256",
        about: "Size of the history in MiB; beyond it, the oldest changes are dropped",
        syntax: Syntax::Limit,
    },
    KnownSetting {
        name: ID_MAGIC,
        default: "-1",
        about: "The value that asks for the next free number of ids.ranges",
        syntax: Syntax::Word,
    },
    KnownSetting {
        name: ID_RANGES,
        default: OFF,
        about: "Ranges from which the directory allocates numbers such as uidNumber",
        syntax: Syntax::IdRanges,
    },
    KnownSetting {
        name: "limits.anonymous.entries",
        default: "500",
        about: "Maximum number of entries returned by an anonymous search",
        syntax: Syntax::Limit,
    },
    KnownSetting {
        name: "limits.anonymous.seconds",
        default: "60",
        about: "Time limit for an anonymous search, in seconds",
        syntax: Syntax::Limit,
    },
    KnownSetting {
        name: "limits.bound.entries",
        default: UNLIMITED,
        about: "Maximum number of entries returned by an authenticated search",
        syntax: Syntax::Limit,
    },
    KnownSetting {
        name: "limits.bound.seconds",
        default: "3600",
        about: "Time limit for an authenticated search, in seconds",
        syntax: Syntax::Limit,
    },
    KnownSetting {
        name: LIMIT_RULES,
        default: "",
        about: "Search limits for individual accounts, groups and paged searches; the first matching rule applies",
        syntax: Syntax::LimitRules,
    },
    KnownSetting {
        name: "load.mirror",
        default: "on",
        about: "Whether \"bindery load --mirror\" may change the directory",
        syntax: Syntax::Switch,
    },
    KnownSetting {
        name: "log.access",
        default: "off",
        about: "Whether nodes log all LDAP requests, none, or only writes",
        syntax: Syntax::Choice(&["on", OFF, "changes"]),
    },
    KnownSetting {
        name: "names.escape",
        default: "character",
        about: r"How answers spell special characters in DNs: cn=Smith\, John, or in hex like slapd, cn=Smith\2C John",
        syntax: Syntax::Choice(&["character", "hex"]),
    },
    KnownSetting {
        name: "password.last_success",
        default: OFF,
        about: "Records logins in pwdLastSuccess, at most once per account in this many seconds",
        syntax: Syntax::Period,
    },
    KnownSetting {
        name: PASSWORD_POLICY,
        default: NONE,
        about: "Default password policy (a pwdPolicy entry) for accounts without a pwdPolicySubentry",
        syntax: Syntax::Name,
    },
    KnownSetting {
        name: "password.policy_tells_lock",
        default: "off",
        about: "Whether the password policy control tells clients that an account is locked",
        syntax: Syntax::Switch,
    },
    KnownSetting {
        name: "password.rehash",
        default: OFF,
        about: "Whether a login replaces a weak or fast hash, such as {SSHA}, with one of password.scheme",
        syntax: Syntax::Switch,
    },
    KnownSetting {
        name: "password.scheme",
        default: "{ARGON2}",
        about: "How new passwords are hashed",
        syntax: Syntax::PasswordScheme,
    },
    KnownSetting {
        name: "password.screen",
        default: "policy",
        about: "When common passwords are refused: under a policy with pwdCheckQuality, or always (with a minimum of 8 characters)",
        syntax: Syntax::Choice(&["policy", "always", OFF]),
    },
    KnownSetting {
        name: "password.throttle",
        default: "on",
        about: "Whether LDAP logins are slowed down after many wrong passwords",
        syntax: Syntax::Switch,
    },
    KnownSetting {
        name: "reads.level",
        default: "prefer",
        about: "Read consistency: strict requires a quorum, prefer falls back to local data without one, local always reads local data",
        syntax: Syntax::ReadLevel,
    },
    KnownSetting {
        name: "reads.prefer_max_age",
        default: UNLIMITED,
        about: "Seconds without a quorum after which the level prefer refuses reads",
        syntax: Syntax::Limit,
    },
    KnownSetting {
        name: REFERENCES,
        default: "member uniqueMember memberUid owner manager secretary seeAlso roleOccupant",
        about: "Attributes that follow renames and deletions, besides those in groups.member_of",
        syntax: Syntax::References,
    },
    KnownSetting {
        name: REFERENCE_PLACEHOLDER,
        default: "",
        about: "The DN that replaces the last member of a group that must have one",
        syntax: Syntax::Dn,
    },
    KnownSetting {
        name: "sasl.mechanisms",
        default: AUTO,
        about: "The SASL mechanisms on offer; auto means EXTERNAL, PLAIN, and SCRAM if password.scheme supports it",
        syntax: Syntax::Mechanisms,
    },
    KnownSetting {
        name: "sasl.unmapped",
        default: "named",
        about: "The access rules that cover a SASL EXTERNAL client without an entry: those that name it, or also those for users",
        syntax: Syntax::Choice(&["named", "users"]),
    },
    KnownSetting {
        name: SHOWN_STRUCTURAL,
        default: OFF,
        about: "Classes such as posixGroup that the subschema shows as structural, although they can be auxiliary too",
        syntax: Syntax::DualClasses,
    },
    KnownSetting {
        name: UNIQUE,
        default: "",
        about: "Attributes whose values must be unique across entries",
        syntax: Syntax::Unique,
    },
];

impl KnownSetting {
    /// Looks up a setting by name.
    ///
    /// # Errors
    /// Fails if the name is unknown. The message lists the known names.
    pub fn find(name: &str) -> Result<&'static KnownSetting, OpError> {
        KNOWN_SETTINGS.iter().find(|known| known.name == name).ok_or_else(|| {
            let names: Vec<&str> = KNOWN_SETTINGS.iter().map(|known| known.name).collect();
            OpError::new(
                OpErrorKind::NoSuchAttribute,
                format!("there is no setting {name:?}; there are {}", names.join(", ")),
            )
        })
    }

    /// Validates `value` and returns the canonical form to store.
    ///
    /// # Errors
    /// Fails if the value is invalid. The message describes the valid values.
    pub fn check(&self, value: &str, schema: &Schema) -> Result<String, OpError> {
        let canonical = match self.syntax {
            Syntax::Options => {
                let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.=".contains(&byte);
                return self.check_words(&value.replace(',', " ").to_ascii_lowercase(), |word| {
                    word.bytes()
                        .all(is_allowed)
                        .then_some(())
                        .ok_or_else(|| "use letters, digits and hyphens".to_owned())
                });
            }
            Syntax::GroupKinds => {
                return self.check_words(value, |word| GroupRules::parse_kind(word, schema).map(drop));
            }
            Syntax::References => {
                return self.check_words(&value.replace(',', " "), |word| Reference::parse(word, schema).map(drop));
            }
            Syntax::DualClasses => {
                return self.check_words(&value.replace(',', " "), |word| {
                    let class = schema.object_class(word).filter(|class| class.structural_when_alone);
                    class.map(drop).ok_or_else(|| format!("choose {}", self.values()))
                });
            }
            Syntax::IdRanges => {
                let mut seen = BTreeSet::new();
                return self.check_words(value, |word| {
                    let is_new = IdRange::parse(word, schema)?.attributes.into_iter().all(|id| seen.insert(id));
                    if is_new { Ok(()) } else { Err("an attribute can have only one range".to_owned()) }
                });
            }
            Syntax::Mapping => {
                let refuse = |why| OpError::new(OpErrorKind::InvalidAttributeSyntax, format!("{AUTHZ_REGEXP}: {why}"));
                return Mapping::parse(value).map(|(_, stored)| stored).map_err(refuse);
            }
            Syntax::Mechanisms if [AUTO, OFF].contains(&value) => Some(value.to_owned()),
            Syntax::Mechanisms => {
                return self.check_words(&value.replace(',', " ").to_ascii_uppercase(), |word| {
                    Mechanism::find(word.as_bytes()).map(drop).ok_or_else(|| format!("choose {}", self.values()))
                });
            }
            Syntax::Word => (value.split_whitespace().count() == 1).then(|| value.trim().to_owned()),
            Syntax::Dn => NormDn::parse(value, schema).map(|_| value.to_owned()),
            Syntax::Limit => {
                limit(value).map(|limit| limit.map_or_else(|| UNLIMITED.to_owned(), |limit| limit.to_string()))
            }
            Syntax::Switch => switch(value).map(|on| if on { "on" } else { OFF }.to_owned()),
            Syntax::Period => {
                period(value).map(|period| period.map_or_else(|| OFF.to_owned(), |period| period.to_string()))
            }
            Syntax::AccessPreset => Preset::find(value).map(|preset| preset.name().to_owned()),
            Syntax::AccessRules => return access_rules(value, schema),
            Syntax::LimitRules => {
                let refuse = |why| OpError::new(OpErrorKind::InvalidAttributeSyntax, format!("{LIMIT_RULES}: {why}"));
                return access::check_limits(value, schema).map_err(refuse);
            }
            Syntax::Choice(words) => words.contains(&value).then(|| value.to_owned()),
            Syntax::PasswordScheme => value.parse::<Scheme>().ok().map(|scheme| scheme.name().to_owned()),
            Syntax::ReadLevel => ReadLevel::find(value).map(|level| level.name().to_owned()),
            Syntax::Unique => Some(value.split_ascii_whitespace().collect::<Vec<_>>().join(" ")),
            Syntax::Name => (value == NONE || Dn::parse(value).is_ok()).then(|| value.to_owned()),
        };
        canonical.ok_or_else(|| {
            OpError::new(
                OpErrorKind::InvalidAttributeSyntax,
                format!("{} cannot be {value:?}: it is {}", self.name, self.values()),
            )
        })
    }

    fn check_words(&self, value: &str, mut check: impl FnMut(&str) -> Result<(), String>) -> Result<String, OpError> {
        let refuse = |why| OpError::new(OpErrorKind::InvalidAttributeSyntax, format!("{}: {why}", self.name));
        let words: Vec<&str> = value.split_ascii_whitespace().collect();
        if words.is_empty() || words == [OFF] {
            return Ok(OFF.to_owned());
        }
        if words.len() > WORDS_MAX {
            return Err(refuse(format!("at most {WORDS_MAX} words are allowed")));
        }
        words.iter().try_for_each(|word| check(word).map_err(|why| refuse(format!("{word}: {why}"))))?;
        Ok(words.join(" "))
    }

    /// Describes the valid values, for help texts and error messages.
    pub fn values(&self) -> String {
        match self.syntax {
            Syntax::Limit => format!("a number above 0, or {UNLIMITED}"),
            Syntax::Options => format!("options like phonetic and prefixes like lang-, or {OFF} to allow all"),
            Syntax::GroupKinds => format!("words like groupOfNames:member, or {OFF}"),
            Syntax::DualClasses => format!("object classes that have X-STRUCTURAL-WHEN-ALONE, or {OFF}"),
            Syntax::References => format!("attribute names, or {OFF}"),
            Syntax::IdRanges => {
                format!("words like uidNumber=10000-59999 or uidNumber,gidNumber=10000-59999, or {OFF}")
            }
            Syntax::Mapping => {
                "rules like slapd's: authz-regexp ^cn=([^,]+),o=example$ uid=$1,dc=example,dc=com".to_owned()
            }
            Syntax::Mechanisms => {
                format!("{AUTO}, {OFF}, or some of {}", Mechanism::ALL.map(Mechanism::name).join(", "))
            }
            Syntax::Word => "one word or number".to_owned(),
            Syntax::Dn => "a DN, which may be empty".to_owned(),
            Syntax::Switch => "on or off".to_owned(),
            Syntax::Choice(words) => words.join(" or "),
            Syntax::LimitRules => {
                "rules like slapd's: limits dn.exact=cn=sync,dc=example,dc=com size=unlimited".to_owned()
            }
            Syntax::Period => format!("a number of seconds above 0, or {OFF}"),
            Syntax::AccessPreset => Preset::ALL.map(Preset::name).join(", "),
            Syntax::AccessRules => "rules in OpenLDAP's language, or nothing (see \"bindery access\")".to_owned(),
            Syntax::PasswordScheme => Scheme::ALL.map(Scheme::name).join(", "),
            Syntax::ReadLevel => ReadLevel::ALL.map(ReadLevel::name).join(", "),
            Syntax::Unique => "lists like mail,uid and LDAP URLs like ldap:///ou=people,dc=example,dc=com?uid?sub, \
                               with blanks between them"
                .to_owned(),
            Syntax::Name => format!("the DN of an entry, or {NONE}"),
        }
    }
}

/// Validates access rules and returns their stored form. That is a single line, so that a listing
/// has one line per setting.
fn access_rules(text: &str, schema: &Schema) -> Result<String, OpError> {
    let refuse = |error| OpError::new(OpErrorKind::InvalidAttributeSyntax, error);
    let mut rules = access::parse(text).map_err(|error| refuse(error.to_string()))?;
    rules.iter_mut().for_each(access::Rule::join_rdns);
    AccessRules::check(&rules, schema).map_err(refuse)?;
    Ok(rules.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
}

pub(super) fn limit(value: &str) -> Option<Option<u32>> {
    if value == UNLIMITED { Some(None) } else { value.parse().ok().filter(|limit| *limit > 0).map(Some) }
}

pub(super) fn period(value: &str) -> Option<Option<u32>> {
    if value == OFF { Some(None) } else { value.parse().ok().filter(|period| *period > 0).map(Some) }
}

pub(super) fn switch(value: &str) -> Option<bool> {
    match value {
        "on" => Some(true),
        OFF => Some(false),
        _ => None,
    }
}

/// The setting that lists the unique attributes.
pub const UNIQUE: &str = "unique";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_valid_and_names_are_sorted() {
        let schema = Schema::shipped();
        for known in KNOWN_SETTINGS {
            assert_eq!(known.check(known.default, &schema).unwrap(), known.default, "{}", known.name);
        }
        assert!(KNOWN_SETTINGS.windows(2).all(|pair| pair[0].name < pair[1].name));
    }

    #[test]
    fn dn_patterns_are_stored_without_spaces_that_nothing_matches() {
        let rule = |pattern: &str| format!("access to dn.regex=\"{pattern}\" by realdn.regex=\"{pattern}\" none");
        let stored = |pattern: &str| access_rules(&rule(pattern), &Schema::shipped()).unwrap();
        assert_eq!(stored("^uid=[^,]+, ou=a b,  (o|c)=x, .*"), rule("^uid=[^,]+,ou=a b,(o|c)=x,.*"));
        assert_eq!(stored("^uid=[^, ]+, *ou=a, ?o=x"), rule("^uid=[^, ]+, *ou=a, ?o=x"));
    }

    #[test]
    fn errors_list_the_known_names_or_quote_the_invalid_value() {
        let error = KnownSetting::find("limits.size").unwrap_err().to_string();
        assert!(error.contains("limits.anonymous.entries"), "{error}");
        for (name, value) in [("limits.bound.entries", "0"), ("log.access", "yes"), ("password.scheme", "rot13")] {
            let error = KnownSetting::find(name).unwrap().check(value, &Schema::shipped()).unwrap_err().to_string();
            assert!(error.contains(name) && error.contains(value), "{error}");
        }
    }
}

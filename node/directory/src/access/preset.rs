//! The built-in access rules, and the list of secret attributes.

use super::rights::{Grant, Rights};
use super::rule::{Clause, Pattern, Rule, Style, Target, Then, Who};
use crate::tree::well_known::SUBSCHEMA_DN;
use bindery_model::schema::Schema;

/// Attributes that would let a reader impersonate a user or a machine. Under the presets, only the
/// administrator can read them.
pub const PASSWORD_ATTRIBUTES: [&str; 13] = [
    "userPassword",
    "sambaNTPassword",
    "sambaLMPassword",
    "krbPrincipalKey",
    "pwdHistory",
    "sambaPasswordHistory",
    "sambaClearTextPassword",
    "sambaPreviousClearTextPassword",
    "sambaTrustAuthIncoming",
    "sambaTrustAuthOutgoing",
    "krbPwdHistory",
    "krbMKey",
    "nisSecretKey",
];

/// The secrets in the schemas of Heimdal, FreeIPA and 389 Directory Server. The presets do not
/// hide them, because a rule can name only what the schema defines.
pub(crate) const FOREIGN_SECRETS: [&str; 6] =
    ["krb5Key", "ipaNTHash", "passwordHistory", "ntUserNtPassword", "netscapeReversiblePassword", "nsSymmetricKey"];

/// The seeds of one-time passwords in FreeIPA and slapd, and FreeIPA's RADIUS secrets. They are
/// apart from [`FOREIGN_SECRETS`], because the history omits them only from a later feature level.
pub(crate) const TOKEN_SECRETS: [&str; 3] = ["ipatokenOTPkey", "ipatokenRadiusSecret", "oathSecret"];

/// Returns the names of the secrets that the presets do not hide.
pub(crate) fn unhidden_secrets() -> impl Iterator<Item = &'static str> {
    FOREIGN_SECRETS.into_iter().chain(TOKEN_SECRETS)
}

/// Users may write this many of the leading [`PASSWORD_ATTRIBUTES`] in their own entry.
const OWN_PASSWORDS: usize = 5;

/// Returns whether an attribute's values must be kept out of logs and similar output. An unknown
/// attribute counts as secret, since it could be a misspelt password attribute.
pub fn is_secret(schema: &Schema, description: &[u8]) -> bool {
    let name = description.split(|byte| *byte == b';').next().unwrap_or_default();
    let Some(id) = schema.attribute_id(name) else { return true };
    let mut passwords =
        PASSWORD_ATTRIBUTES.into_iter().chain(unhidden_secrets()).filter_map(|name| schema.attribute(name));
    passwords.any(|password| schema.subtypes(password.id).contains(&id))
}

/// The attributes that clients need to look up users and groups, mount home directories and check
/// netgroups.
const POSIX_ATTRIBUTES: [&str; 26] = [
    "objectClass",
    "uid",
    "uidNumber",
    "gidNumber",
    "cn",
    "gecos",
    "homeDirectory",
    "loginShell",
    "memberUid",
    "member",
    "uniqueMember",
    "memberOf",
    "ou",
    "nisNetgroupTriple",
    "memberNisNetgroup",
    "nisMapName",
    "nisMapEntry",
    "automountMapName",
    "automountKey",
    "automountInformation",
    "ipHostNumber",
    "ipServicePort",
    "ipServiceProtocol",
    "entryUUID",
    "entryDN",
    "modifyTimestamp",
];

/// What SSSD reads in addition: sudo rules, SSH keys, and whether an account may log in.
const SSSD_ATTRIBUTES: [&str; 18] = [
    "sudoUser",
    "sudoHost",
    "sudoCommand",
    "sudoRunAs",
    "sudoRunAsUser",
    "sudoRunAsGroup",
    "sudoOption",
    "sudoNotBefore",
    "sudoNotAfter",
    "sudoOrder",
    "sshPublicKey",
    "pwdLockout",
    "pwdLockoutDuration",
    "pwdAccountLockedTime",
    "nsAccountLock",
    "shadowExpire",
    "host",
    "ipNetworkNumber",
];

/// Only their owner can read these. One holds a private key, and the other marks the accounts that
/// still have a temporary password.
const PRIVATE_ATTRIBUTES: [&str; 2] = ["userPKCS12", "pwdReset"];

/// A built-in set of access rules. The presets differ in what anonymous clients can read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Preset {
    /// Only the root DSE and the schema.
    #[default]
    Users,
    /// Also the names and ids of accounts and groups.
    AnonymousPosix,
    /// Also sudo rules, SSH keys and account locks.
    AnonymousSssd,
    /// Everything but passwords.
    AnonymousRead,
}

impl Preset {
    pub const ALL: [Preset; 4] = [Preset::Users, Preset::AnonymousPosix, Preset::AnonymousSssd, Preset::AnonymousRead];

    /// Returns the value of the setting `access.preset` that selects this preset.
    pub fn name(self) -> &'static str {
        match self {
            Preset::Users => "users",
            Preset::AnonymousPosix => "anonymous-posix",
            Preset::AnonymousSssd => "anonymous-sssd",
            Preset::AnonymousRead => "anonymous-read",
        }
    }

    /// Looks up a preset by name.
    pub fn find(name: &str) -> Option<Preset> {
        Preset::ALL.into_iter().find(|preset| preset.name() == name)
    }

    /// Returns the preset's access rules.
    pub fn rules(self) -> Vec<Rule> {
        let mut rules = default_rules();
        let everybody = vec![by(None, Rights::READ_LEVEL)];
        let last = rules.len() - 1;
        match self {
            Preset::Users => {}
            Preset::AnonymousPosix | Preset::AnonymousSssd => {
                let more: &[&str] = if self == Preset::AnonymousSssd { &SSSD_ATTRIBUTES } else { &[] };
                rules.insert(
                    last,
                    Rule { to: attributes(&[&POSIX_ATTRIBUTES[..], more].concat()), by: everybody.clone() },
                );
                rules.insert(last + 1, Rule { to: attributes(&["entry"]), by: everybody });
            }
            Preset::AnonymousRead => rules[last].by = everybody,
        }
        rules
    }

    /// Returns the rules of the first release. Assertions make apply depend on what users can
    /// read, so these hold until the feature level rises.
    pub(crate) fn first_rules(self) -> Vec<Rule> {
        self.rules().into_iter().filter(|rule| rule.to.attributes != PRIVATE_ATTRIBUTES).collect()
    }
}

fn by(who: Option<Who>, rights: Rights) -> Clause {
    Clause { who: who.into_iter().collect(), own_value: false, grant: Grant::Set(rights), then: Then::Stop }
}

fn attributes(names: &[&str]) -> Target {
    Target { attributes: names.iter().map(|name| (*name).to_owned()).collect(), ..Target::default() }
}

/// Returns the rules of [`Preset::Users`], which the other presets extend.
fn default_rules() -> Vec<Rule> {
    let named = |dn: &str| Target {
        dn: Some(Pattern { style: Style::Base, text: dn.to_owned(), expand: false }),
        ..Target::default()
    };
    let (own, others) = PASSWORD_ATTRIBUTES.split_at(OWN_PASSWORDS);
    vec![
        Rule {
            to: attributes(own),
            by: vec![
                by(Some(Who::Own), Rights::WRITE),
                by(Some(Who::Anonymous), Rights::AUTH_LEVEL),
                by(None, Rights::NONE),
            ],
        },
        Rule { to: attributes(others), by: vec![by(None, Rights::NONE)] },
        Rule {
            to: attributes(&["shadowLastChange"]),
            by: vec![by(Some(Who::Own), Rights::WRITE_LEVEL), by(Some(Who::Users), Rights::READ_LEVEL)],
        },
        Rule { to: named(""), by: vec![by(None, Rights::READ_LEVEL)] },
        Rule { to: named(SUBSCHEMA_DN), by: vec![by(None, Rights::READ_LEVEL)] },
        Rule {
            to: attributes(&PRIVATE_ATTRIBUTES),
            by: vec![by(Some(Who::Own), Rights::READ_LEVEL), by(None, Rights::NONE)],
        },
        Rule { to: Target::default(), by: vec![by(Some(Who::Users), Rights::READ_LEVEL)] },
    ]
}

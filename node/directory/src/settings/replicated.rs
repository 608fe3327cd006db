//! The replicated settings: naming contexts, the administrator and named values. They are stored
//! in one record, which only log entries change.

use super::in_force::InForce;
use super::known::{ACCESS_RULES, ATTRIBUTE_OPTIONS, KnownSetting, MEMBER_OF, OFF, PASSWORD_POLICY};
use crate::access::{self, Rule};
use crate::error::{DirectoryError, OpError, OpErrorKind};
use crate::tree::naming_context::NamingContext;
use bindery_model::dn::{Dn, NormDn};
use bindery_model::entry::covers_option;
use bindery_model::schema::Schema;
use prost::Message;
use std::collections::BTreeMap;

/// The maximum number of naming contexts. Resolving a DN scans them linearly.
pub const NAMING_CONTEXTS_MAX: usize = 64;
/// The maximum number of named settings, which keeps their listing readable.
pub const SETTINGS_MAX: usize = 1024;
/// The maximum length of a setting's name.
pub const SETTING_NAME_BYTES: usize = 128;
/// The maximum length of a setting's value. Access rules are the longest values.
pub const SETTING_VALUE_BYTES: usize = 1 << 20;

/// The stored form of [`Settings`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SettingsRecord {
    /// DNs of the naming contexts, in the order in which they were added.
    #[prost(string, repeated, tag = "1")]
    pub naming_contexts: Vec<String>,
    /// DN of the administrator.
    #[prost(string, optional, tag = "2")]
    pub admin_dn: Option<String>,
    /// Password of the administrator, hashed, as a `userPassword` value.
    #[prost(bytes = "vec", tag = "3")]
    pub admin_password: Vec<u8>,
    /// Named settings, ordered by name.
    #[prost(message, repeated, tag = "4")]
    pub values: Vec<SettingValue>,
}

/// One named setting.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SettingValue {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub value: String,
}

/// The settings of one version of the directory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    record: SettingsRecord,
    naming_contexts: Vec<NamingContext>,
    admin: Option<NamingContext>,
    admin_text: String,
    values: BTreeMap<String, String>,
    in_force: InForce,
    password_policy: Option<NormDn>,
}

impl Settings {
    /// Returns whether the directory has been bootstrapped. Until then it has nothing to serve.
    pub fn is_bootstrapped(&self) -> bool {
        self.admin.is_some() || !self.naming_contexts.is_empty()
    }

    /// Returns the naming contexts, which never overlap.
    pub fn naming_contexts(&self) -> &[NamingContext] {
        &self.naming_contexts
    }

    /// Returns the administrator's DN, if one is set.
    pub fn admin_dn(&self) -> Option<&Dn> {
        self.admin.as_ref().map(|admin| &admin.dn)
    }

    /// Returns the text of [`Settings::admin_dn`], which is empty if none is set.
    pub fn admin_text(&self) -> &str {
        &self.admin_text
    }

    /// Returns whether `name` is the administrator's DN.
    pub fn is_admin(&self, name: &NormDn) -> bool {
        self.admin.as_ref().is_some_and(|admin| admin.norm == *name)
    }

    /// Returns whether `dn` is a spelling of the administrator's DN.
    pub fn names_admin(&self, dn: &str, schema: &Schema) -> bool {
        NormDn::parse(dn, schema).is_some_and(|name| self.is_admin(&name))
    }

    /// Returns the administrator's password as a `userPassword` value. It is empty if none is set.
    pub fn admin_password(&self) -> &[u8] {
        &self.record.admin_password
    }

    /// Returns the stored value of a named setting, or `None` if it is unset.
    pub fn value(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// Returns the value of a known setting, or else its default.
    pub(crate) fn effective(&self, name: &str) -> &str {
        self.value(name).unwrap_or_else(|| KnownSetting::find(name).map_or("", |known| known.default))
    }

    /// Returns the kinds of group in `groups.member_of`, as it spells them.
    pub fn group_kinds(&self) -> impl Iterator<Item = &str> {
        self.effective(MEMBER_OF).split_ascii_whitespace().filter(|word| *word != OFF)
    }

    /// Returns whether clients can store values under an attribute option.
    pub fn allows_option(&self, option: &str) -> bool {
        let allowed = self.effective(ATTRIBUTE_OPTIONS);
        // slapd also takes a word like `range=` as a prefix.
        let covers = |word: &str| covers_option(word, option) || word.ends_with('=') && option.starts_with(word);
        allowed == OFF || option == "binary" || !option.ends_with('-') && allowed.split_ascii_whitespace().any(covers)
    }

    /// Returns the effective values of the known settings, including defaults.
    pub fn in_force(&self) -> &InForce {
        &self.in_force
    }

    /// Returns the custom access rules if there are any, and otherwise those of the preset.
    ///
    /// Rules that cannot be parsed, such as those of a later release, grant nothing. Falling back
    /// to the preset could expose data that they were written to protect.
    pub fn access_rules(&self) -> Vec<Rule> {
        match self.custom_access_rules() {
            Some(text) => access::parse(text).unwrap_or_default(),
            None => self.in_force.access.rules(),
        }
    }

    /// Returns the text of the rules that replace the preset, if there are any.
    pub fn custom_access_rules(&self) -> Option<&str> {
        self.value(ACCESS_RULES).filter(|text| !text.is_empty())
    }

    /// Returns the DN of the default password policy.
    pub fn password_policy(&self) -> Option<&NormDn> {
        self.password_policy.as_ref()
    }

    /// Iterates over the stored settings in order of name.
    pub fn values(&self) -> impl Iterator<Item = (&str, &str)> {
        self.values.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Returns the naming context that contains `name`.
    pub fn naming_context_of(&self, name: &NormDn) -> Option<&NamingContext> {
        self.naming_contexts.iter().find(|context| context.holds(name))
    }

    pub(crate) fn record(&self) -> &SettingsRecord {
        &self.record
    }

    /// Validates a record and parses its DNs and values.
    pub(crate) fn from_record(record: SettingsRecord, schema: &Schema) -> Result<Settings, OpError> {
        let refuse = |what: String| Err(OpError::new(OpErrorKind::ConstraintViolation, what));
        if record.naming_contexts.len() > NAMING_CONTEXTS_MAX {
            return refuse(format!("more than {NAMING_CONTEXTS_MAX} naming contexts"));
        }
        let mut contexts: Vec<NamingContext> = Vec::new();
        for text in &record.naming_contexts {
            let context = named(text, schema)?;
            if context.dn.is_root() {
                return refuse("the empty DN cannot be a naming context".to_owned());
            }
            for other in &contexts {
                if context.norm == other.norm
                    || context.norm.is_under(&other.norm)
                    || other.norm.is_under(&context.norm)
                {
                    return refuse(format!("naming contexts {} and {text} overlap", other.dn));
                }
            }
            contexts.push(context);
        }
        let admin = match &record.admin_dn {
            Some(text) => Some(named(text, schema)?),
            None => None,
        };
        if record.values.len() > SETTINGS_MAX {
            return refuse(format!("more than {SETTINGS_MAX} settings"));
        }
        let mut values = BTreeMap::new();
        for SettingValue { name, value } in &record.values {
            if name.is_empty() || name.len() > SETTING_NAME_BYTES {
                return refuse(format!("a setting's name has 1 to {SETTING_NAME_BYTES} bytes"));
            }
            if value.len() > SETTING_VALUE_BYTES {
                return refuse(format!("setting {name} is longer than {SETTING_VALUE_BYTES} bytes"));
            }
            values.insert(name.clone(), value.clone());
        }
        let in_force = InForce::of(&values);
        let policy = values.get(PASSWORD_POLICY).and_then(|text| named(text, schema).ok());
        let password_policy = policy.map(|policy| policy.norm);
        let admin_text = admin.as_ref().map(|admin| admin.dn.to_string()).unwrap_or_default();
        Ok(Settings { record, naming_contexts: contexts, admin, admin_text, values, in_force, password_policy })
    }

    /// Decodes the stored record.
    pub(crate) fn parse(bytes: &[u8], schema: &Schema) -> Result<Settings, DirectoryError> {
        let record = SettingsRecord::decode(bytes)
            .map_err(|error| DirectoryError::inconsistent(format!("settings: {error}")))?;
        Settings::from_record(record, schema)
            .map_err(|error| DirectoryError::inconsistent(format!("settings: {error}")))
    }
}

fn named(text: &str, schema: &Schema) -> Result<NamingContext, OpError> {
    let refuse = |error: String| OpError::new(OpErrorKind::InvalidDnSyntax, format!("{text:?}: {error}"));
    let dn = Dn::parse(text).map_err(|error| refuse(error.to_string()))?;
    let norm = dn.normalize(schema).map_err(|error| refuse(error.to_string()))?;
    Ok(NamingContext { dn, norm })
}

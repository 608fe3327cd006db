//! Reads the content rules of password policies, and finds settings that have no effect.

use crate::access::Identity;
use crate::error::DirectoryError;
use crate::password_policy::{ContentRules, PasswordPolicy, QualityCheck, governing};
use crate::state::view::ReadView;
use crate::tree::full_entry;
use bindery_model::filter::{AttributeTest, EntryValues};

/// The number of policies that a review examines. Directories have a handful.
const POLICIES_MAX: usize = 1_000;

/// What becomes of a policy's `pwdPolicyChecker` attributes.
#[derive(Debug, Default)]
pub struct Checker {
    /// The rules that new passwords must satisfy.
    pub rules: Option<ContentRules>,
    /// Describes whatever the policy asks for in vain.
    pub warnings: Vec<String>,
}

impl ReadView {
    /// Returns the values of an attribute of entry `id`, without checking access.
    pub fn stored_values(&self, id: u64, attribute: &str) -> Result<Vec<Vec<u8>>, DirectoryError> {
        let (schema, mut values) = (&self.config.schema, Vec::new());
        let Some(attribute) = schema.attribute_id(attribute.as_bytes()) else { return Ok(values) };
        full_entry::read_if_present(&self.store, schema, id, |entry| {
            Ok(entry.any_value(&AttributeTest::of(attribute, schema), &mut |own, value| {
                values.extend((own == attribute).then(|| value.to_vec()));
                false
            }))
        })?;
        Ok(values)
    }

    /// Returns the entry id of the policy for an account whose `pwdPolicySubentry` is `own`.
    pub fn password_policy_id(&self, own: Option<&[u8]>) -> Result<Option<u64>, DirectoryError> {
        Ok(governing(&self.store, &self.config, &self.repairs, own)?.map(|(id, _)| id))
    }

    /// Reads the checker of the policy in entry `id`.
    pub fn password_checker(&self, id: u64) -> Result<Checker, DirectoryError> {
        let text = |name: &str| {
            let values = self.stored_values(id, name);
            values.map(|values| values.first().map(|value| String::from_utf8_lossy(value).into_owned()))
        };
        let (module, argument) = (text("pwdCheckModule")?, text("pwdCheckModuleArg")?);
        let switch = text("pwdUseCheckModule")?.map(|value| value.eq_ignore_ascii_case("TRUE"));
        let policy = self.with_entry(id, |entry| PasswordPolicy::read(&entry, &self.config))?.flatten();
        let Some(policy) = policy.filter(|_| switch.unwrap_or(module.is_some() || argument.is_some())) else {
            return Ok(Checker::default());
        };
        let mut rules = ContentRules::parse(argument.as_deref().unwrap_or_default());
        let is_ppm =
            module.as_deref().and_then(|path| path.rsplit('/').next()).is_some_and(|file| file.starts_with("ppm."));
        let mut warnings = Vec::new();
        if rules.understood == 0 || (module.is_some() && !is_ppm) {
            let instead = if is_ppm { "ppm's default rules apply; put yours" } else { "remove it, and put its rules" };
            let what = module.map_or_else(|| "the check module".to_owned(), |path| format!("pwdCheckModule {path:?}"));
            warnings.push(format!("{what} does not run: {instead} in pwdCheckModuleArg, such as \"minQuality 3\""));
        }
        warnings.append(&mut rules.ignored);
        if let Some(name) = rules.attributes.iter().find(|name| self.config.schema.attribute(name).is_none()) {
            warnings.push(format!("checkAttributes names {name:?}, which is not in the schema"));
        }
        let checks = policy.quality != QualityCheck::Never;
        if !checks {
            warnings.push("no password is checked: set pwdCheckQuality to 1 or 2".to_owned());
        }
        Ok(Checker { rules: (checks && (is_ppm || rules.understood > 0)).then_some(rules), warnings })
    }

    /// Returns all policies, or only the default one without an index on `objectClass`.
    fn password_policy_ids(&self) -> Result<Vec<u64>, DirectoryError> {
        Ok(match self.find_special("pwdPolicy", "pwdAttribute")?.and_then(|found| found.ids) {
            Some(ids) => ids.iter_from(0).take(POLICIES_MAX).collect(),
            None => self.password_policy_id(None)?.into_iter().collect(),
        })
    }

    /// Counts the policies under which a password from an administrator must be replaced, at once
    /// or when it expires.
    pub fn expiring_password_policies(&self) -> Result<usize, DirectoryError> {
        self.count_password_policies(PasswordPolicy::ends_given_passwords)
    }

    /// Returns whether a policy has `pwdMaxIdle`.
    pub fn limits_idle_time(&self) -> Result<bool, DirectoryError> {
        Ok(self.count_password_policies(|policy| policy.max_idle_s > 0)? > 0)
    }

    fn count_password_policies(&self, counts: fn(&PasswordPolicy) -> bool) -> Result<usize, DirectoryError> {
        self.password_policy_ids()?.into_iter().try_fold(0, |count, id| {
            let policy = self.with_entry(id, |entry| PasswordPolicy::read(&entry, &self.config))?.flatten();
            Ok(count + usize::from(policy.as_ref().is_some_and(counts)))
        })
    }

    /// Returns the warnings about all policies, each with its DN.
    pub fn password_policy_warnings(&self) -> Result<Vec<String>, DirectoryError> {
        let mut warnings = Vec::new();
        for id in self.password_policy_ids()? {
            let dn = self.dn_of(id)?.unwrap_or_default();
            warnings.extend(self.password_checker(id)?.warnings.iter().map(|warning| format!("{dn}: {warning}")));
        }
        Ok(warnings)
    }

    /// Returns a warning if the administrator's entry holds a password that binds ignore. A load
    /// can bring such an entry, because it never changes the administrator's password.
    pub fn admin_entry_warning(&self) -> Option<String> {
        let dn = self.settings().admin_dn()?.to_string();
        let stored = self.stored_values(self.locate(&dn, &Identity::Admin).ok()?, "userPassword").ok()?;
        let differs = stored.iter().any(|value| value != self.settings().admin_password());
        differs.then(|| format!("logins as {dn} use the administrator's password, not the userPassword of that entry"))
    }
}

//! Finds accounts to which a password policy does not apply as its author would expect.

use std::collections::BTreeMap;

use bindery_ctl::output::counted;
use bindery_directory::{DirectoryError, ReadView};
use bindery_model::entry_codec::StoredEntry;
use bindery_model::schema::AttrId;
use bindery_proto::admin::{HealthFinding, HealthLevel};

use super::finding::{finding, ok};

/// The number of distinct values of `pwdPolicySubentry` to examine. Directories have a handful.
const POLICIES_MAX: usize = 100;

#[derive(Default)]
struct Accounts {
    all: u64,
    /// Those without `pwdChangedTime`.
    ageless: u64,
}

/// The accounts of each policy.
pub(super) struct PolicyUse {
    subentry: Option<AttrId>,
    changed_time: Option<AttrId>,
    /// By the value of `pwdPolicySubentry`. `None` stands for the default policy.
    accounts: BTreeMap<Option<Vec<u8>>, Accounts>,
}

impl PolicyUse {
    pub fn new(view: &ReadView) -> PolicyUse {
        let [subentry, changed_time] =
            ["pwdPolicySubentry", "pwdChangedTime"].map(|name| view.schema().attribute_id(name.as_bytes()));
        PolicyUse { subentry, changed_time, accounts: BTreeMap::new() }
    }

    /// Counts an entry that has a password.
    pub fn count(&mut self, entry: &StoredEntry<'_>) {
        let policy = self.subentry.and_then(|id| entry.plain_values(id).next()).map(<[u8]>::to_vec);
        if self.accounts.len() < POLICIES_MAX || self.accounts.contains_key(&policy) {
            let accounts = self.accounts.entry(policy).or_default();
            accounts.all += 1;
            accounts.ageless += u64::from(!self.changed_time.is_some_and(|id| entry.has(id)));
        }
    }

    pub fn finding(&self, view: &ReadView) -> Result<Option<HealthFinding>, DirectoryError> {
        const CHECK: &str = "accounts under policies";
        let (mut orphans, mut example, mut ageless) = (0, None, 0);
        for (name, accounts) in &self.accounts {
            match (view.password_policy(name.as_deref())?, name) {
                (None, Some(name)) => (orphans, example) = (orphans + accounts.all, example.or(Some(name))),
                (Some(policy), _) if policy.max_age_s > 0 => ageless += accounts.ageless,
                _ => {}
            }
        }
        if let Some(name) = example.map(|name| String::from_utf8_lossy(name)) {
            let orphans = counted(orphans, "account", "accounts");
            let what =
                format!("no policy applies to {orphans}, because pwdPolicySubentry names none, such as {name:.200}");
            let remedy = "correct or delete these values; they follow renames if references.attributes lists them; \
                          to exempt an account, name a policy without limits";
            return Ok(Some(finding(CHECK, "", HealthLevel::Warning, what, remedy)));
        }
        // Service accounts may be meant to be like that, and slapd treats them alike.
        let passwords = counted(ageless, "password", "passwords");
        let what = format!("pwdMaxAge does not apply to {passwords} without pwdChangedTime; see docs/passwords.md");
        Ok((ageless > 0).then(|| ok(CHECK, "", what)))
    }
}

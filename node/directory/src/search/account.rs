//! Reads the state and the password policy of an account.

use crate::access::{Identity, Rights};
use crate::command::{Add, AttributeValues};
use crate::error::{DirectoryError, OpError};
use crate::password_policy::{self, Account, AccountState, PasswordPolicy, account, governing, require_active};
use crate::state::view::ReadView;
use crate::tree::stamp;

impl ReadView {
    /// Returns the account of entry `id`. Returns `None` if the entry does not exist or no account
    /// state is tracked for it.
    pub fn account(&self, id: u64) -> Result<Option<Account>, DirectoryError> {
        account(&self.store, &self.config, &self.repairs, id)
    }

    /// Returns whether `identity` may set the password of entry `id`. An unauthorised client must
    /// learn nothing from trying, not even that a password was used before.
    pub fn may_set_password(&self, identity: &Identity, id: u64) -> Result<bool, DirectoryError> {
        let rights = self.asker(identity).on_id(id)?;
        let password = self.config.schema.attribute_id(b"userPassword");
        Ok(password.is_some_and(|password| rights.rights(password).has(Rights::WRITE)))
    }

    /// Returns whether `identity` is a password administrator for entry `id`.
    pub fn manages_password(&self, identity: &Identity, id: u64) -> Result<bool, DirectoryError> {
        let rights = self.asker(identity).on_id(id)?;
        let password = self.config.schema.attribute_id(b"userPassword");
        Ok(password.is_some_and(|password| rights.rights(password).has(Rights::MANAGE)))
    }

    /// Returns the account of entry `id` if it has a password that `identity` may compare, and so
    /// could learn the account's state by trying.
    pub fn visible_account(&self, identity: &Identity, id: u64) -> Result<Option<Account>, DirectoryError> {
        let Some(password) = self.config.schema.attribute_id(b"userPassword") else { return Ok(None) };
        let is_visible = self.with_entry(id, |entry| entry.has(password))? == Some(true)
            && self.asker(identity).on_id(id)?.rights(password).has(Rights::COMPARE);
        if is_visible { self.account(id) } else { Ok(None) }
    }

    /// Refuses a client whose account has been deleted or deliberately locked. Otherwise returns
    /// whether its access ends at a later time.
    pub fn require_active(&self, identity: &Identity, now_us: impl FnOnce() -> i64) -> Result<bool, OpError> {
        Ok(require_active(&self.store, &self.config, &self.repairs, identity, now_us)?)
    }

    /// Returns the policy that governs an entry whose `pwdPolicySubentry` is `own`.
    pub fn password_policy(&self, own: Option<&[u8]>) -> Result<Option<PasswordPolicy>, DirectoryError> {
        Ok(governing(&self.store, &self.config, &self.repairs, own)?.map(|(_, policy)| policy))
    }

    /// Adds `pwdChangedTime` and `pwdReset`, as the policy requires, to a new entry whose password
    /// an administrator set at `now_us`.
    pub fn remember_given_password(&self, entry: &mut Add, now_us: u64) -> Result<(), DirectoryError> {
        let given = |name: &str| entry.attributes.iter().find(|own| own.description.eq_ignore_ascii_case(name));
        // A dump is complete, so account state that it omits must not be added.
        if given("entryCSN").is_some() {
            return Ok(());
        }
        let own = given("pwdPolicySubentry").and_then(|own| own.values.first());
        let Some(policy) = self.password_policy(own.map(Vec::as_slice))? else { return Ok(()) };
        let mut state = AccountState::default();
        policy.changed(&mut state, false, now_us as i64);
        let changed = stamp::generalized_time(now_us).into_bytes();
        let remembered = [("pwdChangedTime", Some(changed)), ("pwdReset", state.reset.then(|| b"TRUE".to_vec()))];
        let missing = remembered.into_iter().filter(|(name, _)| given(name).is_none());
        let missing: Vec<AttributeValues> = missing
            .filter_map(|(name, value)| Some(AttributeValues { description: name.to_owned(), values: vec![value?] }))
            .collect();
        entry.attributes.extend(missing);
        Ok(())
    }

    /// Returns the stored passwords that `policy` forbids account `id` to reuse: the current one
    /// and those in its history.
    pub fn used_passwords(&self, id: u64, policy: &PasswordPolicy) -> Result<Vec<Vec<u8>>, DirectoryError> {
        let attribute = |name: &[u8]| self.config.schema.attribute_id(name);
        let (Some(password), Some(history)) = (attribute(b"userPassword"), attribute(b"pwdHistory")) else {
            return Ok(Vec::new());
        };
        if policy.history() == 0 {
            return Ok(Vec::new());
        }
        let used = self.with_entry(id, |entry| {
            let newest_first = entry.values_of(history).collect::<Vec<_>>().into_iter().rev();
            let old = newest_first.take(policy.history()).filter_map(password_policy::remembered);
            entry.values_of(password).chain(old).map(<[u8]>::to_vec).collect()
        })?;
        Ok(used.unwrap_or_default())
    }
}

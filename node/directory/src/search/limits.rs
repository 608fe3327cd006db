//! Finds the size and time limits of a search.

use crate::access::{Identity, Limits, Overrides};
use crate::error::DirectoryError;
use crate::state::view::ReadView;

impl ReadView {
    /// Returns the limits of a search by `identity` below `base`. The administrator has none.
    pub fn search_limits(&self, identity: &Identity, base: &str) -> Result<Limits, DirectoryError> {
        let defaults = match identity {
            Identity::Admin => return Ok(Limits::default()),
            Identity::Anonymous => self.config.settings.in_force().anonymous,
            Identity::User { .. } | Identity::External { .. } => self.config.settings.in_force().bound,
        };
        let overrides = match &self.config.limits {
            Some(rules) => rules.find(identity, (self.config.lookup(&self.store, &self.repairs), self.serial), base)?,
            None => Overrides::default(),
        };
        Ok(overrides.or(defaults.entries, defaults.seconds))
    }
}

//! Rights on an attribute type that some rule names with options, as in `attrs=cn;lang-de`.
//!
//! An attribute can have any set of options, so a table cannot list the rights for each. It keeps
//! the effect of every rule on the type, and applies those that cover the options at hand.

use super::rights::Rights;
use bindery_model::entry::covers_options;
use bindery_model::schema::AttrId;

/// What one rule does to the rights of one client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Effect {
    /// The rule covers attributes that have all options of one of these lists.
    pub(super) options: Vec<Vec<String>>,
    pub(super) granted: Rights,
    pub(super) revoked: Rights,
    /// False if the rule ends with `break`.
    pub(super) is_final: bool,
}

/// The effects of the rules on one attribute type, in the order of the rules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Tagged {
    pub(super) id: AttrId,
    pub(super) effects: Vec<Effect>,
}

impl Tagged {
    pub(super) fn rights(&self, options: &[String]) -> Rights {
        let mut rights = Rights::NONE;
        for effect in &self.effects {
            if effect.options.iter().any(|wanted| covers_options(wanted, options.iter().map(String::as_str))) {
                rights = rights.without(effect.revoked).with(effect.granted);
                if effect.is_final {
                    return rights;
                }
            }
        }
        Rights::NONE
    }

    /// Returns the lists of options that the rules tell apart.
    pub(super) fn variants(&self) -> impl Iterator<Item = &[String]> {
        self.effects.iter().flat_map(|effect| &effect.options).map(Vec::as_slice)
    }
}

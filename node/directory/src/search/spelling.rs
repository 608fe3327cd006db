//! Gives each DN and object class one spelling in answers, since clients compare them as strings.
//!
//! Entries keep the spelling in which they were loaded. Changing it on the way out also covers
//! existing data, and leaves dumps equal to their input. Nearly all values are only scanned.

use crate::settings::is_respelled;
use crate::state::view::ReadView;
use bindery_model::dn::Dn;
use bindery_model::entry_codec::{Values, put_value};
use bindery_model::matching::MatchingRule;
use bindery_model::schema::AttributeType;
use bindery_model::syntax::Syntax;
use std::borrow::Cow;

impl ReadView {
    /// Returns `dn` as clients see it.
    pub fn spelled<'a>(&self, dn: &'a str) -> Cow<'a, str> {
        self.respelled_dn(dn.as_bytes()).map_or(Cow::Borrowed(dn), Cow::Owned)
    }

    /// Returns `None` if clients see `dn` unchanged.
    fn respelled_dn(&self, dn: &[u8]) -> Option<String> {
        Dn::respelled(dn, self.config.settings.in_force().escape, &self.config.schema)
    }

    /// Encodes `values` as clients see them. Returns `None` if they are stored that way.
    pub(super) fn respelled_set(&self, attribute: &AttributeType, values: Values<'_>) -> Option<Vec<u8>> {
        let changes = |value| self.respelled(attribute, value).is_some();
        let (escape, schema) = (self.config.settings.in_force().escape, self.schema());
        let are_dns = match attribute.syntax {
            Syntax::DistinguishedName => true,
            Syntax::NameAndOptionalUid => !values.clone().any(|own| own.ends_with(b"'B")),
            _ => false,
        };
        let changes_any = match are_dns {
            true => Dn::unusual(values.clone(), escape, schema).any(changes),
            false => is_respelled(attribute, schema) && values.clone().any(changes),
        };
        let mut set = changes_any.then(|| Vec::with_capacity(values.encoded_bytes()))?;
        if are_dns {
            Dn::spell_each(values, escape, schema, |dn| put_value(dn, &mut set));
        } else {
            values.for_each(|value| put_value(self.respelled(attribute, value).as_deref().unwrap_or(value), &mut set));
        }
        Some(set)
    }

    /// Returns `None` if clients see `value` unchanged.
    pub fn respelled(&self, attribute: &AttributeType, value: &[u8]) -> Option<Vec<u8>> {
        match attribute.syntax {
            Syntax::DistinguishedName => self.respelled_dn(value).map(String::into_bytes),
            Syntax::NameAndOptionalUid => {
                let (dn, uid) = MatchingRule::UniqueMemberMatch.split_optional_uid(value);
                Some([self.respelled_dn(dn)?.as_bytes(), uid].concat())
            }
            _ if is_respelled(attribute, self.schema()) && !self.config.plain_names.classes.contains(value) => {
                let name = self.config.schema.object_class(value)?.name().as_bytes();
                (name != value).then(|| name.to_vec())
            }
            _ => None,
        }
    }
}

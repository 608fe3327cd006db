//! The controls that accompany each entry of a search: dereference and account usability.

use bindery_directory::password_policy::Account;
use bindery_directory::{Dereference, Identity, ReadView, SearchItem, SearchRequest};
use bindery_model::entry::AttributeDescription;
use bindery_wire::control::deref;
use bindery_wire::control::password_policy::AccountUsability;
use bindery_wire::oid::control;
use bindery_wire::{Control, entry};

use super::query::write_item;
use crate::ldap::controls::RequestControls;
use crate::ldap::respond::Answer;

/// Returns the attributes that a search follows. Like slapd, it ignores the whole control if that
/// is not critical and names an attribute whose values are not DNs.
pub(super) fn dereferenced(view: &ReadView, controls: &RequestControls) -> Result<Vec<Dereference>, Answer> {
    let Some((asked, critical)) = &controls.rare().dereference else { return Ok(Vec::new()) };
    let (schema, mut checked) = (view.schema(), Vec::<Dereference>::new());
    for Dereference { attribute, wanted } in asked {
        let refuse = |why| Answer::protocol(format!("cannot dereference {}: {why}", attribute.escape_ascii()));
        let description =
            AttributeDescription::parse(attribute, schema).map_err(|_| refuse("there is no such attribute type"))?;
        if !schema.attribute_by_id(description.id).is_some_and(|own| own.syntax.is_dn_valued()) {
            return if *critical { Err(refuse("its values are not DNs")) } else { Ok(Vec::new()) };
        }
        let attribute = description.to_text(schema).unwrap_or_default().into_bytes();
        if checked.iter().any(|own| own.attribute == attribute) {
            return Err(refuse("it is named twice"));
        }
        checked.push(Dereference { attribute, wanted: wanted.clone() });
    }
    Ok(checked)
}

/// The client that has asked whether accounts are usable, and the time that counts.
pub(super) struct Usability {
    pub(super) identity: Identity,
    pub(super) now_us: i64,
}

impl Usability {
    fn of(&self, Account { policy, state, .. }: &Account) -> AccountUsability {
        let seconds_until = |end_us: i64| i32::try_from((end_us - self.now_us) / 1_000_000).unwrap_or(i32::MAX);
        let (lock, expires_us) = (policy.lock(state, self.now_us), policy.expires_us(state));
        let is_expired = expires_us.is_some_and(|end_us| end_us < self.now_us);
        if lock.is_none() && !is_expired && !policy.must_change(state) {
            return AccountUsability::Available { seconds_before_expiration: expires_us.map_or(-1, seconds_until) };
        }
        let grace = || i32::try_from(policy.grace_logins_left(state, self.now_us)).unwrap_or(i32::MAX);
        // Like slapd, it sends -1 for a number that does not apply.
        AccountUsability::NotAvailable {
            inactive: lock.is_some(),
            reset: policy.must_change(state),
            expired: is_expired,
            remaining_grace: Some(if is_expired { grace() } else { -1 }),
            seconds_before_unlock: Some(lock.and_then(|lock| lock.until_us).map_or(-1, seconds_until)),
        }
    }
}

/// Appends a result together with its controls.
pub(super) fn write(
    output: &mut Vec<u8>,
    (message_id, request): (i32, &SearchRequest<'_>),
    item: &SearchItem<'_>,
    view: &ReadView,
    usability: Option<&Usability>,
) {
    let (id, dn, attributes, dereferenced) = match item {
        SearchItem::Entry { id, dn, attributes, dereferenced } if usability.is_some() || !dereferenced.is_empty() => {
            (*id, dn, *attributes, *dereferenced)
        }
        _ => return write_item(output, message_id, item),
    };
    let (mut followed, mut usable) = (Vec::new(), Vec::new());
    if !dereferenced.is_empty() {
        let asked = request.extras.dereference;
        let results = dereferenced.iter().map(|own| [&asked[own.asked].attribute[..], &own.dn, &own.attributes]);
        deref::write_response_encoded(&mut followed, results);
    }
    // Without a control, a client takes the account's state as unknown.
    if let Some(usability) = usability
        && let Ok(Some(account)) = view.visible_account(&usability.identity, id)
    {
        usability.of(&account).write(&mut usable);
    }
    let values = [(control::DEREFERENCE, &followed), (control::ACCOUNT_USABILITY, &usable)];
    let controls =
        values.iter().filter(|(_, value)| !value.is_empty()).map(|(oid, value)| Control::new(oid).with_value(value));
    entry::write_search_entry(output, message_id, dn.as_bytes(), &[attributes], &controls.collect::<Vec<_>>());
}

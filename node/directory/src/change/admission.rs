//! Checks of what clients write. Only the node that receives the request makes them.
//!
//! Apply and loads are more lenient, because logs and dumps of the first release may contain what
//! is refused here. For the same reason, clients can always delete such values.

use crate::access::{Identity, Rights, check_delegations, is_costly_delegation, no_access};
use crate::command::PROTOCOL_LEVEL;
use crate::error::{OpError, OpErrorKind};
use crate::search::walk::Walk;
use crate::settings::ATTRIBUTE_OPTIONS;
use crate::state::view::ReadView;
use crate::tree::description::attribute_type;
use crate::tree::dit::{self, Resolved};
use crate::tree::name::Name;
use crate::tree::tables::ROOT_ID;
use bindery_model::dn::NormDn;
use bindery_model::entry::AttributeDescription;
use bindery_model::schema::AttributeType;
use bindery_model::syntax::Syntax;

/// The length of the amount of an increment. Apply adds it to every value of the attribute.
const AMOUNT_BYTES_MAX: usize = 64;
/// The patterns and URLs of `authzTo` and `authzFrom` in one request of an account. Compiling a
/// pattern can take 3,000 times its length.
const COSTLY_DELEGATION_BYTES_MAX: usize = 8 << 10;

pub(crate) fn check_amounts(amounts: &[Vec<u8>]) -> Result<(), OpError> {
    if amounts.iter().any(|amount| amount.len() > AMOUNT_BYTES_MAX) {
        let why =
            format!("the amount of an increment has at most {AMOUNT_BYTES_MAX} digits; replace the value instead");
        return Err(OpError::new(OpErrorKind::AdminLimitExceeded, why));
    }
    Ok(())
}

/// The bytes of one request that [`check_values`] must compile, before any check of access.
#[derive(Default)]
pub(crate) struct CostlyDelegations(usize);

impl CostlyDelegations {
    pub(crate) fn count(
        &mut self,
        identity: &Identity,
        attribute: &AttributeType,
        values: &[Vec<u8>],
    ) -> Result<(), OpError> {
        if attribute.syntax != Syntax::Authz || *identity == Identity::Admin {
            return Ok(());
        }
        self.0 += values.iter().filter(|value| is_costly_delegation(value)).map(Vec::len).sum::<usize>();
        if self.0 > COSTLY_DELEGATION_BYTES_MAX {
            let (name, kib) = (attribute.name(), COSTLY_DELEGATION_BYTES_MAX >> 10);
            let why = format!(
                "attribute {name}: only the administrator can write over {kib} KiB of patterns and URLs at once"
            );
            return Err(OpError::new(OpErrorKind::AdminLimitExceeded, why));
        }
        Ok(())
    }
}

/// Refuses to store values under an unknown option (RFC 4512 2.5), and malformed certificates.
/// Names a stray space, which apply would report only as a syntax error.
pub(crate) fn check_values(
    view: &ReadView,
    description: &AttributeDescription,
    values: &[Vec<u8>],
) -> Result<(), OpError> {
    let attribute = attribute_type(description, view.schema())?;
    let name = attribute.name();
    if !values.is_empty()
        && let Some(option) = description.options.iter().find(|option| !view.settings().allows_option(option))
    {
        let why = match option.ends_with('-') {
            true => "is a range, which only searches can use".to_owned(),
            false => format!("is not known; `bindery config set {ATTRIBUTE_OPTIONS}` can allow it"),
        };
        return Err(OpError::new(
            OpErrorKind::UndefinedAttributeType,
            format!("attribute {name}: the option {option} {why}"),
        ));
    }
    // The server acts on these, and each must have one meaning.
    if !values.is_empty()
        && description.options.iter().any(|option| option != "binary")
        && (attribute.is_operational() || view.schema().object_class_attribute() == Some(attribute.id))
    {
        return Err(OpError::new(OpErrorKind::UndefinedAttributeType, format!("attribute {name} takes no options")));
    }
    check_delegations(attribute, values, view.schema())?;
    for (index, value) in values.iter().enumerate() {
        let is_valid = |value: &[u8]| attribute.syntax.validate(value).is_ok();
        if value.trim_ascii().len() < value.len() && !is_valid(value) && is_valid(value.trim_ascii()) {
            let why = format!("attribute {name}, value {}: begins or ends with a space; remove it", index + 1);
            return Err(OpError::new(OpErrorKind::InvalidAttributeSyntax, why));
        }
        // Apply takes an empty value for the stand-in of an attribute that is out of line.
        let checked = if value.is_empty() { attribute.syntax.validate(value) } else { Ok(()) };
        checked.and_then(|()| attribute.syntax.validate_x509(value)).map_err(|error| {
            OpError::new(OpErrorKind::InvalidAttributeSyntax, format!("attribute {name}, value {}: {error}", index + 1))
        })?;
    }
    Ok(())
}

/// Refuses a rename that would let an account put an entry under the administrator's DN. That
/// entry gets a copy of the administrator's next password, which `by self` could read.
pub(crate) fn check_new_name(
    view: &ReadView,
    identity: &Identity,
    old: &NormDn,
    (rdn, parent): (&str, &NormDn),
) -> Result<(), OpError> {
    if *identity == Identity::Admin {
        return Ok(());
    }
    let key = |dn: &str| NormDn::parse(dn, view.schema()).map(|name| name.key());
    let (Some(admin), Some(rdn)) = (key(view.settings().admin_text()), key(rdn)) else { return Ok(()) };
    let new = [parent.key(), rdn].concat();
    // A subtree could bring the entry along.
    if admin.starts_with(&new) && new != old.key() {
        return Err(no_access("give an entry the administrator's DN, or one above it"));
    }
    Ok(())
}

/// Refuses an alias as the parent of an entry (RFC 4512 2.6). Most directories have none, and
/// then `parent` is not called.
pub(crate) fn check_parent(
    view: &ReadView,
    identity: &Identity,
    parent: impl FnOnce() -> NormDn,
) -> Result<(), OpError> {
    let Some(aliases) = view.aliases()? else { return Ok(()) };
    if let Resolved::Found { id } = dit::resolve(&view.store, view.settings().naming_contexts(), &parent())?
        && view.aliased(aliases, id)?.is_some()
        // Apply refuses other clients, without telling them what the parent is.
        && view.asker(identity).on_id(id)?.children.has(Rights::ADD)
    {
        let why = "the parent is an alias, which cannot have children: use the DN of the entry that it names";
        return Err(OpError::new(OpErrorKind::AliasProblem, why));
    }
    Ok(())
}

/// Refuses to delete the subtree `dn` if the client may not delete one of the entries below it.
/// Apply would find that entry only after it has deleted others. Reads the whole subtree.
///
/// # Errors
/// Fails with `InsufficientAccess`, or if the store does.
pub fn check_subtree(view: &ReadView, identity: &Identity, dn: &str) -> Result<(), OpError> {
    let asker = view.asker(identity);
    // Apply refuses these at once, and decides what the client may learn.
    let Some(top) = view.id_of(&Name::parse(dn, view.schema())?.norm)? else { return Ok(()) };
    let on_top = asker.on_id(top)?;
    let parent = dit::parent_record(&view.store, top)?.map_or(ROOT_ID, |record| record.parent);
    let may_begin = view.feature_level() >= PROTOCOL_LEVEL
        && on_top.discloses_entry()
        && on_top.entry.has(Rights::DELETE)
        && parent != ROOT_ID
        && asker.on_id(parent)?.children.has(Rights::DELETE);
    if !may_begin {
        return Ok(());
    }
    let (mut walk, mut id) = (Walk::new(view.clone(), dn)?, top);
    while walk.step(&mut |_, entry| id = entry.id)? {
        let rights = asker.on_id(id)?;
        let may_empty = rights.children.has(Rights::DELETE) || dit::children(&view.store, id)? == 0;
        if !may_empty || !rights.entry.has(Rights::DELETE) {
            return Err(no_access("delete an entry below this one"));
        }
    }
    Ok(())
}

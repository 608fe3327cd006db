//! Recognises a client that updates references itself after its own rename or deletion.
//!
//! Such a client was written for a server that leaves them alone. Here it finds the work done, and
//! a refusal would make it give up the rest of its edit.

use super::op::modify::ModifyRequest;
use crate::command::{ChangeKind, Command, ModifyDn, Operation, PROTOCOL_LEVEL};
use crate::groups::Link;
use crate::state::view::ReadView;
use bindery_model::dn::{Dn, NormDn, Rdn};
use bindery_model::schema::Schema;

/// A name that a client has renamed or deleted.
#[derive(Debug)]
pub struct Vacated {
    old: String,
    new: Option<Dn>,
}

impl Vacated {
    /// Returns the name that `command` gives up if it succeeds.
    pub fn by(command: &Command) -> Option<Vacated> {
        match command.operation.as_ref()? {
            Operation::Delete(delete) => Some(Vacated { old: delete.dn.clone(), new: None }),
            Operation::ModifyDn(rename) => Some(Vacated { old: rename.dn.clone(), new: rename.new_dn() }),
            _ => None,
        }
    }

    /// Returns whether the answer to `command` can depend on which name was vacated last.
    pub fn can_affect(view: &ReadView, command: &Command) -> bool {
        let Some(Operation::Modify(modify)) = &command.operation else { return false };
        let mut attributes = modify.changes.iter().flat_map(|change| &change.attribute);
        attributes.any(|own| link_of(view, &own.description).is_some())
    }

    /// Returns whether `request` only deletes references to the old name, or adds some to the new.
    pub fn is_repeated_by(&self, view: &ReadView, request: &ModifyRequest) -> bool {
        let schema = view.schema();
        view.feature_level() >= PROTOCOL_LEVEL
            && !request.changes.is_empty()
            && request.changes.iter().all(|(kind, attribute, values)| {
                let (Some(link), [value]) = (link_of(view, attribute), &values[..]) else { return false };
                let name = match kind {
                    ChangeKind::Delete => Dn::parse(&self.old).ok(),
                    ChangeKind::Add => self.new.clone(),
                    ChangeKind::Replace | ChangeKind::Increment => None,
                };
                name.is_some_and(|name| refers_to(value, link, &name, schema))
            })
    }
}

impl ModifyDn {
    /// Returns the DN that the entry gets, or `None` if the request is malformed.
    pub fn new_dn(&self) -> Option<Dn> {
        let parent = match &self.new_superior {
            Some(dn) => Dn::parse(dn).ok()?,
            None => Dn::parse(&self.dn).ok()?.parent()?,
        };
        parent.child(Rdn::parse(&self.new_rdn).ok()?).ok()
    }
}

/// Returns how `attribute` refers to entries, if its values follow them.
fn link_of(view: &ReadView, attribute: &str) -> Option<Link> {
    let id = view.schema().attribute_id(attribute.as_bytes())?;
    view.config.references.iter().find(|own| own.attribute == id).map(|own| own.link)
}

fn refers_to(value: &[u8], link: Link, name: &Dn, schema: &Schema) -> bool {
    match link {
        Link::Uid => name.rdn().iter().flat_map(|rdn| rdn.avas()).any(|ava| {
            ava.value() == value && schema.attribute(ava.attribute()).is_some_and(|own| own.name() == "uid")
        }),
        _ => {
            let given = str::from_utf8(value).ok().and_then(|text| NormDn::parse(text, schema));
            given.is_some() && given == name.normalize(schema).ok()
        }
    }
}

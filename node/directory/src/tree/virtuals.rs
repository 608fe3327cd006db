//! Operational attributes that are computed on read: `entryDN` (RFC 5020), `hasSubordinates`
//! (X.501), `numSubordinates` (draft-boreham-numsubordinates) and `subschemaSubentry` (RFC 4512
//! 4.2). Clients can request, compare and filter on them like stored attributes.

use crate::error::DirectoryError;
use crate::tree::dit;
use crate::tree::records::Records;
use crate::tree::well_known::SUBSCHEMA_DN;
use bindery_model::filter::AttributeTest;
use bindery_model::schema::{AttrId, Schema};

/// The ids of the computed attributes. An attribute that the schema lacks is never computed.
#[derive(Debug, Clone, Copy)]
pub struct Virtuals {
    list: [(Virtual, Option<AttrId>); 4],
}

/// A computed attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Virtual {
    /// The entry's DN.
    EntryDn,
    /// Whether the entry has children.
    HasSubordinates,
    /// The number of its children.
    NumSubordinates,
    /// The DN of the subschema subentry.
    SubschemaSubentry,
}

impl Virtual {
    /// Returns the attribute's name as it appears in results.
    pub fn name(self) -> &'static str {
        match self {
            Virtual::EntryDn => "entryDN",
            Virtual::HasSubordinates => "hasSubordinates",
            Virtual::NumSubordinates => "numSubordinates",
            Virtual::SubschemaSubentry => "subschemaSubentry",
        }
    }

    /// Computes the value for entry `id`, whose DN is `dn`.
    pub fn value(self, records: &impl Records, id: u64, dn: &str) -> Result<Vec<u8>, DirectoryError> {
        Ok(match self {
            Virtual::EntryDn => dn.as_bytes().to_vec(),
            Virtual::SubschemaSubentry => SUBSCHEMA_DN.as_bytes().to_vec(),
            Virtual::HasSubordinates => {
                if dit::children(records, id)? > 0 {
                    b"TRUE".to_vec()
                } else {
                    b"FALSE".to_vec()
                }
            }
            Virtual::NumSubordinates => dit::children(records, id)?.to_string().into_bytes(),
        })
    }
}

impl Virtuals {
    /// Looks up the computed attributes in `schema`.
    pub fn of(schema: &Schema) -> Virtuals {
        let find = |kind: Virtual| (kind, schema.attribute_id(kind.name().as_bytes()));
        Virtuals {
            list: [
                find(Virtual::EntryDn),
                find(Virtual::HasSubordinates),
                find(Virtual::NumSubordinates),
                find(Virtual::SubschemaSubentry),
            ],
        }
    }

    /// Returns the id of a computed attribute, if the schema defines it.
    pub fn id(&self, kind: Virtual) -> Option<AttrId> {
        self.list.iter().find(|(own, _)| *own == kind).and_then(|(_, id)| *id)
    }

    /// Returns the computed attribute with this id, if any.
    pub fn get(&self, id: AttrId) -> Option<Virtual> {
        self.list.iter().find(|(_, own)| *own == Some(id)).map(|(kind, _)| *kind)
    }

    /// Returns the computed attribute that a filter item tests. Computed attributes have no
    /// options or subtypes, and an extensible match without a type ignores them.
    pub(crate) fn tested(&self, test: &AttributeTest) -> Option<(AttrId, Virtual)> {
        let id = test.named.filter(|_| test.options.is_empty())?;
        self.get(id).map(|kind| (id, kind))
    }

    /// Returns the computed attributes that the schema defines.
    pub fn all(self) -> impl Iterator<Item = (Virtual, AttrId)> {
        self.list.into_iter().filter_map(|(kind, id)| Some((kind, id?)))
    }
}

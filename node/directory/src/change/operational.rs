//! Maintains the stored operational attributes (RFC 4512 3.4, RFC 4530 and OpenLDAP's `entryCSN`).
//!
//! Those that are computed on read, such as `entryDN`, are in `tree::virtuals`.

use super::context::Context;
use crate::settings::Settings;
use crate::tree::stamp;
use bindery_model::entry::{Attribute, AttributeDescription, Entry, Value};
use bindery_model::schema::{AttrId, Schema};

/// The ids of the operational attributes. An id is `None` if the schema lacks the attribute.
#[derive(Clone, Copy)]
pub(crate) struct Operational {
    entry_uuid: Option<AttrId>,
    entry_csn: Option<AttrId>,
    creators_name: Option<AttrId>,
    create_timestamp: Option<AttrId>,
    modifiers_name: Option<AttrId>,
    modify_timestamp: Option<AttrId>,
    structural_object_class: Option<AttrId>,
}

/// The creator's DN and the creation time, formatted once for all entries of a command.
pub(crate) struct Maker {
    requester: String,
    time: String,
}

impl Maker {
    pub(crate) fn new(context: &Context, settings: &Settings) -> Maker {
        Maker { requester: context.requester_dn(settings), time: stamp::generalized_time(context.time_us) }
    }
}

impl Operational {
    /// Returns the attributes that every change of an entry sets.
    pub(crate) fn always_changed(&self) -> impl Iterator<Item = AttrId> + use<> {
        [self.entry_csn, self.modifiers_name, self.modify_timestamp].into_iter().flatten()
    }

    /// Returns the attributes whose values every modify reads.
    pub(crate) fn always_read(&self) -> impl Iterator<Item = AttrId> + use<> {
        [self.entry_uuid, self.structural_object_class].into_iter().flatten()
    }

    pub(crate) fn changes_always(&self, id: AttrId) -> bool {
        self.always_changed().any(|own| own == id)
    }

    pub(crate) fn uuid_and_csn(&self, entry: &Entry) -> (Vec<u8>, Vec<u8>) {
        [self.entry_uuid, self.entry_csn]
            .map(|id| id.and_then(|id| entry.plain_values(id).first().cloned()).unwrap_or_default())
            .into()
    }

    pub(crate) fn find(schema: &Schema) -> Operational {
        let id = |name: &str| schema.attribute(name).map(|attribute| attribute.id);
        Operational {
            entry_uuid: id("entryUUID"),
            entry_csn: id("entryCSN"),
            creators_name: id("creatorsName"),
            create_timestamp: id("createTimestamp"),
            modifiers_name: id("modifiersName"),
            modify_timestamp: id("modifyTimestamp"),
            structural_object_class: id("structuralObjectClass"),
        }
    }

    /// Adds the operational attributes that a new entry lacks. `ordinal` is the entry's position
    /// in the command.
    pub(crate) fn complete<'a, V: Value<'a>>(
        &self,
        entry: &mut Entry<V>,
        context: &Context,
        maker: &'a Maker,
        ordinal: usize,
    ) {
        let mut fill = |id: Option<AttrId>, value: &dyn Fn() -> V| {
            if let Some(id) = id
                && entry.plain_values(id).is_empty()
            {
                entry.attributes.push(Attribute::new(AttributeDescription::plain(id), vec![value()]));
            }
        };
        let requester = || maker.requester.as_bytes().into();
        let time = || maker.time.as_bytes().into();
        fill(self.entry_uuid, &|| stamp::entry_uuid(&context.random, ordinal).into_bytes().into());
        fill(self.creators_name, &requester);
        fill(self.create_timestamp, &time);
        fill(self.modifiers_name, &requester);
        fill(self.modify_timestamp, &time);
        fill(self.entry_csn, &|| {
            stamp::entry_csn(context.time_us, context.position.index, ordinal).into_bytes().into()
        });
    }

    /// Returns whether `entry` comes from a directory dump, which shows in its having an
    /// `entryCSN`.
    pub(crate) fn is_dumped(&self, entry: &Entry) -> bool {
        self.entry_csn.is_some_and(|id| entry.has(id))
    }

    /// Copies the UUID, creator and creation time from `old`, unless its replacement `entry` has
    /// its own.
    pub(crate) fn keep(&self, entry: &mut Entry, old: &Entry) {
        for id in [self.entry_uuid, self.creators_name, self.create_timestamp].into_iter().flatten() {
            if entry.plain_values(id).is_empty() {
                entry.set(AttributeDescription::plain(id), old.plain_values(id).to_vec());
            }
        }
    }

    /// Sets `modifiersName`, `modifyTimestamp` and `entryCSN`.
    pub(crate) fn touch(&self, entry: &mut Entry, context: &Context, requester: &str, ordinal: usize) {
        let mut put = |id: Option<AttrId>, value: String| {
            if let Some(id) = id {
                entry.set(AttributeDescription::plain(id), vec![value.into_bytes()]);
            }
        };
        put(self.modifiers_name, requester.to_owned());
        put(self.modify_timestamp, stamp::generalized_time(context.time_us));
        put(self.entry_csn, stamp::entry_csn(context.time_us, context.position.index, ordinal));
    }

    /// Sets only `entryCSN`. An update of account state has no modifier, and clients that poll
    /// `modifyTimestamp` should not fetch the entry again for it.
    pub(crate) fn note(&self, entry: &mut Entry, context: &Context) {
        if let Some(id) = self.entry_csn {
            let csn = stamp::entry_csn(context.time_us, context.position.index, 0);
            entry.set(AttributeDescription::plain(id), vec![csn.into_bytes()]);
        }
    }

    /// Sets `structuralObjectClass` (RFC 4512 3.4.5).
    pub(crate) fn set_structural<'a, V: Value<'a>>(&self, entry: &mut Entry<V>, class: &'a str) {
        if let Some(id) = self.structural_object_class {
            entry.set(AttributeDescription::plain(id), vec![class.as_bytes().into()]);
        }
    }

    pub(crate) fn is_structural(&self, id: AttrId) -> bool {
        self.structural_object_class == Some(id)
    }

    pub(crate) fn is_uuid(&self, id: AttrId) -> bool {
        self.entry_uuid == Some(id)
    }

    /// Returns the stored `structuralObjectClass`.
    pub(crate) fn structural<'a>(&self, entry: &'a Entry) -> Option<&'a [u8]> {
        entry.plain_values(self.structural_object_class?).first().map(Vec::as_slice)
    }
}

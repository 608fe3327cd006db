//! An entry in memory: attribute descriptions and values (RFC 4512, 2.2 to 2.5).

use crate::error::{DescriptionError, printable};
use crate::schema::{AttrId, AttributeGroup, Schema};

/// Maximum number of options in a description. RFC 4512 has no limit, but one keeps subset tests
/// cheap.
pub const MAX_OPTIONS: usize = 16;

/// Maximum length of an attribute description.
pub const MAX_DESCRIPTION_BYTES: usize = 512;

/// An attribute type with its options: `userCertificate;binary`, `cn;lang-fr` (RFC 4512, 2.5).
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct AttributeDescription {
    pub id: AttrId,
    /// Lower case, sorted and deduplicated, so that equivalent descriptions compare equal.
    pub options: Vec<String>,
}

impl AttributeDescription {
    /// Creates a description without options.
    pub const fn plain(id: AttrId) -> Self {
        Self { id, options: Vec::new() }
    }

    /// Parses `type *( ";" option )`, ignoring case. The type is a name or an OID.
    pub fn parse(text: &[u8], schema: &Schema) -> Result<Self, DescriptionError> {
        // Fast path: most descriptions have no options.
        if let Some(id) = schema.attribute_id(text) {
            return Ok(Self { id, options: transfer_options(id, schema) });
        }
        let malformed = || DescriptionError::Syntax(printable(text));
        if text.len() > MAX_DESCRIPTION_BYTES {
            return Err(malformed());
        }
        let mut parts = text.split(|&byte| byte == b';');
        let name = parts.next().unwrap_or_default();
        let id = match schema.attribute_id(name) {
            Some(id) => id,
            None if is_name_or_oid(name) => return Err(DescriptionError::UnknownType(printable(name))),
            None => return Err(malformed()),
        };
        let mut options = transfer_options(id, schema);
        for option in parts {
            if !is_option(option) || options.len() == MAX_OPTIONS {
                return Err(malformed());
            }
            if option.eq_ignore_ascii_case(BINARY) {
                continue;
            }
            options.push(option.iter().map(|byte| char::from(byte.to_ascii_lowercase())).collect());
        }
        options.sort_unstable();
        options.dedup();
        Ok(Self { id, options })
    }

    /// Formats the description with the type's primary name. Returns `None` for an unknown type.
    pub fn to_text(&self, schema: &Schema) -> Option<String> {
        Some([schema.attribute_by_id(self.id)?.name(), &self.options_text()].concat())
    }

    /// Returns the options as `;a;b`, or an empty string if there are none.
    pub fn options_text(&self) -> String {
        self.options.iter().flat_map(|option| [";", option]).collect()
    }
}

/// Returns whether `present` has all options of `wanted`. The range `lang-en-` covers `lang-en`
/// and its subtags (RFC 3866 3).
pub fn covers_options<'o>(wanted: &[String], present: impl Iterator<Item = &'o str> + Clone) -> bool {
    wanted.iter().all(|wanted| present.clone().any(|option| covers_option(wanted, option)))
}

/// Returns whether `option` is `wanted`, or is in the range `wanted`.
pub fn covers_option(wanted: &str, option: &str) -> bool {
    match wanted.strip_suffix('-') {
        Some(bare) => option == bare || option.starts_with(wanted),
        None => option == wanted,
    }
}

/// This option only selects a transfer encoding (RFC 4522, 3), so `userCertificate` and
/// `userCertificate;binary` are the same attribute.
const BINARY: &[u8] = b"binary";

/// Returns the `binary` option if the attribute's syntax requires it (RFC 4523, 2).
fn transfer_options(id: AttrId, schema: &Schema) -> Vec<String> {
    let required = schema.attribute_by_id(id).is_some_and(|attribute| attribute.syntax.requires_binary_option());
    required.then(|| "binary".to_owned()).into_iter().collect()
}

/// Checks for a `keystring` or `numericoid` (RFC 4512, 1.4). Accepts underscores and dots in
/// names, as other servers do.
fn is_name_or_oid(name: &[u8]) -> bool {
    name.first().is_some_and(u8::is_ascii_alphanumeric)
        && name.iter().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.'))
}

fn is_option(option: &[u8]) -> bool {
    !option.is_empty()
        && option.iter().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b'='))
}

/// Storage for an attribute value: owned (`Vec<u8>`) or borrowed from the input (`Cow<[u8]>`).
/// Borrowing avoids copies when an entry is only checked and encoded.
pub trait Value<'a>: AsRef<[u8]> + From<&'a [u8]> + From<Vec<u8>> + Clone {}

impl<'a, V: AsRef<[u8]> + From<&'a [u8]> + From<Vec<u8>> + Clone> Value<'a> for V {}

/// One attribute of an entry: a description and its values, in the order given.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attribute<V = Vec<u8>> {
    pub description: AttributeDescription,
    /// In an entry, empty only for a placeholder of `StoredEntry::to_entry_partly`.
    pub values: Vec<V>,
}

impl<V> Attribute<V> {
    pub const fn new(description: AttributeDescription, values: Vec<V>) -> Self {
        Self { description, values }
    }
}

/// The attributes of an entry, in the order in which they are stored and sent. The DN is kept
/// separately.
///
/// [`Entry::arrange`] puts objectClass first, then user attributes, then operational attributes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry<V = Vec<u8>> {
    /// No description occurs twice.
    pub attributes: Vec<Attribute<V>>,
}

impl<V> Default for Entry<V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<V> Entry<V> {
    pub const fn new() -> Self {
        Self { attributes: Vec::new() }
    }

    /// Returns the attribute with exactly this description.
    pub fn get(&self, description: &AttributeDescription) -> Option<&Attribute<V>> {
        self.attributes.iter().find(|attribute| attribute.description == *description)
    }

    /// Works like [`Entry::get`], but begins at the position `next`, and moves that past the
    /// match. Looking up the attributes of a similar entry in their order thus takes linear time.
    pub fn get_from(&self, description: &AttributeDescription, next: &mut usize) -> Option<&Attribute<V>> {
        let (count, start) = (self.attributes.len(), self.attributes.len().min(*next));
        let at = (start..count).chain(0..start).find(|at| self.attributes[*at].description == *description)?;
        *next = at + 1;
        self.attributes.get(at)
    }

    /// Returns the attribute with exactly this description.
    pub fn get_mut(&mut self, description: &AttributeDescription) -> Option<&mut Attribute<V>> {
        self.attributes.iter_mut().find(|attribute| attribute.description == *description)
    }

    /// Returns the values of the attribute that has this type and no options, if any.
    pub fn plain_values(&self, id: AttrId) -> &[V] {
        self.attributes
            .iter()
            .find(|attribute| attribute.description.id == id && attribute.description.options.is_empty())
            .map_or(&[], |attribute| &attribute.values)
    }

    /// Returns the values of all attributes of exactly this type, whatever their options.
    pub fn values_of(&self, id: AttrId) -> impl Iterator<Item = &[u8]>
    where
        V: AsRef<[u8]>,
    {
        self.attributes
            .iter()
            .filter(move |attribute| attribute.description.id == id)
            .flat_map(|attribute| attribute.values.iter().map(AsRef::as_ref))
    }

    /// Returns whether the entry has an attribute of this type, whatever its options.
    pub fn has(&self, id: AttrId) -> bool {
        self.attributes.iter().any(|attribute| attribute.description.id == id)
    }

    /// Appends a value without validating it. Creates the attribute if necessary.
    pub fn push(&mut self, description: AttributeDescription, value: V) {
        match self.get_mut(&description) {
            Some(attribute) => attribute.values.push(value),
            None => self.attributes.push(Attribute::new(description, vec![value])),
        }
    }

    /// Sets an attribute's values, keeping its position. An empty list removes the attribute.
    pub fn set(&mut self, description: AttributeDescription, values: Vec<V>) {
        if values.is_empty() {
            self.remove(&description);
        } else if let Some(attribute) = self.get_mut(&description) {
            attribute.values = values;
        } else {
            self.attributes.push(Attribute::new(description, values));
        }
    }

    /// Removes the attribute with exactly this description.
    pub fn remove(&mut self, description: &AttributeDescription) -> Option<Attribute<V>> {
        let at = self.attributes.iter().position(|attribute| attribute.description == *description)?;
        Some(self.attributes.remove(at))
    }

    /// Sorts the attributes into storage order: objectClass, user attributes, operational
    /// attributes. The sort is stable.
    pub fn arrange(&mut self, schema: &Schema) {
        self.attributes
            .sort_by_key(|attribute| schema.attribute_group(attribute.description.id).unwrap_or(AttributeGroup::User));
    }
}

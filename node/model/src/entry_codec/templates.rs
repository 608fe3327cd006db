//! Prepares the start of each type's PartialAttribute, so that sending one takes two copies.

use super::ber::{OCTET_STRING, SEQUENCE, SET, put_attribute_head};
use super::stored::{Rows, StoredAttribute};
use super::type_set::TypeSet;
use crate::schema::AttrId;

/// A copy of this fixed size needs no function call.
const TEMPLATE_BYTES: usize = 32;
/// Two tags with their lengths precede the name, and one follows it.
const NAME_AT: usize = 4;
const FRAME_BYTES: usize = NAME_AT + 2;
const NAME_BYTES_MAX: usize = TEMPLATE_BYTES - FRAME_BYTES;

/// A PartialAttribute up to its values, for each type that has a short name.
#[derive(Debug)]
pub struct Templates {
    /// Indexed by attribute ID. A type without a template has zeros.
    by_id: Vec<[u8; TEMPLATE_BYTES]>,
}

impl Templates {
    pub fn new<'a>(names: impl IntoIterator<Item = (AttrId, &'a str)>) -> Templates {
        let mut by_id = Vec::new();
        for (AttrId(id), name) in names.into_iter().filter(|(_, name)| name.len() <= NAME_BYTES_MAX) {
            let bytes = [&[SEQUENCE, 0, OCTET_STRING, name.len() as u8], name.as_bytes(), &[SET]].concat();
            by_id.resize(by_id.len().max(id as usize + 1), [0; TEMPLATE_BYTES]);
            by_id[id as usize][..bytes.len()].copy_from_slice(&bytes);
        }
        Templates { by_id }
    }

    /// Works like [`StoredAttribute::put_ber`]. Returns false, and appends nothing, if the type
    /// has no template or the values are out of line.
    #[inline(always)]
    pub fn put(&self, attribute: &StoredAttribute<'_>, out: &mut Vec<u8>) -> bool {
        let StoredAttribute { id, options, values, .. } = *attribute;
        let Some(template) = self.by_id.get(id.0 as usize).filter(|own| own[0] != 0 && !values.is_empty()) else {
            return false;
        };
        let name_bytes = usize::from(template[NAME_AT - 1]).min(NAME_BYTES_MAX);
        let (start, head_bytes) = (out.len(), name_bytes + FRAME_BYTES);
        match u8::try_from(head_bytes - 2 + values.len()) {
            // In most attributes, every length takes one byte.
            Ok(content @ ..0x80) if options.is_empty() => {
                out.extend_from_slice(template);
                out.truncate(start + head_bytes);
                (out[start + 1], out[start + head_bytes - 1]) = (content, values.len() as u8);
            }
            _ => put_attribute_head(&template[NAME_AT..][..name_bytes], attribute.options_text(), values.len(), out),
        }
        out.extend_from_slice(values);
        true
    }

    /// Appends rows for as long as [`Templates::put`] can and `except` lacks their type. Returns
    /// the first other row.
    pub fn put_until<'a>(
        &self,
        rows: &mut Rows<'a>,
        except: &TypeSet,
        out: &mut Vec<u8>,
    ) -> Option<StoredAttribute<'a>> {
        // A copy can stay in registers.
        let mut own = rows.clone();
        let other = own.find(|attribute| except.contains(attribute.id) || !self.put(attribute, out));
        *rows = own;
        other
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::varint::{put_counted, put_varint};
    use super::*;

    proptest! {
        #[test]
        fn a_run_of_rows_yields_the_same_bytes_as_each_row_alone(
            given in prop::collection::vec((0..200_u32, prop::bool::weighted(0.02), prop_oneof![
                30 => 1..40_usize, 5 => 90..140_usize, 1 => Just(0)
            ]), 0..120),
            excepted in prop::collection::vec((0..200_u32).prop_map(AttrId), 0..4),
        ) {
            let names: Vec<_> = (0..198).map(|id| "n".repeat(1 + id % (NAME_BYTES_MAX + 1))).collect();
            let templates = Templates::new((0..).map(AttrId).zip(names.iter().map(String::as_str)));
            let (mut except, mut stored) = (TypeSet::default(), Vec::new());
            except.assign(excepted);
            for (id, has_options, bytes) in given {
                put_varint(u64::from(id) << 1 | u64::from(has_options), &mut stored);
                if has_options {
                    put_counted(b";x", &mut stored);
                }
                put_counted(&Vec::from_iter((id as u8..=u8::MAX).cycle().take(bytes)), &mut stored);
                if bytes == 0 {
                    stored.extend([1, 99]);
                }
            }
            let (mut rows, mut out, mut expected) = (Rows { rest: &stored }, vec![9], vec![9]);
            for attribute in rows.clone() {
                let name = names.get(attribute.id.0 as usize).filter(|name| name.len() <= NAME_BYTES_MAX);
                match name.filter(|_| !except.contains(attribute.id) && attribute.out_of_line.is_none()) {
                    Some(name) => attribute.put_ber(name, &mut expected),
                    None => {
                        let other = templates.put_until(&mut rows, &except, &mut out);
                        prop_assert_eq!(other.map(|own| (own.id, own.values)), Some((attribute.id, attribute.values)));
                        prop_assert_eq!(&out, &expected);
                    }
                }
            }
            prop_assert!(templates.put_until(&mut rows, &except, &mut out).is_none());
            prop_assert_eq!(out, expected);
        }
    }

    #[test]
    fn a_template_yields_the_same_bytes_as_the_name() {
        for (name_bytes, options) in (1..TEMPLATE_BYTES).flat_map(|bytes| [(bytes, ""), (bytes, ";lang-fr")]) {
            let name = "n".repeat(name_bytes);
            let templates = Templates::new([(AttrId(7), &*name), (AttrId(2), "other")]);
            for (id, set_bytes) in (0..300).flat_map(|bytes| [(6, bytes), (7, bytes), (8, bytes)]) {
                let (id, options, values) = (AttrId(id), options.as_bytes(), &vec![1; set_bytes]);
                let attribute = StoredAttribute { id, options, values, out_of_line: None };
                let (mut out, mut expected) = (vec![9], vec![9]);
                let is_put = templates.put(&attribute, &mut out);
                assert_eq!(is_put, id.0 == 7 && name_bytes <= NAME_BYTES_MAX && set_bytes > 0);
                if is_put {
                    attribute.put_ber(&name, &mut expected);
                }
                assert_eq!(out, expected);
            }
        }
    }
}

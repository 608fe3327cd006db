//! Server-side sorting (RFC 2891).

use crate::ber::{BOOLEAN, ENUMERATED, OCTET_STRING, Reader, SEQUENCE, context, read::whole, write};
use crate::error::{DecodeError, DecodeErrorKind};
use crate::limits::Limits;
use crate::list::{Element, List};
use crate::result_code::ResultCode;

const ORDERING_RULE: u8 = context(0);
const REVERSE_ORDER: u8 = context(1);
const ATTRIBUTE_TYPE: u8 = context(0);

/// SortKeyList: one or more keys, most significant first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SortRequest<'a> {
    pub keys: List<'a, SortKey<'a>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SortKey<'a> {
    /// Attribute description.
    pub attribute: &'a [u8],
    /// Defaults to the attribute's own ordering rule.
    pub ordering_rule: Option<&'a [u8]>,
    /// Sort in descending order.
    pub reverse: bool,
}

/// SortResult.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SortResponse<'a> {
    pub result: ResultCode,
    /// The attribute that caused the error.
    pub attribute: Option<&'a [u8]>,
}

impl<'a> Element<'a> for SortKey<'a> {
    fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let mut key = reader.sequence("sortKey")?;
        let attribute = key.octets("attributeType")?;
        // Ruby's net-ldap omits the context tags, and sends an empty rule for the default.
        let is_untagged = matches!(key.peek_tag(), Some(OCTET_STRING | BOOLEAN));
        let (rule_tag, reverse_tag) =
            if is_untagged { (OCTET_STRING, BOOLEAN) } else { (ORDERING_RULE, REVERSE_ORDER) };
        let ordering_rule =
            key.optional_octets(rule_tag, "orderingRule")?.filter(|rule| !is_untagged || !rule.is_empty());
        let reverse = match key.optional(reverse_tag, "reverseOrder")? {
            Some(tlv) => tlv.boolean("reverseOrder")?,
            None => false,
        };
        key.skip_unknown("sortKey")?;
        Ok(SortKey { attribute, ordering_rule, reverse })
    }

    fn write(&self, out: &mut Vec<u8>) {
        write::put_constructed(out, SEQUENCE, |out| {
            write::put_octets(out, self.attribute);
            write::put_optional(out, ORDERING_RULE, self.ordering_rule);
            if self.reverse {
                write::put_tagged_boolean(out, REVERSE_ORDER, true);
            }
        });
    }
}

impl<'a> SortRequest<'a> {
    /// Decodes a control value.
    pub fn decode(value: &'a [u8], limits: &Limits) -> Result<Self, DecodeError> {
        whole(value, "SortKeyList", |reader| {
            let list = reader.sequence("SortKeyList")?;
            if list.is_empty() {
                return Err(list.fault("SortKeyList", DecodeErrorKind::Empty));
            }
            Ok(SortRequest { keys: List::decode(list, limits.control_elements, "SortKeyList")? })
        })
    }

    /// Appends the control value.
    pub fn write(&self, out: &mut Vec<u8>) {
        self.keys.write(out, SEQUENCE);
    }
}

impl<'a> SortResponse<'a> {
    /// Decodes a control value.
    pub fn decode(value: &'a [u8]) -> Result<Self, DecodeError> {
        whole(value, "SortResult", |reader| {
            let mut reader = reader.sequence("SortResult")?;
            let code = crate::ber::read::non_negative(&reader.expect(ENUMERATED, "sortResult")?, "sortResult")?;
            let attribute = reader.optional_octets(ATTRIBUTE_TYPE, "attributeType")?;
            reader.skip_unknown("SortResult")?;
            Ok(SortResponse { result: ResultCode(code.cast_unsigned()), attribute })
        })
    }

    /// Appends the control value.
    pub fn write(&self, out: &mut Vec<u8>) {
        write::put_constructed(out, SEQUENCE, |out| {
            write::put_enumerated(out, self.result.0.into());
            write::put_optional(out, ATTRIBUTE_TYPE, self.attribute);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_without_context_tags_keeps_its_direction() {
        let value = b"\x30\x0b\x30\x09\x04\x02sn\x04\x00\x01\x01\xff";
        let keys: Vec<_> = SortRequest::decode(value, &Limits::DEFAULT).unwrap().keys.iter().collect();
        assert_eq!(keys, [SortKey { attribute: b"sn", ordering_rule: None, reverse: true }]);
    }
}

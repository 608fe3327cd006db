//! Converts search filters from the wire types to the model types.

use bindery_model::filter::{Filter, MAX_REQUEST_DEPTH};
use bindery_wire::Limits;
use bindery_wire::filter::{self as wire, Piece};

// The model's depth counts the innermost item as well as the operators around it.
const _: () = assert!(Limits::DEFAULT.filter_depth < MAX_REQUEST_DEPTH);

/// Works like [`filter`], and reuses the buffers of `spare` if it is the same kind of item.
pub fn filter_reusing(given: &wire::Filter<'_>, spare: Filter) -> Filter {
    match (given, spare) {
        (wire::Filter::Equality(a), Filter::Equality { mut description, mut value }) => {
            a.attribute.clone_into(&mut description);
            a.value.clone_into(&mut value);
            Filter::Equality { description, value }
        }
        (wire::Filter::Present(given), Filter::Present { mut description }) => {
            (*given).clone_into(&mut description);
            Filter::Present { description }
        }
        _ => filter(given),
    }
}

/// Converts a filter. The decoder has already limited its depth and size.
pub fn filter(filter: &wire::Filter<'_>) -> Filter {
    match filter {
        wire::Filter::And(members) => Filter::And(members.iter().map(self::filter).collect()),
        wire::Filter::Or(members) => Filter::Or(members.iter().map(self::filter).collect()),
        wire::Filter::Not(member) => Filter::Not(Box::new(self::filter(member))),
        wire::Filter::Equality(a) => Filter::Equality { description: a.attribute.to_vec(), value: a.value.to_vec() },
        wire::Filter::GreaterOrEqual(a) => {
            Filter::GreaterOrEqual { description: a.attribute.to_vec(), value: a.value.to_vec() }
        }
        wire::Filter::LessOrEqual(a) => {
            Filter::LessOrEqual { description: a.attribute.to_vec(), value: a.value.to_vec() }
        }
        wire::Filter::Approx(a) => Filter::Approx { description: a.attribute.to_vec(), value: a.value.to_vec() },
        wire::Filter::Present(description) => Filter::Present { description: description.to_vec() },
        wire::Filter::Substrings(substrings) if !substrings.pieces.is_empty() => substring(substrings),
        wire::Filter::Extensible(e) => Filter::Extensible {
            rule: e.matching_rule.map(<[u8]>::to_vec),
            description: e.attribute.map(<[u8]>::to_vec),
            value: e.value.to_vec(),
            dn_attributes: e.dn_attributes,
        },
        // The CHOICE is extensible, and an unknown filter evaluates to Undefined (RFC 4511
        // 4.5.1.7). So does a presence filter with an empty description. JNDI and other libraries
        // send `(cn=**)` without any piece, which is Undefined in slapd too.
        wire::Filter::Unknown { .. } | wire::Filter::Substrings(_) => Filter::Present { description: Vec::new() },
    }
}

fn substring(substrings: &wire::Substrings<'_>) -> Filter {
    let (mut initial, mut any, mut last) = (None, Vec::new(), None);
    for piece in substrings.pieces.iter() {
        match piece {
            Piece::Initial(text) => initial = Some(text.to_vec()),
            Piece::Any(text) => any.push(text.to_vec()),
            Piece::Final(text) => last = Some(text.to_vec()),
        }
    }
    Filter::Substrings { description: substrings.attribute.to_vec(), initial, any, last }
}

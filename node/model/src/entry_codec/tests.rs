use proptest::prelude::*;

use super::*;
use crate::entry::{Attribute, AttributeDescription, Entry};
use crate::schema::{AttrId, Schema};

fn schema() -> &'static Schema {
    static SHIPPED: std::sync::LazyLock<Schema> = std::sync::LazyLock::new(Schema::shipped);
    &SHIPPED
}

fn attribute(schema: &Schema, description: &str, values: &[&[u8]]) -> Attribute {
    let description = AttributeDescription::parse(description.as_bytes(), schema).unwrap();
    Attribute::new(description, values.iter().map(|value| value.to_vec()).collect())
}

fn sample(schema: &Schema) -> Entry {
    Entry {
        attributes: vec![
            attribute(schema, "entryUUID", &[b"0f1c2d3e-0000-4000-8000-000000000001"]),
            attribute(schema, "commonName", &[b"a", b"b"]),
            attribute(schema, "cn;lang-fr;lang-en", &[b"c"]),
            attribute(schema, "objectClass", &[b"inetOrgPerson"]),
            attribute(schema, "jpegPhoto", &[&[0xff; 70_000], b""]),
            attribute(schema, "description", &[&[b'x'; 200]]),
        ],
    }
}

/// The recorded size of out-of-line values is the size that they would have inline.
#[test]
fn out_of_line_attributes_record_count_and_size() {
    let schema = schema();
    let mut entry = sample(schema);
    entry.arrange(schema);
    let whole = encode(7, "cn=a+sn=b", &entry, &[], schema).unwrap();
    // Take the last two user attributes, because `encode` puts out-of-line attributes last.
    let large = ["jpegPhoto", "description"].map(|name| {
        let description = AttributeDescription::parse(name.as_bytes(), schema).unwrap();
        let attribute = entry.remove(&description).unwrap();
        let attribute_values = attribute.values.len() as u64;
        let bytes = attribute.values.iter().map(|value| element_bytes(value.len()) as u64).sum();
        (attribute, OutOfLine { count: attribute_values, bytes })
    });
    let rows = large.clone().map(|(attribute, large)| (attribute.description, large));
    let bytes = encode(7, "cn=a+sn=b", &entry, &rows, schema).unwrap();
    let stored = StoredEntry::parse(&bytes).unwrap();
    stored.check().unwrap();
    assert_eq!(stored.to_entry(), entry);
    assert_eq!(stored.out_of_line().map(|(row, large)| (row.description(), large)).collect::<Vec<_>>(), rows);
    // The wire encoding is the same as for inline values.
    let name = |attribute: &StoredAttribute<'_>| schema.attribute_by_id(attribute.id()).unwrap().name();
    let (mut out, mut expected) = (Vec::new(), Vec::new());
    for (row, size) in stored.out_of_line() {
        row.put_ber_head(name(&row), size.bytes as usize, &mut out);
        let (attribute, _) = large.iter().find(|(attribute, _)| attribute.description == row.description()).unwrap();
        attribute.values.iter().for_each(|value| put_value(value, &mut out));
    }
    for row in StoredEntry::parse(&whole).unwrap().user_attributes().skip(3) {
        row.put_ber(name(&row), &mut expected);
    }
    assert_eq!(out, expected);
}

#[test]
fn object_class_first_then_user_then_operational() {
    let schema = schema();
    let bytes = encode(7, "cn=a+sn=b", &sample(schema), &[], schema).unwrap();
    let stored = StoredEntry::parse(&bytes).unwrap();
    stored.check().unwrap();
    assert_eq!((stored.parent(), stored.rdn()), (7, "cn=a+sn=b"));
    let description = |attribute: StoredAttribute<'_>| {
        let name = schema.attribute_by_id(attribute.id()).unwrap().name();
        format!("{name}{}", attribute.options_text())
    };
    let names: Vec<_> = stored.attributes().map(description).collect();
    assert_eq!(names, ["objectClass", "cn", "cn;lang-en;lang-fr", "jpegPhoto", "description", "entryUUID"]);
    assert_eq!(stored.user_attributes().count(), 5);
    assert_eq!(stored.operational_attributes().map(description).collect::<Vec<_>>(), ["entryUUID"]);
    let cn = schema.attribute_id(b"cn").unwrap();
    assert_eq!(stored.values_of(cn).collect::<Vec<_>>(), [b"a", b"b", b"c"]);
    assert_eq!(stored.attribute(cn).count(), 2);
    assert!(stored.has(cn) && !stored.has(schema.attribute_id(b"uid").unwrap()));
    let lang: Vec<_> = stored.attribute(cn).nth(1).unwrap().options().collect();
    assert_eq!(lang, ["lang-en", "lang-fr"]);
    let jpeg = stored.attribute(schema.attribute_id(b"jpegPhoto").unwrap()).next().unwrap();
    assert_eq!(jpeg.values().map(<[u8]>::len).collect::<Vec<_>>(), [70_000, 0]);
}

/// RFC 4511 4.1.7 and 4.5.2: SearchResultEntry's attributes are PartialAttributes.
#[test]
fn attributes_are_sent_as_partial_attributes() {
    let schema = schema();
    let entry = Entry { attributes: vec![attribute(schema, "cn;lang-en", &[b"ab", &[b'c'; 0x80]])] };
    let bytes = encode(1, "cn=ab", &entry, &[], schema).unwrap();
    let mut out = vec![7];
    StoredEntry::parse(&bytes).unwrap().attributes().for_each(|attribute| attribute.put_ber("cn", &mut out));
    let head = [&[7, 0x30, 0x81, 0x96, 0x04, 10][..], b"cn;lang-en", &[0x31, 0x81, 0x87, 0x04, 2, b'a', b'b']];
    assert_eq!(out, [&head.concat()[..], &[0x04, 0x81, 0x80], &[b'c'; 0x80]].concat());
}

/// With millions of entries, this format determines most of the size of the store.
#[test]
fn storage_overhead_is_small() {
    let schema = schema();
    let entry = Entry { attributes: vec![attribute(schema, "cn", &[b"ab", b"c"]), attribute(schema, "sn", &[b"d"])] };
    let bytes = encode(1, "cn=ab", &entry, &[], schema).unwrap();
    let values = 2 + 1 + 1;
    // The header has the version, the parent, the counted RDN and two sizes. Each attribute adds
    // an ID (up to two bytes) and a length. Each value adds a tag and a length.
    assert!(bytes.len() <= 1 + 1 + 6 + 2 + 2 * 3 + 3 * 2 + values, "{}", bytes.len());
}

#[test]
fn decoding_gives_the_arranged_entry_and_encoding_is_deterministic() {
    let schema = schema();
    let mut entry = sample(schema);
    let bytes = encode(7, "cn=a", &entry, &[], schema).unwrap();
    let decoded = StoredEntry::parse(&bytes).unwrap().to_entry();
    entry.arrange(schema);
    assert_eq!(decoded, entry);
    assert_eq!(encode(7, "cn=a", &decoded, &[], schema).unwrap(), bytes);
}

#[test]
fn moving_copies_the_attributes() {
    let schema = schema();
    let entry = sample(schema);
    let bytes = encode(7, "cn=a", &entry, &[], schema).unwrap();
    let mut moved = Vec::new();
    StoredEntry::moved(&bytes, 900, &mut moved).unwrap();
    assert_eq!(moved, encode(900, "cn=a", &entry, &[], schema).unwrap());
}

#[test]
fn attributes_without_values_are_left_out() {
    let schema = schema();
    let entry = Entry { attributes: vec![attribute(schema, "cn", &[])] };
    let bytes = encode(0, "", &entry, &[], schema).unwrap();
    assert_eq!(StoredEntry::parse(&bytes).unwrap().attributes().count(), 0);
}

#[test]
fn unknown_attribute_numbers_are_refused() {
    let schema = schema();
    let description = AttributeDescription::plain(AttrId(u32::MAX));
    let entry = Entry { attributes: vec![Attribute::new(description, vec![b"x".to_vec()])] };
    assert_eq!(encode(0, "", &entry, &[], schema), Err(CodecError::UnknownAttribute(AttrId(u32::MAX))));
}

#[test]
fn every_truncation_is_detected() {
    let schema = schema();
    let entry =
        Entry { attributes: vec![attribute(schema, "cn", &[b"a", b"b"]), attribute(schema, "entryUUID", &[b"x"])] };
    let bytes = encode(7, "cn=a", &entry, &[], schema).unwrap();
    for end in 0..bytes.len() {
        assert!(StoredEntry::parse(&bytes[..end]).is_err(), "cut at {end}");
    }
    assert!(StoredEntry::parse(&[&bytes[..], b"x"].concat()).is_err());
    assert_eq!(StoredEntry::parse(&[&[9], &bytes[1..]].concat()).unwrap_err(), CodecError::Version(9));
}

/// Exercises the accessors of a stored entry.
fn walk(bytes: &[u8]) {
    let Ok(stored) = StoredEntry::parse(bytes) else { return };
    let _ = stored.check();
    for attribute in stored.attributes() {
        let _ = (attribute.options().count(), attribute.values().count());
        attribute.put_ber("name", &mut Vec::new());
        let _ = stored.attribute(attribute.id()).count();
    }
    let _ =
        (stored.to_entry(), stored.to_entry_partly(schema(), |_| true), StoredEntry::moved(bytes, 1, &mut Vec::new()));
    let _ = (stored.user_attributes().count(), stored.operational_attributes().count());
}

proptest! {
    #[test]
    fn round_trip(values in prop::collection::vec(
        (prop::sample::select(&["cn", "sn", "cn;lang-en", "description", "createTimestamp", "objectClass"][..]),
         prop::collection::vec(prop::collection::vec(any::<u8>(), 0..300), 1..5)), 0..8),
        parent in any::<u64>(), rdn in ".{0,40}") {
        let schema = schema();
        let mut entry = Entry::new();
        for (description, values) in values {
            entry.set(AttributeDescription::parse(description.as_bytes(), schema).unwrap(), values);
        }
        let bytes = encode(parent, &rdn, &entry, &[], schema).unwrap();
        let stored = StoredEntry::parse(&bytes).unwrap();
        prop_assert_eq!(stored.check(), Ok(()));
        entry.arrange(schema);
        prop_assert_eq!(stored.to_entry(), entry);
        let is_skipped = |id: AttrId| parent >> (id.0 % 64) & 1 == 1;
        let (mut part, undecoded) = stored.to_entry_partly(schema, |own| is_skipped(own.id()));
        prop_assert_eq!(&encode_partly(parent, &rdn, (&part, &undecoded), &[], schema).unwrap(), &bytes);
        let mut whole = stored.to_entry();
        let descriptions = whole.attributes.iter().map(|own| own.description.clone());
        let (skipped, decoded): (Vec<_>, Vec<_>) =
            descriptions.partition(|own| own.options.is_empty() && is_skipped(own.id));
        prop_assert!(skipped.iter().map(|own| &own.id).eq(undecoded.ids()));
        // Skipped attributes keep their order while the others move to the end, one by one.
        for description in decoded {
            for entry in [&mut part, &mut whole] {
                let attribute = entry.remove(&description).unwrap();
                entry.attributes.push(attribute);
            }
            let moved = encode_partly(parent, &rdn, (&part, &undecoded), &[], schema);
            prop_assert_eq!(moved, encode(parent, &rdn, &whole, &[], schema));
        }
        prop_assert_eq!((stored.parent(), stored.rdn()), (parent, &*rdn));
    }

    #[test]
    fn damage_never_panics(flips in prop::collection::vec((0usize..400, any::<u8>()), 1..6)) {
        let schema = schema();
        let entry = Entry { attributes: vec![
            attribute(schema, "cn", &[b"a", b"b"]),
            attribute(schema, "sn;lang-en", &[&[b'x'; 140]]),
            attribute(schema, "entryUUID", &[b"x"]),
        ] };
        let mut bytes = encode(7, "cn=a", &entry, &[], schema).unwrap();
        for (at, byte) in flips {
            let at = at % bytes.len();
            bytes[at] = byte;
        }
        walk(&bytes);
    }

    #[test]
    fn random_bytes_never_panic(mut bytes in prop::collection::vec(any::<u8>(), 0..200), version in any::<bool>()) {
        if version && !bytes.is_empty() {
            bytes[0] = VERSION;
        }
        walk(&bytes);
    }
}

//! Moves the input of a load to another base DN (`--base OLD=NEW`).

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bindery_model::dn::{Dn, NormDn};
use bindery_model::filter::Filter;
use bindery_model::ldif::AttributeLine;
use bindery_model::schema::Schema;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode, utf8_percent_encode};

/// The start of a URL that refers to this server, as in a dynamic group.
const LOCAL_URL: &[u8] = b"ldap:///";
/// The positions of two parts of a URL, between its question marks.
const URL_DN: usize = 0;
const URL_FILTER: usize = 3;
/// The characters to escape in a part of a URL (RFC 4516 2.1).
const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'#').add(b'%').add(b'?').add(b'\\');

/// An old base and its replacement.
#[derive(Debug, Clone)]
pub struct Rebase {
    old: NormDn,
    new: Dn,
    /// Whether the input has named the old base so far.
    has_matched: Arc<AtomicBool>,
}

impl Rebase {
    /// Parses `OLD=NEW`. The separator is the one equals sign that has a DN on each side.
    pub fn parse(text: &str, schema: &Schema) -> Option<Rebase> {
        let valid = |text: &str| {
            let dn = Dn::parse(text).ok().filter(|dn| !dn.is_root())?;
            Some((dn.normalize(schema).ok()?, dn))
        };
        let split = |at: usize| {
            Some(Rebase { old: valid(&text[..at])?.0, new: valid(&text[at + 1..])?.1, has_matched: Arc::default() })
        };
        let mut readings = text.match_indices('=').filter_map(|(at, _)| split(at));
        readings.next().filter(|_| readings.next().is_none())
    }

    /// Returns whether any name or value was moved. If not, the old base is probably mistyped.
    pub fn has_matched(&self) -> bool {
        self.has_matched.load(Ordering::Relaxed)
    }

    /// Rewrites an entry's DN, and the values that refer to entries.
    pub fn apply(&self, dn: &mut Cow<'_, str>, lines: &mut Vec<AttributeLine<'_>>, schema: &Schema) {
        for line in lines.iter_mut() {
            let attribute = schema.attribute(line.description.split(';').next().unwrap_or_default());
            let moved = match attribute.is_some_and(|attribute| attribute.syntax.is_dn_valued()) {
                true => self.reference(&line.value, schema),
                false => self.url(&line.value, schema),
            };
            if let Some(moved) = moved {
                line.value = moved.into();
            }
        }
        let Some((old, new)) = self.moved(dn.as_bytes(), schema) else { return };
        if let Some((old, new)) = old.rdn().zip(new.rdn()).filter(|(old, new)| old != new) {
            // The load adds the values of the new RDN. An attribute such as dc can have only one.
            let id = |name: &str| schema.attribute_id(name.as_bytes());
            for ava in old.avas() {
                let named = id(ava.attribute());
                if new.avas().iter().any(|other| id(other.attribute()) == named) {
                    lines.retain(|line| id(line.description) != named || !line.value.eq_ignore_ascii_case(ava.value()));
                }
            }
        }
        *dn = new.to_string().into();
    }

    /// Returns a DN and its replacement, if it is at or below the old base.
    fn moved(&self, text: &[u8], schema: &Schema) -> Option<(Dn, Dn)> {
        let dn = Dn::parse(text).ok()?;
        let (below, base) = dn.rdns().split_at(dn.rdns().len().checked_sub(self.old.rdns().len())?);
        if Dn::new(base.to_vec()).ok()?.normalize(schema).ok()? != self.old {
            return None;
        }
        let moved = Dn::new([below, self.new.rdns()].concat()).ok()?;
        self.has_matched.store(true, Ordering::Relaxed);
        Some((dn, moved))
    }

    fn reference(&self, value: &[u8], schema: &Schema) -> Option<Vec<u8>> {
        // A bit string may follow the DN (RFC 4517 3.3.21).
        let end = value.iter().rposition(|byte| *byte == b'#').filter(|_| value.ends_with(b"'B"));
        let (dn, rest) = value.split_at(end.unwrap_or(value.len()));
        Some([self.moved(dn, schema)?.1.to_string().as_bytes(), rest].concat())
    }

    fn url(&self, value: &[u8], schema: &Schema) -> Option<Vec<u8>> {
        let move_part = |(at, part): (usize, &[u8])| {
            let text = Cow::from(percent_decode(part));
            let moved = match at {
                URL_DN => self.moved(&text, schema).map(|(_, dn)| dn.to_string()),
                URL_FILTER => self.filter(&text, schema),
                _ => None,
            };
            moved.map_or_else(|| part.to_vec(), |moved| utf8_percent_encode(&moved, ESCAPED).to_string().into_bytes())
        };
        let (start, rest) = value.split_at_checked(LOCAL_URL.len())?;
        let parts = start.eq_ignore_ascii_case(LOCAL_URL).then_some(rest)?.split(|byte| *byte == b'?');
        Some([start, &parts.enumerate().map(move_part).collect::<Vec<_>>().join(&b'?')].concat())
    }

    /// Returns `None` unless the filter names an entry at or below the old base.
    fn filter(&self, text: &[u8], schema: &Schema) -> Option<String> {
        let filter = Filter::parse(str::from_utf8(text).ok()?).ok()?;
        let moved = filter.map_values(&|description, value| {
            let name = description.and_then(|description| description.split(|byte| *byte == b';').next());
            let is_dn = name.and_then(|name| schema.attribute(name)).is_some_and(|own| own.syntax.is_dn_valued());
            is_dn.then(|| self.reference(value, schema)).flatten().unwrap_or_else(|| value.to_vec())
        });
        (moved != filter).then(|| moved.to_string())
    }
}

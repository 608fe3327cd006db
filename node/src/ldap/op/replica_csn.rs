//! Gives each entry that a sync client receives an `entryCSN` that fits the cookies.
//!
//! slapd ignores an entry whose CSN is not after its cookie, even if it has no copy of it. It
//! also keeps an absent entry whose CSN the new cookie does not cover. Stored CSNs can have both
//! faults: a load keeps those of its file, and a moved subtree keeps its own.

use bindery_directory::history::{Mark, Position};
use bindery_model::entry_codec::put_partial_attribute;
use bindery_wire::ber::Reader;

const NAME: &str = "entryCSN";
/// The place of the server id in `TIME#COUNT#SERVER#MODIFIER`.
const SERVER_ID: std::ops::Range<usize> = 30..33;

/// The CSNs that a client accepts at one point of a search.
pub struct CsnRange {
    /// No copy that the client holds is newer. Empty if it has none.
    after: String,
    /// The CSN of the next cookie.
    until: String,
    /// Replaces a CSN that is out of range.
    substitute: String,
}

impl CsnRange {
    pub fn new(after: Option<Mark>, now: Position) -> CsnRange {
        let after = after.map(Mark::to_csn).unwrap_or_default();
        CsnRange { after, until: now.mark.to_csn(), substitute: now.to_entry_csn() }
    }

    /// Passes `attributes`, which are encoded as in a search result, to `send` in pieces.
    pub fn fit(&self, attributes: &[u8], send: impl FnOnce(&[&[u8]])) {
        let Some((before, stored, rest)) = split(attributes) else { return send(&[attributes]) };
        let mut own = stored.to_vec();
        if let Some(server) = own.get_mut(SERVER_ID) {
            server.fill(b'0');
        }
        let fits =
            own.len() == self.until.len() && self.after.as_bytes() < &own[..] && &own[..] < self.until.as_bytes();
        let mut attribute = Vec::new();
        put_partial_attribute(NAME, &[if fits { &own } else { self.substitute.as_bytes() }], &mut attribute);
        send(&[before, &attribute, rest]);
    }
}

/// Returns the attributes before `entryCSN`, its value, and the attributes after it.
fn split(attributes: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    let mut list = Reader::new(attributes);
    loop {
        let before = &attributes[..attributes.len() - list.rest().len()];
        let mut attribute = list.sequence(NAME).ok()?;
        if attribute.octets(NAME).ok()? == NAME.as_bytes() {
            return Some((before, attribute.any(NAME).ok()?.reader().octets(NAME).ok()?, list.rest()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(csns: &[&str]) -> Vec<u8> {
        let mut out = Vec::new();
        put_partial_attribute("cn", &[NAME.as_bytes()], &mut out);
        put_partial_attribute(NAME, &csns.iter().map(|csn| csn.as_bytes()).collect::<Vec<_>>(), &mut out);
        put_partial_attribute("sn", &[b"x"], &mut out);
        out
    }

    #[test]
    fn a_csn_is_replaced_unless_it_lies_between_the_cookies() {
        let mark = |index: u64| Mark { index, time_us: index * 1_000_000 };
        let substitute = "19700101000009.000000Z#000009#000#000002";
        let assert_sent = |after: Option<u64>, stored: &[&str], expected: &[&str]| {
            let (range, mut sent) =
                (CsnRange::new(after.map(mark), Position { mark: mark(9), ordinal: 2 }), Vec::new());
            range.fit(&encoded(stored), |pieces| sent = pieces.concat());
            assert_eq!(sent, encoded(expected), "{stored:?}");
        };
        let (old, own) = ("19700101000005.000000Z#000005#000#000007", "19700101000009.000000Z#000009#000#000007");
        assert_sent(Some(5), &[own], &[own]);
        assert_sent(Some(4), &[old], &[old]);
        assert_sent(Some(5), &[old], &[substitute]);
        assert_sent(None, &["19700101000005.000000Z#000005#00a#000007"], &[old]);
        assert_sent(None, &["20240101000000.000000Z#000000#000#000000"], &[substitute]);
        assert_sent(None, &["19700101000005Z#000001#00#000000"], &[substitute]);
        assert_sent(Some(5), &[], &[]);
    }
}

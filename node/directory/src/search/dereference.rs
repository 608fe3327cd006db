//! The dereference control (draft-masarati-ldap-deref), with which SSSD reads a group and its
//! members in one request.

use super::candidate::Parent;
use super::emit::{Dereferenced, Picker};
use super::present::{Presenter, Shown};
use super::request::{Dereference, Extras, Matcher, SearchRequest};
use super::selection::Selection;
use crate::access::{Asker, Rights};
use crate::error::{DirectoryError, OpError, OpErrorKind};
use crate::state::view::ReadView;
use crate::tree::records::Published;
use crate::tree::stored;
use crate::tree::tables::{self, ID2ENTRY};
use bindery_model::dn::NormDn;
use bindery_model::filter::ResolvedFilter;
use bindery_model::matching::MatchingRule;

/// The most that one entry can bring along: about 100,000 members with SSSD's attributes.
const BYTES_MAX: u64 = 48 << 20;
/// The size of the records that one entry may refer to, about a second of copying. Many values can
/// name the same large entry, and ask for none of its attributes.
const READ_BYTES_MAX: u64 = 4 << 30;
/// The names of the entries are only a part of the result. This is a first guess at the whole.
const BYTES_PER_NAME_BYTE: u64 = 4;

pub(super) enum Followed {
    Whole(Vec<Dereferenced>),
    /// The result exceeds the request's allowance, and is estimated to have this size.
    Needs(u64),
    Refused(OpError),
}

impl ReadView {
    /// Follows the values of the entry `dn` that the client may read.
    pub(super) fn dereference(
        &self,
        request: &SearchRequest<'_>,
        asker: &Asker<'_, Published>,
        shown: &Shown<'_>,
        dn: &str,
    ) -> Result<Followed, DirectoryError> {
        let refused = |limit: u64| {
            let why =
                format!("the entries that {dn} refers to take more than {} MiB: read them one by one", limit >> 20);
            Ok(Followed::Refused(OpError::new(OpErrorKind::AdminLimitExceeded, why)))
        };
        let needs = |bytes: u64| match request.large_bytes < BYTES_MAX {
            true => Ok(Followed::Needs(bytes.max(2 * request.large_bytes).min(BYTES_MAX))),
            false => refused(BYTES_MAX),
        };
        let plain = SearchRequest { types_only: false, extras: Extras::default(), ..*request };
        let matcher = Matcher::new(ResolvedFilter::Undefined);
        let presenter = |names: &[Vec<u8>]| {
            let selection = Selection::parse(names.iter().map(Vec::as_slice).chain([&b"1.1"[..]]), self.schema());
            Presenter::new(self, asker, &plain, &matcher, selection)
        };
        let (mut found, mut bytes, mut names, mut picker) = (Vec::new(), 0, Picker::default(), Picker::default());
        let mut read_bytes = 0;
        for (asked, Dereference { attribute, wanted }) in request.extras.dereference.iter().enumerate() {
            if let Some(large) = presenter(std::slice::from_ref(attribute))?.encode(shown, dn, &mut names, &mut 0)? {
                return needs(bytes + large * BYTES_PER_NAME_BYTE);
            }
            let (target, count) = (presenter(wanted)?, values_in(names.attributes()).count() as u64);
            for (done, value) in (1..).zip(values_in(names.attributes())) {
                picker.begin();
                bytes += self.encode_named(&target, value, &mut picker, &mut read_bytes)?.unwrap_or(0);
                if read_bytes > READ_BYTES_MAX {
                    return refused(READ_BYTES_MAX);
                }
                bytes += (size_of::<Dereferenced>() + value.len() + picker.attributes().len()) as u64;
                if bytes > request.large_bytes {
                    return needs(bytes / done * count * 5 / 4);
                }
                found.push(Dereferenced { asked, dn: value.to_vec(), attributes: picker.attributes().to_vec() });
            }
        }
        Ok(Followed::Whole(found))
    }

    /// Works like [`Presenter::encode`] on the entry that `value` names, if it is visible.
    fn encode_named(
        &self,
        presenter: &Presenter<'_>,
        value: &[u8],
        picker: &mut Picker,
        read_bytes: &mut u64,
    ) -> Result<Option<u64>, DirectoryError> {
        let (dn, _) = MatchingRule::UniqueMemberMatch.split_optional_uid(value);
        let Some(name) = NormDn::parse(dn, self.schema()) else { return Ok(None) };
        let Some(id) = self.id_of(&name)? else { return Ok(None) };
        let rights = presenter.asker.on_named(id, &name)?;
        if !rights.entry.has(Rights::READ) {
            return Ok(None);
        }
        let bytes = self.store.get_vec(ID2ENTRY, &tables::id_key(id))?.unwrap_or_default();
        *read_bytes += bytes.len() as u64;
        let entry = stored::parse(id, &bytes)?;
        let dn = Parent::new(self, &entry).dn_of_child(entry.rdn())?;
        let shown = Shown { id, entry: &entry, stored_bytes: bytes.len() as u64, rights: &rights, is_deleted: false };
        presenter.encode(&shown, &dn, picker, &mut 0)
    }
}

/// Returns all values in concatenated PartialAttribute elements.
fn values_in(attributes: &[u8]) -> impl Iterator<Item = &[u8]> {
    // Each element holds a description and a set of values.
    contents(attributes).filter_map(|attribute| contents(attribute).nth(1)).flat_map(contents)
}

/// Returns the contents of concatenated BER elements.
fn contents(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let ([_, first], after) = rest.split_first_chunk()?;
        let (digits, after) = after.split_at_checked(if *first < 0x80 { 0 } else { usize::from(first & 0x7f) })?;
        let long = digits.iter().map(|digit| usize::from(*digit)).reduce(|length, digit| length << 8 | digit);
        let content;
        (content, rest) = after.split_at_checked(long.unwrap_or(usize::from(*first)))?;
        Some(content)
    })
}

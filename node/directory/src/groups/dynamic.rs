//! Reads the URLs of dynamic groups, and parses as few of them as it can.

use super::rules::{GroupKind, Link};
use super::source::GroupSource;
use super::url::MemberUrl;
use super::url_index::UrlIndex;
use crate::error::DirectoryError;
use crate::index::IndexTypes;
use crate::index::idset::IdSet;
use crate::tree::records::Records;
use std::sync::{Arc, OnceLock};

/// The dynamic groups of one version. Each part is filled on first use.
#[derive(Debug, Default)]
pub(super) struct DynamicGroups {
    /// Every search that returns `*` needs these.
    ids: OnceLock<IdSet>,
    /// In the order of the ids. A filter that names a group needs only its URLs.
    urls: OnceLock<Vec<(u64, OnceLock<Vec<MemberUrl>>)>>,
    index: OnceLock<Arc<UrlIndex>>,
}

impl DynamicGroups {
    /// Returns the entries that have the class of a dynamic group.
    pub(super) fn ids(&self, source: &GroupSource<'_, impl Records>) -> Result<&IdSet, DirectoryError> {
        if let Some(ids) = self.ids.get() {
            return Ok(ids);
        }
        let ids = source
            .url_kinds()
            .try_fold(IdSet::Empty, |ids, kind| source.all_of_kind(kind).map(|more| ids.or(&more)))?;
        Ok(self.ids.get_or_init(|| ids))
    }

    /// Returns whether [`Self::ids`] contains `id`, but never scans the directory.
    pub(super) fn contains(&self, source: &GroupSource<'_, impl Records>, id: u64) -> Result<bool, DirectoryError> {
        if self.ids.get().is_none() && source.indexes.ready(source.rules.object_class, IndexTypes::EQUALITY).is_none() {
            return source.is_linked_by(id, Link::Url);
        }
        Ok(self.ids(source)?.contains(id))
    }

    /// Returns the usable URLs of `group`, which has none unless it is dynamic.
    pub(super) fn urls(
        &self,
        source: &GroupSource<'_, impl Records>,
        group: u64,
    ) -> Result<&[MemberUrl], DirectoryError> {
        if !self.contains(source, group)? {
            return Ok(&[]);
        }
        let ids = self.ids(source)?;
        let all = self.urls.get_or_init(|| ids.iter_from(0).map(|id| (id, OnceLock::new())).collect());
        let Ok(cell) = all.binary_search_by_key(&group, |(id, _)| *id).map(|at| &all[at].1) else { return Ok(&[]) };
        if let Some(urls) = cell.get() {
            return Ok(urls);
        }
        let mut urls = Vec::new();
        for kind in source.url_kinds() {
            source.any_url(kind, group, |url| {
                urls.push(url);
                false
            })?;
        }
        Ok(cell.get_or_init(|| urls))
    }

    /// Returns the URLs of all groups. Parses them only if they differ from the last ones.
    pub(super) fn index(&self, source: &GroupSource<'_, impl Records>) -> Result<&UrlIndex, DirectoryError> {
        if let Some(index) = self.index.get() {
            return Ok(index);
        }
        let mut texts = Vec::new();
        source.each_url(|group, text| {
            for part in [&group.to_le_bytes(), &text.len().to_le_bytes()[..], text] {
                texts.extend_from_slice(part);
            }
        })?;
        let index = source.last_urls.get_or_make(texts, || {
            let mut urls = Vec::new();
            source.each_url(|group, text| urls.extend(source.parse_url(text).map(|url| (group, url))))?;
            Ok::<_, DirectoryError>(UrlIndex::new(urls))
        })?;
        Ok(self.index.get_or_init(|| index))
    }
}

impl<R: Records> GroupSource<'_, R> {
    /// Calls `visit` with every URL of every dynamic group.
    pub(crate) fn each_url(&self, mut visit: impl FnMut(u64, &[u8])) -> Result<(), DirectoryError> {
        for kind in self.url_kinds() {
            for group in self.all_of_kind(kind)?.iter_from(0) {
                self.any_listed(group, kind, |text| {
                    visit(group, text);
                    false
                })?;
            }
        }
        Ok(())
    }

    /// See [`MemberUrl::parse`].
    pub(crate) fn parse_url(&self, text: &[u8]) -> Result<MemberUrl, String> {
        MemberUrl::parse(text, self.rules, self.schema)
    }

    /// Returns whether `visit` accepts a usable URL that `group` has as a group of this kind.
    pub(super) fn any_url(
        &self,
        kind: &GroupKind,
        group: u64,
        mut visit: impl FnMut(MemberUrl) -> bool,
    ) -> Result<bool, DirectoryError> {
        Ok(self.is_of_kind(group, kind)?
            && self.any_listed(group, kind, |text| self.parse_url(text).is_ok_and(&mut visit))?)
    }

    fn url_kinds(&self) -> impl Iterator<Item = &GroupKind> {
        self.rules.kinds.iter().filter(|kind| kind.link == Link::Url)
    }
}

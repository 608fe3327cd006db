//! Sends parents before their children in a present phase.
//!
//! A search runs in the order of entry ids, and a move or a bulk load can give a parent the higher
//! id. If slapd got the child of a renamed parent first, it would create a placeholder under the
//! new name. It could then never rename the parent.

use std::collections::BTreeSet;

use bindery_directory::{Check, Flow, Identity, ReadView, Scope, SearchItem, SearchRequest};

/// Entries that may be ahead of their turn at once. Their ids take about one write buffer.
const EARLY_MAX: usize = 4096;

pub struct ParentsFirst {
    identity: Identity,
    /// The id of the search base, unless that is the root.
    base: Option<u64>,
    /// Entries that were sent before the search reached them.
    early: BTreeSet<u64>,
    /// What the size limit still allows. The search counts an early entry only at its turn.
    size_left: u64,
}

impl ParentsFirst {
    pub fn new(view: &ReadView, request: &SearchRequest<'_>, identity: &Identity) -> ParentsFirst {
        ParentsFirst {
            identity: identity.clone(),
            base: view.locate(request.base, &Identity::Admin).ok(),
            early: BTreeSet::new(),
            size_left: request.size_limit.unwrap_or(u64::MAX),
        }
    }

    /// Passes a result of `request` to `write`, after those of its ancestors that are results too.
    pub fn send(
        &mut self,
        view: &ReadView,
        request: &SearchRequest<'_>,
        item: &SearchItem<'_>,
        mut write: impl FnMut(&SearchItem<'_>),
    ) {
        let SearchItem::Entry { id, .. } = item else { return write(item) };
        if self.early.remove(id) {
            return;
        }
        let ancestors = self.unsent_ancestors(view, request.scope, *id);
        let mut write = |item: &SearchItem<'_>| {
            if let Some(left) = self.size_left.checked_sub(1) {
                self.size_left = left;
                write(item);
            }
        };
        for (id, base) in ancestors.iter().rev().take(EARLY_MAX - self.early.len()) {
            let subentries = request.subentries.or(Some(false));
            let request =
                SearchRequest { base, scope: Scope::Base, subentries, resume_after: None, memo: None, ..*request };
            // The main search deals with an ancestor that is hidden, huge or unreadable.
            let _ = view.search(&request, &self.identity, &mut || Check::Continue, &mut |item: SearchItem<'_>| {
                self.early.insert(*id);
                write(&item);
                Flow::Continue
            });
        }
        write(item);
    }

    /// Returns the ancestors in scope that the search has yet to reach, nearest first.
    fn unsent_ancestors(&self, view: &ReadView, scope: Scope, entry: u64) -> Vec<(u64, String)> {
        let (mut found, mut below) = (Vec::new(), entry);
        for id in view.ancestors(entry).unwrap_or_default() {
            if Some(below) == self.base {
                break;
            }
            if id > entry && !self.early.contains(&id) && (Some(id) != self.base || scope == Scope::Subtree) {
                found.extend(view.dn_of(id).ok().flatten().map(|dn| (id, dn)));
            }
            below = id;
        }
        found
    }
}

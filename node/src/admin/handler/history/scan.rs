//! Reads the history in short slices, each from the latest view.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use bindery_directory::history::{Cause, ChangeRecord, Mark, Position};
use bindery_directory::{HistoryExtent, ReadView};
use bindery_proto::admin::{HistoryLdif, HistoryReply};
use tonic::Status;

use super::ldif::Ldif;
use super::message;
use super::references::{Causes, Unmade};
use super::select::Selector;
use super::successors::Displaced;

/// A slice ends after this time, so that it releases its view and other readers get their turn.
const SLICE_TIME: Duration = Duration::from_millis(20);
/// A slice also ends when its reply has about this size.
const SLICE_BYTES: usize = 64 << 10;
/// The positions and causes that one LDIF may keep in memory, at about 24 bytes each.
const REMEMBERED_MAX: usize = 400_000;

pub fn extent(view: &ReadView) -> Result<HistoryExtent, Status> {
    view.history().ok_or_else(|| {
        Status::failed_precondition(
            "the cluster keeps no history below feature level 2; upgrade all nodes and run \"bindery feature raise\"",
        )
    })
}

pub fn failed(error: impl ToString) -> Status {
    Status::internal(error.to_string())
}

fn overtaken() -> Status {
    Status::out_of_range(
        "the history no longer reaches the next change, so the output is incomplete; \
         start again, and raise history.days or history.mib to keep more",
    )
}

/// What follows a slice.
#[derive(PartialEq, Eq)]
pub enum Progress {
    More,
    /// A watch has seen everything up to this log index.
    CaughtUp {
        applied: u64,
    },
    Complete,
}

/// The passes over the history, in order. A scan skips those that it does not need.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    /// Finds the entries that have had the requested DN.
    Entries,
    /// Finds their names at the start, to recognise the entries below them.
    Names,
    Select,
    /// Reverts the selected changes, newest first.
    Revert,
}

/// The state of one call between slices.
pub struct Scan {
    selector: Selector,
    ldif: HistoryLdif,
    is_watch: bool,
    pass: Pass,
    /// The caller of a list has the changes up to this one already, as in a backup.
    known: Option<Mark>,
    /// The position of the first two passes.
    ahead: Position,
    /// The position of the selection.
    after: Position,
    /// The caller relies on getting every change after `after`.
    has_begun: bool,
    /// The last change at the time of the call.
    head: Mark,
    /// The last change that a list reads.
    end: Mark,
    causes: Causes,
    /// The position before each change that is still to be reverted.
    to_revert: Vec<Position>,
    /// The position before each loss of a uid that the LDIF must undo, by the index of its rename.
    /// It follows the revert of that rename, which may fail if somebody else has the name now.
    lost_uids: BTreeSet<(u64, Position)>,
    unmade: Unmade,
    displaced: Displaced,
    /// Goes out with the next slice.
    pub warning: Option<String>,
}

/// A watch that reconnects finds a renamed entry only while the history has the rename.
const NO_ENTRY: &str = "no entry has this DN, now or in the history; if it was renamed, watch the new DN";

/// The output of one slice.
struct Output<'a> {
    reply: HistoryReply,
    ldif: Ldif<'a>,
    bytes: usize,
}

impl Scan {
    pub fn list(selector: Selector, after: Position, head: Mark, ldif: HistoryLdif) -> Scan {
        Scan {
            pass: if selector.has_name() { Pass::Entries } else { Pass::Select },
            selector,
            ldif,
            is_watch: false,
            known: None,
            ahead: Position::default(),
            after,
            has_begun: false,
            head,
            end: head,
            causes: Causes::default(),
            to_revert: Vec::new(),
            lost_uids: BTreeSet::new(),
            unmade: Unmade::default(),
            displaced: Displaced::default(),
            warning: None,
        }
    }

    /// Like [`Scan::list`], but fails rather than skip a change that the history drops meanwhile.
    pub fn resume(selector: Selector, after: Position, head: Mark, ldif: HistoryLdif) -> Scan {
        Scan { has_begun: true, known: Some(after.mark), ..Scan::list(selector, after, head, ldif) }
    }

    /// Without `after`, the watch begins with the oldest change.
    pub fn watch(mut selector: Selector, after: Option<Position>, head: Mark) -> Scan {
        // A load has no records for its entries, so the caller must read them again.
        selector.includes_loads = true;
        let scan = Scan::list(selector, after.unwrap_or_default(), head, HistoryLdif::Unspecified);
        Scan { is_watch: true, has_begun: after.is_some(), ..scan }
    }

    pub fn slice(&mut self, view: &ReadView) -> Result<(HistoryReply, Progress), Status> {
        let (floor, began) = (extent(view)?.floor, Instant::now());
        self.selector.use_schema(view);
        let mut out = Output { reply: HistoryReply::default(), ldif: Ldif::new(view), bytes: 0 };
        let progress = loop {
            let progress = match self.pass {
                Pass::Entries | Pass::Names => self.look_ahead(view).map(|()| Progress::More),
                Pass::Select => self.select(view, floor, &mut out),
                Pass::Revert => self.revert(view, floor, &mut out),
            }?;
            if progress != Progress::More || out.bytes >= SLICE_BYTES || began.elapsed() >= SLICE_TIME {
                break progress;
            }
        };
        let (ldif, mut warnings) = out.ldif.finish();
        warnings.extend(self.warning.take());
        let can_resume = self.is_watch || self.known.is_some();
        let cookie = (can_resume && self.has_begun).then(|| message::cookie(self.after));
        let complete = progress == Progress::Complete;
        Ok((HistoryReply { ldif: ldif.into(), warnings, cookie, complete, ..out.reply }, progress))
    }

    fn look_ahead(&mut self, view: &ReadView) -> Result<(), Status> {
        match view.next_change(self.ahead).map_err(failed)?.filter(|(position, _)| position.mark <= self.head) {
            Some((position, record)) => {
                let before = std::mem::replace(&mut self.ahead, position);
                if self.pass == Pass::Entries {
                    self.selector.discover_moved(&record)?;
                } else {
                    self.selector.note_first_name(view, before, &record)?;
                }
            }
            None if self.pass == Pass::Entries => {
                self.selector.follow_current(view)?;
                if self.is_watch && !self.selector.follows_any() {
                    self.warning.get_or_insert_with(|| NO_ENTRY.to_owned());
                }
                self.ahead = self.after;
                self.pass = if self.selector.needs_first_names() { Pass::Names } else { Pass::Select };
            }
            None => {
                self.selector.finish_first_names(view, self.ahead)?;
                self.pass = Pass::Select;
            }
        }
        Ok(())
    }

    fn select(&mut self, view: &ReadView, floor: Position, out: &mut Output<'_>) -> Result<Progress, Status> {
        if self.after < floor && self.selector.reaches(floor.mark) {
            if self.has_begun {
                return Err(overtaken());
            }
            out.reply.begins_us = Some(floor.mark.time_us);
        }
        (self.after, self.has_begun) = (self.after.max(floor), true);
        match view.next_change(self.after).map_err(failed)? {
            Some((position, record)) if self.is_watch || position.mark <= self.end => {
                let is_selected =
                    (self.is_watch || position.mark <= self.head) && self.selector.selects(position.mark, &record)?;
                if self.ldif != HistoryLdif::Unspecified {
                    self.select_for_ldif(view, position.mark, record, is_selected, out)?;
                } else if is_selected {
                    out.bytes += message::size(&record);
                    out.reply.changes.push(message::change(position, record));
                }
                self.after = position;
            }
            _ if self.is_watch => return Ok(Progress::CaughtUp { applied: view.applied_index() }),
            _ => self.pass = Pass::Revert,
        }
        Ok(Progress::More)
    }

    /// The server updates references again when the LDIF renames or deletes an entry. So the LDIF
    /// touches them only to give back what the server would not.
    fn select_for_ldif(
        &mut self,
        view: &ReadView,
        mark: Mark,
        record: ChangeRecord,
        is_selected: bool,
        out: &mut Output<'_>,
    ) -> Result<(), Status> {
        let reverts = self.ldif == HistoryLdif::Revert;
        if record.cause() == Cause::Reference {
            // A restored directory finishes the updates that were under way at its backup.
            let is_made_anyway = !reverts && self.known.is_some_and(|known| record.caused_by <= known.index);
            let is_lost = |own| self.causes.have_lost_uid(record.caused_by, own, view.schema());
            if reverts && self.causes.include_deletion_for(&record, view.schema()) {
                self.to_revert.push(self.after);
            } else if reverts && record.differences.iter().any(is_lost) {
                self.lost_uids.insert((record.caused_by, self.after));
            } else if is_selected && !is_made_anyway && !self.causes.explain(&record) {
                out.bytes += message::size(&record);
                let why =
                    format!("left out, because it follows from change {}, which is not selected", record.caused_by);
                out.ldif.warn(mark, &record, &why);
            }
        } else if is_selected {
            self.causes.note(mark.index, &record, view).map_err(failed)?;
            if reverts {
                if view.is_repairing(mark.index) {
                    let why = format!("the references of change {} are still being updated; try again", mark.index);
                    return Err(Status::failed_precondition(why));
                }
                // The last steps for its references may be newer than the call.
                self.end = extent(view)?.head;
                self.to_revert.push(self.after);
            } else {
                out.bytes += message::size(&record);
                out.ldif.repeat(mark, record).map_err(failed)?;
            }
        }
        if self.to_revert.len() + self.lost_uids.len() + self.causes.count() > REMEMBERED_MAX {
            return Err(Status::resource_exhausted(
                "too many changes for one LDIF; split them with --since and --until",
            ));
        }
        Ok(())
    }

    fn revert(&mut self, view: &ReadView, floor: Position, out: &mut Output<'_>) -> Result<Progress, Status> {
        let read = |before: Position| {
            view.next_change(before).map_err(failed)?.filter(|_| before >= floor).ok_or_else(overtaken)
        };
        let next = self.to_revert.last().copied().map(read).transpose()?;
        let is_reverted = |index| next.as_ref().is_none_or(|(position, _)| position.mark.index < index);
        let lost = self.lost_uids.last().copied().filter(|(index, _)| is_reverted(*index));
        let (position, record) = if let Some((index, before)) = lost {
            self.lost_uids.pop_last();
            let (position, mut record) = read(before)?;
            record.differences.retain(|own| self.causes.have_lost_uid(index, own, view.schema()));
            (position, record)
        } else {
            let Some(next) = next else { return Ok(Progress::Complete) };
            self.to_revert.pop();
            next
        };
        out.bytes += message::size(&record);
        if let Some(what) = self.displaced.warning(&record, view).map_err(failed)? {
            out.ldif.warn(position.mark, &record, what);
        }
        self.unmade.note(&record, view.schema());
        let is_permissive = lost.is_some() || self.unmade.is_named_by(&record, view.schema());
        out.ldif.revert(position.mark, record, is_permissive).map_err(failed)?;
        Ok(Progress::More)
    }
}

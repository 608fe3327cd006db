//! Computes the rights on an entry that has been deleted, or under a name that it has lost.
//!
//! Such a change also removes the entry from its groups, and may delete the entries that a rule
//! reads. The rules that depend on them can no longer be evaluated, so every outcome is tried.

use super::asker::{Asker, Granted};
use super::client::Subject;
use super::compiled::Verdict;
use super::condition::WhoTest;
use super::rights::Rights;
use super::set::Holder;
use super::table::Table;
use crate::error::DirectoryError;
use crate::tree::records::Records;
use bindery_model::filter::{ResolvedFilter, Tri};
use std::cell::RefCell;
use std::rc::Rc;

/// Each doubt doubles the work. With more, the client is assumed to have had no rights.
const DOUBTS_MAX: usize = 4;

/// A question that the directory can no longer answer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Doubt {
    /// Whether the filter of this rule matched.
    Filter { rule: usize },
    /// Whether this condition held, with the captures of this rule.
    Condition { rule: usize, test: usize },
}

/// What a client could read of an entry.
pub(crate) struct FormerRights<'a> {
    /// Reading and searching are allowed here only where every outcome allows them.
    pub(crate) least: Granted<'a>,
    /// Some outcome shows the entry, and more than `least`.
    pub(crate) may_be_more: bool,
}

fn sees_as_much(own: &Rc<Table>, other: &Rc<Table>) -> bool {
    Rc::ptr_eq(own, other) || [Rights::READ, Rights::SEARCH].into_iter().all(|right| own.grants_as_much(other, right))
}

impl<'a, R: Records> Asker<'a, R> {
    /// Works like [`Self::on`], for a subject that does not exist under this name any more.
    pub(crate) fn on_former(&self, subject: &Subject<'_>) -> Result<FormerRights<'a>, DirectoryError> {
        let (doubts, mut tables) = (RefCell::new(Vec::new()), Vec::new());
        // Each bit of `choice` answers one doubt. Later choices can reach further doubts.
        while tables.len() >> doubts.borrow().len() == 0 {
            let choice = tables.len();
            let assume = |doubt| {
                let doubts = &mut *doubts.borrow_mut();
                let at = doubts.iter().position(|known| *known == doubt).unwrap_or_else(|| {
                    doubts.push(doubt);
                    doubts.len() - 1
                });
                at < DOUBTS_MAX && choice >> at & 1 == 1
            };
            tables.push(self.made(self.verdicts_if(subject, assume)?));
            if doubts.borrow().len() > DOUBTS_MAX {
                return Ok(FormerRights { least: Granted::Made(self.made(Vec::new())), may_be_more: true });
            }
        }
        let least = tables.iter().find(|least| tables.iter().all(|other| sees_as_much(other, least)));
        let least = least.cloned().unwrap_or_else(|| self.made(Vec::new()));
        let may_be_more = tables.iter().any(|other| other.entry.has(Rights::READ) && !sees_as_much(&least, other));
        Ok(FormerRights { least: Granted::Made(least), may_be_more })
    }

    /// Evaluates the rules that match an entry, and lets `assume` answer what is in doubt.
    fn verdicts_if(
        &self,
        subject: &Subject<'_>,
        assume: impl Fn(Doubt) -> bool,
    ) -> Result<Vec<Verdict>, DirectoryError> {
        let ((numbers, name), lookup) = (self.matching(subject)?, &self.client.lookup);
        let selects = |rule, filter: &ResolvedFilter| match lookup
            .groups
            .as_ref()
            .is_some_and(|groups| groups.rules.are_tested_by(filter))
        {
            true => assume(Doubt::Filter { rule }),
            false => filter.evaluate(lookup.schema, subject.values) == Tri::True,
        };
        self.judge(numbers.into_iter(), subject, &name.text, selects, |rule, test, entry| {
            let condition = &self.rules.who[test];
            if !condition.is_of_entry() {
                return self.holds(test, Some(entry));
            }
            let (holds, has_found_all) = self.client.meets_afresh(condition, entry)?;
            let is_certain = has_found_all && !self.may_read_reference(condition);
            Ok(if is_certain { holds } else { Some(assume(Doubt::Condition { rule, test })) })
        })
    }

    /// Returns whether `condition` may look for the entry in the values of another one.
    fn may_read_reference(&self, condition: &WhoTest) -> bool {
        let (WhoTest::Set { set, .. }, lookup) = (condition, &self.client.lookup) else { return false };
        let is_member_of = |id| lookup.groups.as_ref().is_some_and(|groups| id == groups.rules.member_of);
        set.reads_from(&|holder, id| match holder {
            Holder::This => is_member_of(id),
            _ => is_member_of(id) || !set.looks_for_user(lookup.schema),
        })
    }
}

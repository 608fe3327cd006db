//! The kinds of fault, and how the driver injects them.

use std::sync::atomic::Ordering;

use super::{CLOCK_ERROR_US, Driver, Later, MS};
use crate::sim::Flaw;

/// An injected disk failure occurs within this many disk calls.
const FAILURE_WITHIN_CALLS: u64 = 400;
/// Half the runs use at most this many kinds.
const FEW_KINDS: usize = 4;
/// After this long without a response, a leader has timed out and sent a new request.
const LEADER_RETRY_US: u64 = 2000 * MS;
/// The offset for [`Fault::WrongClock`].
const WRONG_CLOCK_US: i64 = 20_000_000;

#[derive(Clone, Copy)]
pub(super) enum Fault {
    Crash,
    DiskFailure,
    /// Isolates the leader.
    CutOff,
    /// Isolates the leader while responses to it are in flight. They arrive after a new election,
    /// and the old leader must not mistake them for responses to newer requests.
    LateAnswers,
    /// Restarts two nodes quickly, to check that voters remember their latest state.
    RestartTwo,
    RestartAll,
    Pause,
    ClockStep,
    Transfer,
    Stop,
    Wipe,
    RemoveAndWipe,
    OneWayCut,
    BadConnections,
    /// Leaves a stale node and the nodes that missed its last writes as a majority.
    Outvote,
    RollBack,
    Restore,
    SlowLookups,
    HalfOpen,
    Throttle,
    FlippedBits,
    Retire,
    Move,
    MoveAll,
    /// Sets one clock so far off that its node must not lead.
    WrongClock,
}

/// A fault that is listed twice is twice as likely.
#[rustfmt::skip]
const ALL: [Fault; 29] = {
    use Fault::*;
    [
        Crash, Crash, DiskFailure, DiskFailure, CutOff, LateAnswers, RestartTwo, RestartAll, Pause, ClockStep,
        Transfer, Stop, Wipe, RemoveAndWipe, OneWayCut, BadConnections, Outvote, RollBack, RollBack, Restore,
        SlowLookups, HalfOpen, Throttle, FlippedBits, Retire, Retire, Move, MoveAll, WrongClock,
    ]
};

/// The faults that restart no node. A node whose machine has rebooted may wait for all voters.
pub(super) const MILD: [Fault; 11] = {
    use Fault::*;
    [
        CutOff,
        LateAnswers,
        Pause,
        ClockStep,
        Transfer,
        OneWayCut,
        BadConnections,
        SlowLookups,
        HalfOpen,
        Throttle,
        WrongClock,
    ]
};

impl Driver {
    /// Returns the kinds of fault that this run draws from.
    pub(super) fn fault_kinds(&mut self) -> Vec<Fault> {
        match self.plan.flaw {
            // Some bugs need the same few faults again and again, which a full mix rarely gives.
            Flaw::None if self.rng.below(2) == 0 => (0..FEW_KINDS).map(|_| self.one_of(&ALL)).collect(),
            Flaw::None => ALL.to_vec(),
            // A lease matters only to a leader that is cut off.
            Flaw::LongLease => vec![Fault::CutOff],
            Flaw::TrustedDisk => vec![Fault::Outvote],
            Flaw::UnsyncedLoad => vec![Fault::Crash],
            // With a flaw, nodes trust their disks, so a rollback would fail the run by itself.
            _ => ALL.into_iter().take_while(|fault| !matches!(fault, Fault::Outvote)).collect(),
        }
    }

    pub(super) fn fault(&mut self, kind: Fault) {
        let length = (100 + self.rng.below(2000)) * MS;
        let n = match kind {
            Fault::CutOff | Fault::LateAnswers => self.leader(),
            _ if self.rng.below(2) == 0 => self.leader(),
            _ => self.some_node(),
        };
        let other = self.some_node();
        let others: Vec<usize> = (0..self.nodes.len()).filter(|o| *o != n).collect();
        let may_wipe = self.may_wipe(n);
        match kind {
            Fault::Crash => self.crash(n, length),
            Fault::DiskFailure => {
                let calls = 1 + self.rng.below(FAILURE_WITHIN_CALLS);
                self.history.note(n, format_args!("will fail within {calls} calls"));
                self.nodes[n].disk.lock().fail_at(calls, self.rng.below(2) == 0);
            }
            Fault::CutOff => {
                self.history.note(n, format_args!("is cut off"));
                for other in others {
                    self.cut(n, other, length);
                    self.cut(other, n, length);
                }
            }
            Fault::LateAnswers => {
                self.history.note(n, format_args!("is heard, and then cut off"));
                let heard = (1 + self.rng.below(200)) * MS;
                let silent = LEADER_RETRY_US + self.rng.below(1500) * MS;
                for other in others {
                    self.cut(other, n, heard + silent);
                    self.later.push((self.now_us + heard, Later::Cut(n, other, silent)));
                }
            }
            Fault::RestartTwo => {
                for n in [n, other] {
                    let down_us = (1 + self.rng.below(100)) * MS;
                    self.crash(n, down_us);
                }
            }
            Fault::RestartAll => {
                for n in 0..self.nodes.len() {
                    let down_us = (50 + self.rng.below(500)) * MS;
                    self.crash(n, down_us);
                }
            }
            Fault::Pause => {
                self.history.note(n, format_args!("pauses"));
                self.paused_until[n] = self.now_us + length;
            }
            Fault::ClockStep => {
                let ahead_us = self.rng.below(2 * CLOCK_ERROR_US) as i64 - CLOCK_ERROR_US as i64;
                self.history.note(n, format_args!("sets its clock {ahead_us} us off"));
                self.nodes[n].ahead_us.store(ahead_us, Ordering::Relaxed);
                for other in others {
                    self.net.reset(n, other);
                }
            }
            Fault::Transfer => {
                let name = self.nodes[other].name().to_owned();
                self.history.note(n, format_args!("hands leadership to {name}"));
                self.ask(n, |cluster, deadline| async move {
                    let _ = cluster.transfer_leader(Some(&name), deadline).await;
                });
            }
            Fault::Stop => {
                self.history.note(n, format_args!("stops"));
                self.ask(n, |cluster, _| async move { cluster.shutdown().await });
                self.later.push((self.now_us + length, Later::Stopped(n)));
            }
            Fault::Wipe if may_wipe => self.wipe(n),
            Fault::RemoveAndWipe if may_wipe => {
                self.history.note(n, format_args!("is removed"));
                self.remove(n, others[0], false);
                self.later.push((self.now_us + length, Later::Blank(n)));
            }
            Fault::OneWayCut => {
                self.history.note(n, format_args!("does not reach {other}"));
                self.cut(n, other, length);
            }
            Fault::Outvote => self.outvote(length),
            Fault::RollBack => self.roll_back(n, length),
            Fault::Restore if may_wipe => self.restore(n, length),
            Fault::SlowLookups => self.slow_lookups(n, 2 * length),
            Fault::HalfOpen => self.half_open(n),
            Fault::Throttle => self.throttle_follower(n, 2 * length),
            // A node that is alone in its cluster has no source for a repair.
            Fault::FlippedBits if !others.is_empty() && !self.nodes[n].restored.load(Ordering::Relaxed) => {
                self.flip_bits(n, length)
            }
            Fault::Retire => self.retire(n, other),
            Fault::Move => self.relocate(n, length),
            Fault::MoveAll => (0..self.nodes.len()).for_each(|n| self.relocate(n, length)),
            Fault::WrongClock => self.set_wrong_clock(n),
            // This also stands in for a fault that the cluster could not survive now.
            Fault::BadConnections | Fault::Wipe | Fault::RemoveAndWipe | Fault::Restore | Fault::FlippedBits => {
                self.history.note(n, format_args!("has bad connections"));
                let (least, most) = self.latency_us;
                for other in others {
                    self.net.quality(n, other, least, most * 20, 100);
                    self.net.quality(other, n, least, most * 20, 100);
                }
                self.later.push((self.now_us + length, Later::MendQuality));
            }
        }
    }

    /// Nothing heals this fault. The other clocks are set right, so that they remain a majority.
    fn set_wrong_clock(&mut self, n: usize) {
        self.history.note(n, format_args!("has a wrong clock"));
        self.nodes.iter().for_each(|node| node.ahead_us.store(0, Ordering::Relaxed));
        let ahead_us = if self.rng.below(2) == 0 { WRONG_CLOCK_US } else { -WRONG_CLOCK_US };
        self.nodes[n].ahead_us.store(ahead_us, Ordering::Relaxed);
    }
}

//! Periodically polls the voters for their time, disk space status and contacts.

use std::collections::VecDeque;
use std::sync::Arc;

use futures_util::StreamExt;
use tokio::time::{Duration, Instant};

use crate::state::clocks::{ClockStatus, Comparison, wall_offset_us};
use crate::state::inner::Inner;
use crate::state::running::Running;
use crate::state::voters::Answer;

/// Time between comparisons.
const INTERVAL: Duration = Duration::from_secs(1);
/// The interval while there is no valid comparison. It is short because writes wait for one.
const FIRST_INTERVAL: Duration = Duration::from_millis(50);
/// How long a tie waits for a missing voter, which may just be starting. Writes may have to wait
/// too, so it is short.
const TIE_TIMEOUT: Duration = Duration::from_secs(5);
/// The shortest of this many round trips counts, because load only ever adds to one.
const ROUND_TRIPS_KEPT: usize = 5;

pub(crate) fn spawn(inner: &Arc<Inner>, running: &Arc<Running>) {
    let (weak_inner, weak_running) = (Arc::downgrade(inner), Arc::downgrade(running));
    inner.spawn(async move {
        let (mut tied_since, mut round_trips) = (None, VecDeque::new());
        loop {
            let (Some(inner), Some(running)) = (weak_inner.upgrade(), weak_running.upgrade()) else { return };
            inner.compare_clocks(&running, &mut tied_since, &mut round_trips).await;
            let pause = if running.clocks.status().is_some() { INTERVAL } else { FIRST_INTERVAL };
            drop((inner, running));
            tokio::time::sleep(pause).await;
        }
    });
}

impl Inner {
    async fn compare_clocks(
        &self,
        running: &Running,
        tied_since: &mut Option<Instant>,
        round_trips: &mut VecDeque<Duration>,
    ) {
        let wall_offset_us = wall_offset_us(&*self.clock);
        let metrics = running.metrics();
        let voters: Vec<u64> = metrics.membership_config.membership().voter_ids().collect();
        let answers: Vec<Answer> = self.ask_voters(running, Duration::ZERO).collect().await;
        if let Some(slowest) = answers.iter().map(|answer| answer.round_trip).max() {
            round_trips.truncate(ROUND_TRIPS_KEPT - 1);
            round_trips.push_front(slowest);
            running.clocks.set_round_trip(round_trips.iter().copied().min().unwrap_or(slowest));
        }
        let counts: Vec<_> = answers.iter().map(|answer| (answer.id, answer.reply.contacts)).collect();
        running.contacts.polled(&running.metrics(), &counts);
        let mut short: Vec<bool> = answers.iter().map(|answer| answer.reply.short_of_room).collect();
        let mut ahead_us: Vec<(u64, i64)> = answers.iter().map(|answer| (answer.id, answer.ahead_us)).collect();
        if voters.contains(&running.id) {
            short.push((self.options.short_of_room.0)());
            ahead_us.push((running.id, 0));
        }
        let with_space = short.iter().filter(|short| !**short).count();
        let short_of_room = with_space < short.len() && with_space * 2 <= voters.len();
        if running.clocks.swap_short_of_room(short_of_room) != short_of_room {
            tracing::warn!(short_of_room, "the voters' free disk space has crossed the limit for accepting writes");
        }
        let known: Vec<i64> = ahead_us.iter().map(|(_, ahead)| *ahead).collect();
        // Keep the previous result while too few voters respond.
        let Some(status) = ClockStatus::evaluate(&known, voters.len()) else { return };
        *tied_since = status.is_undecided(known.len()).then(|| tied_since.unwrap_or_else(Instant::now));
        if tied_since.is_none_or(|since| since.elapsed() >= TIE_TIMEOUT) {
            running.clocks.record(Comparison { status, ahead_us, wall_offset_us });
        }
    }
}

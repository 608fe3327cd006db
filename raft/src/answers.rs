//! Answers the callers of a batch with one wake-up for each of their threads.
//!
//! Waking a task of a single-threaded runtime from outside always takes a system call. The woken
//! thread may also preempt the one that answers, and would do so again for every answer.

use std::cell::Cell;

use rustix::thread::sched_getcpu;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::oneshot;

/// Where a caller waits. It may move meanwhile, which only makes its answer take a detour.
struct Home {
    runtime: Handle,
    core: usize,
}

type Delivery = Box<dyn FnOnce() + Send>;

/// The answers for one runtime. The size of the batch limits their number.
struct Parcel {
    home: Home,
    deliveries: Vec<Delivery>,
}

thread_local! {
    /// `Some` during [`together`].
    static HELD: Cell<Option<Vec<Parcel>>> = const { Cell::new(None) };
}

/// The sending half of a channel for one answer.
pub(crate) struct Answer<T> {
    sender: oneshot::Sender<T>,
    /// `None` in a pool, whose workers already share their wake-ups.
    home: Option<Home>,
}

/// Creates a channel for an answer to the calling task.
pub(crate) fn channel<T>() -> (Answer<T>, oneshot::Receiver<T>) {
    let (sender, receiver) = oneshot::channel();
    let runtime = Handle::try_current().ok().filter(|own| own.runtime_flavor() == RuntimeFlavor::CurrentThread);
    (Answer { sender, home: runtime.map(|runtime| Home { runtime, core: sched_getcpu() }) }, receiver)
}

impl<T: Send + 'static> Answer<T> {
    /// Returns whether the caller has stopped waiting.
    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Sends `value`, unless the caller has stopped waiting.
    pub fn send(self, value: T) {
        let Answer { sender, home } = self;
        let deliver = move || drop(sender.send(value));
        let Some(home) = home else { return deliver() };
        let Some(mut parcels) = HELD.take() else { return deliver() };
        match parcels.iter_mut().find(|own| own.home.runtime.id() == home.runtime.id()) {
            Some(parcel) => parcel.deliveries.push(Box::new(deliver)),
            None => parcels.push(Parcel { home, deliveries: vec![Box::new(deliver)] }),
        }
        HELD.set(Some(parcels));
    }
}

/// Holds back the answers that `send` gives until it returns. Calls must not nest.
pub(crate) fn together(send: impl FnOnce()) {
    HELD.set(Some(Vec::new()));
    send();
    let (mut parcels, core) = (HELD.take().unwrap_or_default(), sched_getcpu());
    // The thread on this core comes last, so that the other cores work while it preempts this one.
    parcels.sort_by_key(|parcel| parcel.home.core == core);
    for Parcel { home, deliveries } in parcels {
        let is_alone = deliveries.len() == 1;
        let deliver_all = move || deliveries.into_iter().for_each(|deliver| deliver());
        if is_alone { deliver_all() } else { drop(home.runtime.spawn(async move { deliver_all() })) }
    }
}

#[cfg(test)]
mod tests {
    use tokio::runtime::{Builder, Runtime};

    use super::*;

    fn channels(runtime: &Runtime, count: usize) -> (Vec<Answer<usize>>, Vec<oneshot::Receiver<usize>>) {
        let _inside = runtime.enter();
        (0..count).map(|_| channel()).unzip()
    }

    fn number(answers: impl IntoIterator<Item = Answer<usize>>) {
        answers.into_iter().enumerate().for_each(|(at, answer)| answer.send(at));
    }

    #[test]
    fn each_runtime_gets_one_task_with_all_its_answers() {
        let runtimes = [(); 2].map(|()| Builder::new_current_thread().build().unwrap());
        let [(first, firsts), (second, seconds)] = runtimes.each_ref().map(|runtime| channels(runtime, 3));
        together(|| number(first.into_iter().zip(second).flat_map(<[_; 2]>::from)));
        for (runtime, receivers, expected) in [(&runtimes[0], firsts, [0, 2, 4]), (&runtimes[1], seconds, [1, 3, 5])] {
            assert_eq!(runtime.metrics().num_alive_tasks(), 1);
            assert_eq!(runtime.block_on(futures_util::future::try_join_all(receivers)).unwrap(), expected);
        }
    }

    #[test]
    fn a_lone_answer_and_those_outside_a_batch_need_no_task() {
        let runtime = Builder::new_current_thread().build().unwrap();
        let ((lone, mut receivers), (later, more)) = (channels(&runtime, 1), channels(&runtime, 2));
        together(|| number(lone));
        number(later);
        receivers.extend(more);
        assert_eq!(receivers.iter_mut().map(|own| own.try_recv().unwrap()).collect::<Vec<_>>(), [0, 0, 1]);
    }

    #[test]
    fn a_caller_whose_runtime_has_ended_does_not_wait_forever() {
        let (answers, receivers) = channels(&Builder::new_current_thread().build().unwrap(), 2);
        together(|| number(answers));
        for mut receiver in receivers {
            assert_eq!(receiver.try_recv(), Err(oneshot::error::TryRecvError::Closed));
        }
    }
}

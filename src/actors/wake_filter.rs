//! Spares an actor's waiting futures the polls that are meant for others.
//!
//! An actor is one task. Whatever wakes it, actix polls its mailbox and then every timer and stream. A connection would
//! poll its socket for each answer of a partition.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{self, Poll, Wake, Waker};

use futures_util::{Stream, StreamExt, stream};

/// Polls the future only after its own wake-ups. These go to the task that has polled it first, so in any other task
/// it would wait for ever.
pub async fn filter_future<F: Future>(future: F) -> F::Output {
    let (filter, mut future) = (WakeFilter::new(), pin!(future));
    poll_fn(|task| filter.poll(task, |inner| future.as_mut().poll(inner))).await
}

/// The same for a stream.
pub fn filter_stream<S: Stream>(items: S) -> impl Stream<Item = S::Item> {
    let (filter, mut items) = (WakeFilter::new(), Box::pin(items));
    stream::poll_fn(move |task| filter.poll(task, |inner| items.poll_next_unpin(inner)))
}

struct WakeFilter {
    alarm: Arc<Alarm>,
    /// Rings the alarm.
    waker: Waker,
}

struct Alarm {
    has_rung: AtomicBool,
    /// Set by the first poll, before anybody can ring.
    task: OnceLock<Waker>,
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.has_rung.store(true, Ordering::Release);
        self.task.get().inspect(|task| task.wake_by_ref());
    }
}

impl WakeFilter {
    fn new() -> WakeFilter {
        let alarm = Arc::new(Alarm {
            has_rung: AtomicBool::new(true),
            task: OnceLock::new(),
        });
        let waker = alarm.clone().into();
        WakeFilter { alarm, waker }
    }

    fn poll<T>(
        &self,
        task: &mut task::Context<'_>,
        poll: impl FnOnce(&mut task::Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        if !self.alarm.has_rung.swap(false, Ordering::AcqRel) {
            return Poll::Pending;
        }
        self.alarm.task.get_or_init(|| task.waker().clone());
        let polled = poll(&mut task::Context::from_waker(&self.waker));
        if polled.is_ready() {
            // A stream may have its next item already.
            self.alarm.has_rung.store(true, Ordering::Release);
        }
        polled
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::time::Duration;

    use futures_util::FutureExt;
    use tokio::sync::mpsc;
    use tokio::time::timeout;

    use super::*;

    #[test]
    fn a_stream_is_polled_after_its_own_wake_ups_and_after_each_item() {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        let polls = Cell::new(0);
        let mut items = filter_stream(stream::poll_fn(|task| {
            polls.update(|count| count + 1);
            receiver.poll_recv(task)
        }));
        let mut next = || (items.next().now_or_never().flatten(), polls.get());
        assert_eq!([next(), next()], [(None, 1), (None, 1)]);
        for item in "ab".chars() {
            sender.send(item).unwrap();
        }
        let expected = [(Some('a'), 2), (Some('b'), 3), (None, 4), (None, 4)];
        assert_eq!([next(), next(), next(), next()], expected);
    }

    #[actix_rt::test]
    async fn no_wake_up_from_another_thread_is_lost() {
        let (sender, mut receiver) = mpsc::channel(1);
        let send_all = move || (0..10_000).try_for_each(|item| sender.blocking_send(item));
        let sending = std::thread::spawn(send_all);
        let items = filter_stream(stream::poll_fn(|task| receiver.poll_recv(task)));
        let count = timeout(Duration::from_secs(60), items.count()).await;
        assert_eq!(count, Ok(10_000));
        sending.join().unwrap().unwrap();
    }
}

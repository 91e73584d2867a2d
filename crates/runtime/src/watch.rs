//! Slows down a watch that keeps failing. This module needs a clock, so the feature `watch` keeps it
//! out of the simulator.

use std::time::Duration;

use futures::{Stream, StreamExt as _};
use kube::runtime::WatchStreamExt as _;
use kube::runtime::utils::Backoff;
use kube::runtime::watcher::{self, DefaultBackoff};

use crate::api_status;

/// The longest `Retry-After` that a watch obeys.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(60);

/// Delays each retry of a watch: first for as long as the API server asks, and then with
/// exponential backoff.
pub fn with_backoff<T: Send>(
    events: impl Stream<Item = watcher::Result<T>> + Send,
) -> impl Stream<Item = watcher::Result<T>> + Send {
    let delayed = events.then(|event| async {
        if let Some(delay) = event.as_ref().err().and_then(retry_after) {
            tokio::time::sleep(delay).await;
        }
        event
    });
    delayed.backoff(LastingBackoff::default())
}

fn retry_after(error: &watcher::Error) -> Option<Duration> {
    let seconds = api_status(error)?.details.as_ref()?.retry_after_seconds;
    Some(Duration::from_secs(seconds.into()).min(MAX_RETRY_AFTER))
}

/// kube's default backoff, which here starts over only after two minutes without an error.
///
/// kube also resets it at every event. But its watcher emits `Init` before each LIST, even one that
/// fails, so the delay would never grow.
#[derive(Default)]
struct LastingBackoff(DefaultBackoff);

impl Iterator for LastingBackoff {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        self.0.next()
    }
}

impl Backoff for LastingBackoff {
    fn reset(&mut self) {}
}

#[cfg(test)]
mod tests {
    use futures::stream;
    use kube::core::Status;
    use kube::core::response::StatusDetails;
    use tokio::time::Instant;

    use super::*;

    /// Returns the seconds that a watch takes for a number of failed lists.
    async fn seconds_for(lists: usize, retry_after_seconds: u32) -> u64 {
        let failed_list = move |_| {
            let mut status = Status::failure("too many requests", "TooManyRequests");
            status.details = Some(StatusDetails {
                retry_after_seconds,
                name: String::new(),
                group: String::new(),
                kind: String::new(),
                uid: String::new(),
                causes: Vec::new(),
            });
            let error = kube::Error::Api(status.with_code(429).boxed());
            let init = watcher::Event::<()>::Init;
            [Ok(init), Err(watcher::Error::InitialListFailed(error))]
        };
        let start = Instant::now();
        let events = stream::iter((0..lists).flat_map(failed_list));
        assert_eq!(with_backoff(events).count().await, 2 * lists);
        start.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn delay_grows_although_each_list_begins_with_an_event() {
        assert!(seconds_for(6, 0).await > 40);
    }

    #[tokio::test(start_paused = true)]
    async fn retry_waits_for_as_long_as_the_api_server_asks() {
        assert!((20..25).contains(&seconds_for(1, 20).await));
        assert!((60..65).contains(&seconds_for(1, 9999).await));
    }
}

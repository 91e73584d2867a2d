//! Opens every watch of the manager and the webhooks, and logs its errors.

use std::fmt::Debug;

use futures::{Stream, StreamExt as _};
use kube::Api;
use kube::runtime::watcher::{self, Event, watcher};
use lws_runtime::watch::with_backoff;
use lws_runtime::{WATCH_TIMEOUT_SECONDS, api_status, error_chain};
use serde::de::DeserializeOwned;

/// Lists and watches one kind, retrying with backoff. An error that repeats is logged once.
pub fn watch_events<K>(
    api: Api<K>,
    config: watcher::Config,
) -> impl Stream<Item = watcher::Result<Event<K>>> + Send + use<K>
where
    K: kube::Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let path = api.resource_url().to_owned();
    let mut last = LastError::default();
    let events = with_backoff(watcher(api, config.timeout(WATCH_TIMEOUT_SECONDS)));
    events.inspect(move |event| {
        if last.update(event) {
            tracing::warn!(%path, error = %last.text, "watch failed; retrying");
        }
    })
}

/// The last error of a watch, and how often it has occurred in a row.
#[derive(Default)]
struct LastError {
    text: String,
    count: u64,
}

impl LastError {
    /// Records an item of the watch stream, and returns whether to log it as a warning.
    fn update<K>(&mut self, event: &watcher::Result<Event<K>>) -> bool {
        let Err(error) = event else {
            // A successful event resets the error count. `Init` does not, because the watcher emits
            // it before every LIST, even one that will fail.
            if !matches!(event, Ok(Event::Init)) {
                self.count = 0;
            }
            return false;
        };
        let text = error_chain(error);
        self.count = if text == self.text { self.count + 1 } else { 1 };
        self.text = text;
        // Log 410 and 429 only if they repeat. A healthy API server expires resource versions, and
        // briefly answers 429 for a new CRD.
        match api_status(error) {
            Some(status) if matches!(status.code, 410 | 429) => self.count == 3,
            Some(_) | None => self.count == 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use kube::core::Status;

    use super::*;

    #[test]
    fn each_error_is_logged_once_and_a_routine_one_only_if_it_lasts() {
        let failed = |code: u16| -> watcher::Result<Event<()>> {
            let status = Status::failure(&code.to_string(), "Test").with_code(code);
            let error = kube::Error::Api(status.boxed());
            Err(watcher::Error::InitialListFailed(error))
        };
        let mut last = LastError::default();
        for (event, warns) in [
            (failed(403), true),
            (Ok(Event::Init), false),
            (failed(403), false),
            (failed(500), true),
            (Ok(Event::InitDone), false),
            (failed(500), true),
            (failed(410), false),
            (failed(429), false),
            (failed(429), false),
            (failed(429), true),
            (failed(429), false),
        ] {
            assert_eq!(last.update(&event), warns, "{event:?}");
        }
    }
}

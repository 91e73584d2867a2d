//! Converts a [`kube::runtime::watcher()`] stream into cache updates.
//!
//! A relist is delivered as one batch so that the cache can detect objects deleted while the
//! watch was down. Each kind has its own backoff, so one failing watch does not delay the others.

use std::fmt::Debug;
use std::pin::pin;
use std::sync::Arc;

use futures::{Stream, StreamExt as _};
use kube::Api;
use kube::runtime::WatchStreamExt as _;
use kube::runtime::watcher::{self, Event, watcher};
use lws_core::cache::Change;
use serde::de::DeserializeOwned;
use tokio::sync::Notify;

/// Shorter than the idle timeout of common load balancers.
const WATCH_TIMEOUT_SECONDS: u32 = 240;

/// An update from an informer.
#[derive(Clone, Debug, PartialEq)]
pub enum InformerEvent<T> {
    /// A LIST is starting. Its result includes every earlier write.
    Listing,
    /// Objects were created, updated, deleted or relisted.
    Change(Change<T>),
}

/// Lists and watches one kind, retrying with backoff.
pub fn events<K>(
    api: Api<K>,
    config: watcher::Config,
) -> impl Stream<Item = watcher::Result<Event<K>>> + Send + use<K>
where
    K: kube::Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    watcher(api, config.timeout(WATCH_TIMEOUT_SECONDS)).default_backoff()
}

/// Calls `emit` for every change, and never returns. A notification on `relist` forces a new LIST.
///
/// `share` can replace a listed object with an equal cached one before it is buffered.
pub async fn run<K, T, S>(
    kind: &str,
    open: impl Fn() -> S,
    project: impl Fn(K) -> T,
    share: impl Fn(T) -> Arc<T>,
    mut emit: impl FnMut(InformerEvent<T>),
    relist: &Notify,
) where
    S: Stream<Item = watcher::Result<Event<K>>>,
{
    loop {
        let mut stream = pin!(open());
        let mut listed = Vec::new();
        loop {
            let event = tokio::select! {
                biased;
                () = relist.notified() => break,
                event = stream.next() => event,
            };
            match event {
                Some(Ok(Event::Init)) => {
                    listed.clear();
                    emit(InformerEvent::Listing);
                }
                Some(Ok(Event::InitApply(object))) => listed.push(share(project(object))),
                Some(Ok(Event::InitDone)) => emit(InformerEvent::Change(Change::Relisted(
                    std::mem::take(&mut listed),
                ))),
                Some(Ok(Event::Apply(object))) => {
                    emit(InformerEvent::Change(Change::Applied(project(object))))
                }
                Some(Ok(Event::Delete(object))) => {
                    emit(InformerEvent::Change(Change::Deleted(project(object))))
                }
                Some(Err(error)) => tracing::warn!(kind, %error, "watch failed; retrying"),
                None => break,
            }
        }
        tracing::debug!(kind, "relisting");
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use futures::stream;

    use super::*;

    type Events = Vec<watcher::Result<Event<&'static str>>>;

    /// Runs an informer over one stream per round, with a relist between rounds, and returns its
    /// output.
    async fn run_rounds(rounds: Vec<Events>) -> Vec<InformerEvent<&'static str>> {
        let all: Rc<RefCell<Vec<_>>> = Rc::default();
        let relist = Notify::new();
        let left = RefCell::new(rounds.into_iter());
        let open = || {
            let round = left.borrow_mut().next().unwrap_or_default();
            let is_last = left.borrow().len() == 0;
            let end = stream::once(async move {
                if is_last {
                    std::future::pending::<()>().await
                }
            });
            let relist = &relist;
            stream::iter(round).chain(end.filter_map(move |()| async move {
                relist.notify_one();
                std::future::pending::<()>().await;
                None
            }))
        };
        let keep = all.clone();
        let running = run(
            "Test",
            open,
            std::convert::identity,
            Arc::new,
            move |update| keep.borrow_mut().push(update),
            &relist,
        );
        let limit = tokio::time::sleep(std::time::Duration::from_secs(1));
        tokio::select! {
            () = running => {}
            () = limit => {}
        }
        all.take()
    }

    fn change(change: Change<&'static str>) -> InformerEvent<&'static str> {
        InformerEvent::Change(change)
    }

    #[tokio::test(start_paused = true)]
    async fn emits_a_list_as_one_batch_then_single_changes() {
        let events = vec![
            Ok(Event::Init),
            Ok(Event::InitApply("a")),
            Ok(Event::InitApply("b")),
            Ok(Event::InitDone),
            Ok(Event::Apply("c")),
            Ok(Event::Delete("a")),
        ];
        let expected = [
            InformerEvent::Listing,
            change(Change::relisted(vec!["a", "b"])),
            change(Change::Applied("c")),
            change(Change::Deleted("a")),
        ];
        assert_eq!(run_rounds(vec![events]).await, expected);
    }

    #[tokio::test(start_paused = true)]
    async fn discards_an_incomplete_list() {
        let events = vec![
            Ok(Event::Init),
            Ok(Event::InitApply("a")),
            Err(watcher::Error::NoResourceVersion),
            Ok(Event::Init),
            Ok(Event::InitApply("b")),
            Ok(Event::InitDone),
        ];
        assert_eq!(
            run_rounds(vec![events]).await,
            [
                InformerEvent::Listing,
                InformerEvent::Listing,
                change(Change::relisted(vec!["b"]))
            ]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn relist_opens_a_new_stream() {
        let round = |name| {
            vec![
                Ok(Event::Init),
                Ok(Event::InitApply(name)),
                Ok(Event::InitDone),
            ]
        };
        let update = run_rounds(vec![round("a"), round("b")]).await;
        let listed = |name| change(Change::relisted(vec![name]));
        assert_eq!(
            update,
            [
                InformerEvent::Listing,
                listed("a"),
                InformerEvent::Listing,
                listed("b")
            ]
        );
    }
}

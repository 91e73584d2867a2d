//! Converts a [`kube::runtime::watcher()`] stream into cache updates.
//!
//! A relist is delivered as one batch so that the cache can detect objects deleted while the
//! watch was down. Each kind has its own backoff, so one failing watch does not delay the others.

use std::pin::pin;
use std::sync::Arc;

use futures::{Stream, StreamExt as _};
use kube::runtime::watcher::{self, Event};
use lws_cache::Change;
use tokio::sync::Notify;

/// An update from an informer.
#[derive(Clone, Debug, PartialEq)]
pub enum InformerEvent<T> {
    /// A LIST is about to start, so its result will include every write made before this event.
    Listing,
    /// Objects were created, updated, deleted or relisted.
    Change(Change<T>),
}

/// Calls `emit` for every change, and never returns. A notification on `relist` forces a new LIST.
///
/// `open` starts a watcher, and `convert` builds the cached form of an object. To save memory
/// during a relist, `share` can replace a listed object with an equal cached one.
pub async fn run<K, T, S>(
    kind: &str,
    open: impl Fn() -> S,
    convert: impl Fn(K) -> T,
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
                Some(Ok(Event::InitApply(object))) => listed.push(share(convert(object))),
                Some(Ok(Event::InitDone)) => emit(InformerEvent::Change(Change::Relisted(
                    std::mem::take(&mut listed),
                ))),
                Some(Ok(Event::Apply(object))) => {
                    emit(InformerEvent::Change(Change::Applied(convert(object))))
                }
                Some(Ok(Event::Delete(object))) => {
                    emit(InformerEvent::Change(Change::Deleted(convert(object))))
                }
                // The stream logs its errors and retries.
                Some(Err(_)) => {}
                None => break,
            }
        }
        tracing::debug!(kind, "relisting");
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::convert::identity;

    use futures::{FutureExt as _, stream};
    use kube::runtime::watcher::Event::{Apply, Delete, Init, InitApply, InitDone};

    use super::InformerEvent::Listing;
    use super::*;

    type Events = Vec<watcher::Result<Event<&'static str>>>;

    /// Runs an informer over each stream, with a relist after it, and returns the output.
    fn output_of(streams: Vec<Events>) -> Vec<InformerEvent<&'static str>> {
        let (count, relist, mut output) = (streams.len(), Notify::new(), Vec::new());
        let streams = RefCell::new(streams.into_iter());
        let open = || stream::iter(streams.borrow_mut().next().unwrap()).chain(stream::pending());
        let emit = |update| output.push(update);
        let mut informer = Box::pin(run("Test", open, identity, Arc::new, emit, &relist));
        for _ in 0..count {
            assert!(informer.as_mut().now_or_never().is_none());
            relist.notify_one();
        }
        drop(informer);
        output
    }

    fn listed(names: &[&'static str]) -> InformerEvent<&'static str> {
        InformerEvent::Change(Change::relisted(names.to_vec()))
    }

    #[tokio::test]
    async fn emits_a_list_as_one_batch_then_single_changes() {
        let mut events = vec![Ok(Init), Ok(InitApply("a")), Ok(InitApply("b"))];
        events.extend([Ok(InitDone), Ok(Apply("c")), Ok(Delete("a"))]);
        let expected = [
            Listing,
            listed(&["a", "b"]),
            InformerEvent::Change(Change::Applied("c")),
            InformerEvent::Change(Change::Deleted("a")),
        ];
        assert_eq!(output_of(vec![events]), expected);
    }

    #[tokio::test]
    async fn discards_an_incomplete_list() {
        let error = watcher::Error::NoResourceVersion;
        let mut events = vec![Ok(Init), Ok(InitApply("a")), Err(error)];
        events.extend([Ok(Init), Ok(InitApply("b")), Ok(InitDone)]);
        assert_eq!(output_of(vec![events]), [Listing, Listing, listed(&["b"])]);
    }

    #[tokio::test]
    async fn relist_opens_a_new_stream() {
        let list = |name| vec![Ok(Init), Ok(InitApply(name)), Ok(InitDone)];
        let output = output_of(vec![list("a"), list("b")]);
        assert_eq!(output, [Listing, listed(&["a"]), Listing, listed(&["b"])]);
    }
}

//! Wraps the client of one watch to work around two limitations of kube's `watcher`:
//!
//! - It emits nothing when a watch request succeeds, so a recovered watch without events looks like
//!   a failing one.
//! - It fails a whole list on one byte of invalid UTF-8, which raw JSON fields such as the `data`
//!   of a ControllerRevision can contain.

use std::sync::Arc;

use http::Request;
use http_body_util::BodyExt as _;
use hyper::body::Bytes;
use kube::Client;
use kube::client::Body;

use super::monitor::Monitor;

/// Returns a client that reports accepted watch requests and replaces invalid UTF-8.
pub(super) fn wrap(client: Client, monitor: Arc<Monitor>) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request: Request<Body>| {
        let (client, monitor) = (client.clone(), monitor.clone());
        async move {
            let is_watch = request
                .uri()
                .query()
                .is_some_and(|query| query.contains("watch=true"));
            let response = client.send(request).await?;
            if is_watch && response.status().is_success() {
                monitor.connected();
            }
            let mut pending = Vec::new();
            Ok::<_, kube::Error>(response.map(|body| {
                body.map_frame(move |frame| frame.map_data(|chunk| to_utf8(&mut pending, chunk)))
            }))
        }
    });
    Client::new(service, namespace)
}

/// Replaces invalid UTF-8. `pending` holds the start of a character that the next chunk may finish.
fn to_utf8(pending: &mut Vec<u8>, chunk: Bytes) -> Bytes {
    if pending.is_empty() && str::from_utf8(&chunk).is_ok() {
        return chunk;
    }
    let mut bytes = std::mem::take(pending);
    bytes.extend_from_slice(&chunk);
    let incomplete = bytes
        .utf8_chunks()
        .last()
        .map_or(0, |last| last.invalid().len());
    *pending = bytes.split_off(bytes.len() - incomplete);
    String::from_utf8_lossy(&bytes).into_owned().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn result_does_not_depend_on_chunk_boundaries() {
        let input = ["a€𝄞".as_bytes(), b"\xff\xe2\x82}"].concat();
        for size in 1..=input.len() {
            let mut pending = Vec::new();
            let output = input
                .chunks(size)
                .flat_map(|chunk| to_utf8(&mut pending, chunk.to_vec().into()));
            assert_eq!(
                String::from_utf8(output.collect()).unwrap(),
                String::from_utf8_lossy(&input)
            );
        }
    }
}

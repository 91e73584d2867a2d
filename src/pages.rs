//! Limits the pages of a LIST in bytes.
//!
//! The API server limits a page only by its number of objects, and kube reads a whole page before
//! it decodes any of them. 500 objects can have more than a gigabyte.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use http::{Request, Response, Uri};
use http_body_util::BodyExt as _;
use kube::Client;
use kube::client::Body;

/// A page of several objects that exceeds this size is discarded and requested again with a lower
/// `limit`.
const MAX_PAGE_BYTES: usize = 4 << 20;
/// The factor by which `limit` is reduced after a page was too large.
const SHRINK_FACTOR: u32 = 8;

/// Returns a client that lowers the `limit` of a LIST until the response has at most
/// [`MAX_PAGE_BYTES`] or one object. The caller gets a shorter page, with its continue token.
pub(crate) fn limit_bytes(client: Client) -> Client {
    let namespace = client.default_namespace().to_owned();
    let fitting = Arc::new(AtomicU32::new(u32::MAX));
    let service = tower::service_fn(move |request: Request<Body>| {
        let (client, fitting) = (client.clone(), fitting.clone());
        async move {
            match limit_of(request.uri()) {
                Some(limit) => fetch_page(&client, request, limit, &fitting).await,
                None => client.send(request).await,
            }
        }
    });
    Client::new(service, namespace)
}

/// Fetches one page of at most `limit` objects, and retries with fewer if the page is too large.
/// `fitting` carries the page size that worked to the next call.
async fn fetch_page(
    client: &Client,
    request: Request<Body>,
    limit: u32,
    fitting: &AtomicU32,
) -> kube::Result<Response<Body>> {
    let (head, _) = request.into_parts();
    let mut count = fitting.load(Ordering::Relaxed).min(limit);
    loop {
        let mut attempt = Request::from_parts(head.clone(), Body::from(Vec::new()));
        *attempt.uri_mut() = with_limit(&head.uri, limit, count)?;
        let (response, body) = client.send(attempt).await?.into_parts();
        let max_bytes = if count > 1 {
            MAX_PAGE_BYTES
        } else {
            usize::MAX
        };
        let Some(page) = read(body, max_bytes).await? else {
            count = count.div_ceil(SHRINK_FACTOR);
            continue;
        };
        if page.len() < MAX_PAGE_BYTES / 4 {
            count = count.saturating_mul(2);
        }
        fitting.store(count, Ordering::Relaxed);
        return Ok(Response::from_parts(response, Body::from(page)));
    }
}

/// Returns the body, or `None` as soon as it exceeds `max_bytes`.
async fn read(mut body: Body, max_bytes: usize) -> kube::Result<Option<Vec<u8>>> {
    let mut bytes = Vec::new();
    while let Some(frame) = body.frame().await {
        let chunk = frame?.into_data().unwrap_or_default();
        if bytes.len() + chunk.len() > max_bytes {
            return Ok(None);
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(Some(bytes))
}

fn limit_of(uri: &Uri) -> Option<u32> {
    let mut parameters = uri.query()?.split('&');
    let limit = parameters.find_map(|parameter| parameter.strip_prefix("limit="))?;
    limit.parse().ok()
}

fn with_limit(uri: &Uri, old: u32, new: u32) -> kube::Result<Uri> {
    // A plain text replacement is safe. No other parameter's value can contain `limit=`, because
    // `=` is percent-encoded there.
    let replaced = uri
        .to_string()
        .replace(&format!("limit={old}"), &format!("limit={new}"));
    Uri::try_from(replaced).map_err(|error| kube::Error::HttpError(error.into()))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use parking_lot::Mutex;

    use super::*;

    /// Fetches one page for each object size, and returns the limits that the server was sent.
    async fn limits_sent(object_sizes: &[usize]) -> Vec<u32> {
        let state = Arc::new(Mutex::new((0, Vec::new())));
        let server_state = state.clone();
        let server = tower::service_fn(move |request: Request<Body>| {
            let (size, limits) = &mut *server_state.lock();
            let limit = limit_of(request.uri()).unwrap();
            limits.push(limit);
            let bytes = *size * usize::try_from(limit).unwrap();
            let body = Body::from(vec![b' '; bytes.min(MAX_PAGE_BYTES + 1)]);
            std::future::ready(Ok::<_, Infallible>(Response::new(body)))
        });
        let client = limit_bytes(Client::new(server, "ns"));
        for size in object_sizes {
            state.lock().0 = *size;
            let request = Request::get("/api/v1/pods?&limit=500&continue=a").body(Vec::new());
            client.request_text(request.unwrap()).await.unwrap();
        }
        state.lock().1.clone()
    }

    #[tokio::test]
    async fn pages_shrink_for_large_objects_and_grow_again() {
        assert_eq!(limits_sent(&[10, 10]).await, [500, 500]);
        let sizes = [400_000, 400_000, 10, 10];
        assert_eq!(limits_sent(&sizes).await, [500, 63, 8, 8, 8, 16]);
    }

    #[tokio::test]
    async fn single_object_is_accepted_at_any_size() {
        assert_eq!(limits_sent(&[MAX_PAGE_BYTES + 1]).await, [500, 63, 8, 1]);
    }
}

//! `--request-timeout`: limits the duration of each request.

use std::time::Duration;

use http::{Request, Response, Uri};
use kube::Client;
use kube::client::Body;
use tower::BoxError;

use crate::duration;

/// Parses the value of the flag. As in kubectl, an integer is a number of seconds.
pub fn parse(text: &str) -> Result<Duration, String> {
    match text.parse() {
        Ok(seconds) => Ok(Duration::from_secs(seconds)),
        Err(_) => duration::parse(text),
    }
}

/// Returns a client whose requests fail after `timeout`. Zero means no limit.
pub fn apply(client: Client, timeout: Duration) -> Client {
    if timeout.is_zero() {
        return client;
    }
    let namespace = client.default_namespace().to_owned();
    let service =
        tower::service_fn(move |request: Request<Body>| send(client.clone(), request, timeout));
    Client::new(service, namespace)
}

/// Sends a request and reads its response within `timeout`. For a watch or a followed log, only the
/// response headers must arrive in time, because the stream may run for hours.
async fn send(
    client: Client,
    request: Request<Body>,
    timeout: Duration,
) -> Result<Response<Body>, BoxError> {
    let is_stream = is_stream(request.uri());
    let exchange = async move {
        let response = client.send(request).await?;
        if is_stream {
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let body = Body::from(body.collect_bytes().await?);
        Ok::<_, kube::Error>(Response::from_parts(head, body))
    };
    match tokio::time::timeout(timeout, exchange).await {
        Ok(response) => Ok(response?),
        Err(_) => Err(format!("timed out after {timeout:?} (--request-timeout)").into()),
    }
}

/// Returns whether the request is a watch or follows a log.
fn is_stream(uri: &Uri) -> bool {
    let mut parameters = uri.query().unwrap_or_default().split('&');
    parameters.any(|parameter| matches!(parameter, "watch=true" | "follow=true"))
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;
    use kube::api::{ListParams, LogParams, WatchParams};
    use tokio::time::sleep;

    use super::*;

    /// Returns a client whose server waits `head` seconds before it responds, and `body` more
    /// seconds before it ends the response.
    fn slow_client(head: u64, body: u64) -> Client {
        let server = tower::service_fn(move |_: Request<Body>| async move {
            sleep(Duration::from_secs(head)).await;
            let end = async move {
                sleep(Duration::from_secs(body)).await;
                None
            };
            Ok::<_, BoxError>(Response::new(Body::empty().with_trailers(end)))
        });
        Client::new(server, "default")
    }

    #[test]
    fn integer_is_a_number_of_seconds() {
        for (text, millis) in [("0", 0), ("0s", 0), ("5", 5000), ("500ms", 500)] {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        for text in ["", "-1", "-1s", "1.5", "soon"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn timeout_covers_a_whole_request_but_only_the_start_of_a_stream() {
        let pods = kube::core::Request::new("/api/v1/pods");
        let list = pods.list(&ListParams::default().labels("watch=true"));
        let watch = pods.watch(&WatchParams::default(), "0");
        let (list, watch) = (list.unwrap(), watch.unwrap());
        let [log, follow] = [false, true].map(|follow| {
            let params = LogParams {
                follow,
                ..LogParams::default()
            };
            pods.logs("llm-0", &params).unwrap()
        });
        for (request, timeout, head, body, succeeds) in [
            (&list, 5, 2, 2, true),
            (&list, 5, 9, 0, false),
            (&list, 5, 3, 3, false),
            (&list, 0, 9, 9, true),
            (&log, 5, 0, 9, false),
            (&watch, 5, 0, 9, true),
            (&watch, 5, 9, 0, false),
            (&follow, 5, 0, 9, true),
            (&follow, 5, 9, 0, false),
        ] {
            let client = apply(slow_client(head, body), Duration::from_secs(timeout));
            let result = client.request_text(request.clone()).await;
            let case = format!("{} {timeout} {head} {body}", request.uri());
            assert_eq!(result.is_ok(), succeeds, "{case}: {result:?}");
        }
    }
}

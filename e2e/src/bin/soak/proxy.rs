//! A loopback proxy between the manager and the API server that injects faults.
//!
//! Like a load balancer, it returns 502 if the API server is unreachable and 504 if the response is
//! lost. It forwards each request at most once.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::{future, io};

use anyhow::Result;
use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use futures::stream::{self, StreamExt};
use http::header::{CONNECTION, CONTENT_LENGTH, HOST, RETRY_AFTER, TRANSFER_ENCODING};
use http::{HeaderMap, StatusCode};
use kube::Client;
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::time::sleep;

use crate::faults::{Fault, Faults, WatchFault};
use crate::traffic::{Traffic, is_watch};

/// Creates a client that does not retry.
pub async fn client(kubeconfig: &Path) -> Result<Client> {
    let mut config = lws_e2e::client_config(kubeconfig).await?;
    config.default_retry = false;
    Ok(Client::try_from(config)?)
}

/// A handle to the proxy, which runs until the tokio runtime shuts down.
#[derive(Clone)]
pub struct Proxy {
    client: Client,
    port: u16,
    faults: Arc<Mutex<Faults>>,
    traffic: Arc<Mutex<Traffic>>,
}

impl Proxy {
    /// Listens on a free port and forwards requests with the credentials of `client`.
    pub async fn start(client: Client, faults: Faults) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let proxy = Self {
            client,
            port: listener.local_addr()?.port(),
            faults: Arc::new(Mutex::new(faults)),
            traffic: Arc::default(),
        };
        let handler = |State(proxy): State<Self>, request: Request| async move {
            proxy
                .forward(request)
                .await
                .or(Err(StatusCode::BAD_GATEWAY))
        };
        let router = Router::new().fallback(handler).with_state(proxy.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        Ok(proxy)
    }

    /// Returns a kubeconfig that points to the proxy.
    pub fn kubeconfig(&self) -> Value {
        let (name, server) = ("proxy", format!("http://127.0.0.1:{}", self.port));
        json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": name,
            "clusters": [{"name": name, "cluster": {"server": server}}],
            "users": [{"name": name, "user": {}}],
            "contexts": [{"name": name, "context": {"cluster": name, "user": name}}],
        })
    }

    pub fn faults(&self) -> MutexGuard<'_, Faults> {
        self.faults.lock()
    }

    pub fn traffic(&self) -> MutexGuard<'_, Traffic> {
        self.traffic.lock()
    }

    async fn forward(self, request: Request) -> Result<Response> {
        let (mut head, body) = request.into_parts();
        remove_connection_headers(&mut head.headers);
        let request = Request::<Bytes>::from_parts(head, to_bytes(body, usize::MAX).await?);
        self.traffic().record_request(&request);

        let is_watch = is_watch(&request);
        let fault = if is_watch {
            None
        } else {
            self.faults().for_request()
        };
        match fault {
            Some(Fault::Throttled) => {
                return Ok((StatusCode::TOO_MANY_REQUESTS, [(RETRY_AFTER, "1")]).into_response());
            }
            Some(Fault::Failed) => return Ok(StatusCode::INTERNAL_SERVER_ERROR.into_response()),
            Some(Fault::Delayed(delay)) => sleep(delay).await,
            Some(Fault::ResponseLost) | None => {}
        }
        let response = self.client.send(request.clone().map(Into::into)).await?;
        self.traffic().record_response(&request, response.status());

        let (mut head, body) = response.map(Body::new).into_parts();
        remove_connection_headers(&mut head.headers);
        let body = if is_watch && head.status.is_success() {
            let fault = self.faults().for_watch();
            self.interrupt_watch(body, fault)
        } else {
            to_bytes(body, usize::MAX).await?.into()
        };
        if fault == Some(Fault::ResponseLost) {
            return Ok(StatusCode::GATEWAY_TIMEOUT.into_response());
        }
        Ok(Response::from_parts(head, body))
    }

    /// Streams a watch until the fault is due. The watch continues if faults are disabled by then.
    fn interrupt_watch(self, body: Body, fault: WatchFault) -> Body {
        let due = Box::pin(async move {
            sleep(fault.after).await;
            if !self.faults().inject_watch_fault(fault) {
                future::pending::<()>().await;
            }
        });
        let events = body.into_data_stream().take_until(due);
        Body::from_stream(stream::unfold(events, move |mut events| async move {
            if let Some(event) = events.next().await {
                return Some((event.map_err(io::Error::other), events));
            }
            // There is no result if the API server closed the watch.
            events.take_result()?;
            sleep(fault.stall).await;
            let reset = Err(io::ErrorKind::ConnectionReset.into());
            fault.reset.then_some((reset, events))
        }))
    }
}

fn remove_connection_headers(headers: &mut HeaderMap) {
    for name in [HOST, CONNECTION, CONTENT_LENGTH, TRANSFER_ENCODING] {
        headers.remove(name);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use super::*;

    /// Starts a proxy in front of a server that counts requests and responds with `body`.
    async fn proxy(body: fn() -> Body) -> (Proxy, Arc<AtomicUsize>) {
        let count = Arc::new(AtomicUsize::new(0));
        let counted = count.clone();
        let router = Router::new().fallback(move || {
            counted.fetch_add(1, Ordering::SeqCst);
            async move { body() }
        });
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move { axum::serve(listener, router).await });
        let proxy = Proxy::start(client_for(port), Faults::new(1))
            .await
            .unwrap();
        (proxy, count)
    }

    fn client_for(port: u16) -> Client {
        let mut config = kube::Config::new(format!("http://127.0.0.1:{port}").parse().unwrap());
        config.default_retry = false;
        Client::try_from(config).unwrap()
    }

    async fn get(client: &Client, uri: &str) -> Response<kube::client::Body> {
        let request = http::Request::get(uri).body(kube::client::Body::empty());
        client.send(request.unwrap()).await.unwrap()
    }

    #[tokio::test]
    async fn forwards_requests_unless_they_are_rejected() {
        let (proxy, forwarded) = proxy(|| Body::from("{}")).await;
        proxy.faults().enabled = true;
        let client = client_for(proxy.port);
        let codes = stream::iter(0..1000)
            .map(|_| async { get(&client, "/api/v1/pods").await.status().as_u16() })
            .buffer_unordered(100);
        let mut counts = BTreeMap::new();
        for code in codes.collect::<Vec<_>>().await {
            *counts.entry(code).or_insert(0_usize) += 1;
        }
        assert!(counts.keys().eq(&[200, 429, 500, 504]), "{counts:?}");
        assert_eq!(
            forwarded.load(Ordering::SeqCst),
            counts[&200] + counts[&504]
        );
        assert_eq!(proxy.traffic().requests, 1000);
    }

    #[tokio::test]
    async fn streams_watch_events() {
        let (proxy, _) = proxy(|| {
            let event = stream::once(async { io::Result::Ok(Bytes::from("{}")) });
            Body::from_stream(event.chain(stream::pending()))
        })
        .await;
        let response = get(&client_for(proxy.port), "/api/v1/pods?watch=true").await;
        let mut events = Body::new(response.into_body()).into_data_stream();
        assert_eq!(events.next().await.unwrap().unwrap(), "{}");
    }

    #[tokio::test]
    async fn watch_fault_closes_or_resets_the_stream() {
        let (proxy, _) = proxy(Body::empty).await;
        proxy.faults().enabled = true;
        for reset in [false, true] {
            let fault = WatchFault {
                after: Duration::ZERO,
                stall: Duration::ZERO,
                reset,
            };
            let watch = Body::from_stream(stream::pending::<io::Result<Bytes>>());
            let body = proxy.clone().interrupt_watch(watch, fault);
            assert_eq!(to_bytes(body, usize::MAX).await.is_err(), reset);
        }
    }
}

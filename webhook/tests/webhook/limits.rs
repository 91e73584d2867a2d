//! Tests of oversized requests, and of clients that hold on to connections or buffers.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::client::{MAX_CONNECTIONS, PausedRequest, TestServer};
use crate::reviews::{MUTATE_POD, REQUEST_UID, VALIDATE_LWS, admit, create, leader, review};

/// Returns a leader pod with `count` environment variables. 20,000 exceed the parsed size limit.
fn pod_with_variables(count: usize) -> Value {
    let mut pod = leader();
    let variables = (0..count).map(|index| json!({"name": format!("V{index}"), "value": "x"}));
    pod["spec"]["containers"][0]["env"] = variables.collect();
    pod
}

#[tokio::test]
async fn oversized_requests_get_a_denial_with_their_uid() {
    let server = TestServer::start().await;
    for object in [
        json!({"data": "x".repeat(8 << 20)}),
        pod_with_variables(20_000),
    ] {
        let response = admit(&server, MUTATE_POD, &create(&object)).await;
        assert_eq!(response["uid"], REQUEST_UID);
        assert_eq!(response["status"]["code"], 413);
        assert!(response["status"].to_string().contains("too large"));
    }
    let response = admit(&server, MUTATE_POD, &create(&pod_with_variables(6_000))).await;
    assert_eq!(response["allowed"], true);
}

#[tokio::test]
async fn size_limit_blocks_neither_deletion_nor_the_fail_open_webhook() {
    let server = TestServer::start().await;
    let old = pod_with_variables(20_000);
    let mut terminating = old.clone();
    terminating["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    for (old, allowed) in [(&old, false), (&terminating, true)] {
        let response = admit(&server, VALIDATE_LWS, &review("UPDATE", &terminating, old)).await;
        assert_eq!(response["allowed"], allowed);
    }
    let update = review("UPDATE", &old, &old);
    let response = server
        .client()
        .post("/mutate-apps-v1-statefulset", update.as_bytes())
        .await;
    assert_eq!(response.unwrap().status, 413);
}

#[tokio::test]
async fn connection_limit_closes_idle_connections_and_keeps_reused_ones() {
    let server = TestServer::start().await;
    let client = server.client();
    let mut active = client.http().await;
    let mut idle = Vec::new();
    for _ in 0..2 * MAX_CONNECTIONS {
        idle.push(client.connect().await.unwrap());
        active
            .post(MUTATE_POD, create(&leader()).into())
            .await
            .unwrap();
    }
    server.probe.ready().await.unwrap();
    let read = timeout(Duration::from_secs(30), idle[0].read_u8()).await;
    assert!(read.unwrap().is_err(), "the oldest connection is closed");
}

#[tokio::test]
async fn buffer_limit_rejects_only_requests_of_the_busiest_namespace() {
    let server = TestServer::start().await;
    let (client, body) = (server.client(), create(&leader()));
    let other = PausedRequest::start(&client, MUTATE_POD, body.as_bytes()).await;
    let body = body.replace("\"tenant\"", "\"busy\"");
    let mut backlog = Vec::new();
    // A body of unknown length reserves 7 MiB, so these exceed the server's 32 MiB of buffers.
    for _ in 0..6 {
        backlog.push(PausedRequest::start(&client, MUTATE_POD, body.as_bytes()).await);
    }
    assert_eq!(other.finish().await["allowed"], true);
    let oldest = backlog.remove(0).finish().await;
    assert_eq!(oldest["status"]["code"], 429);
    assert_eq!(oldest["uid"], REQUEST_UID);
}

#[tokio::test]
async fn clients_that_stop_sending_time_out() {
    let server = TestServer::start().await;
    let mut no_handshake = TcpStream::connect(server.address).await.unwrap();
    let no_body = format!("POST {MUTATE_POD} HTTP/1.1\r\ncontent-length: 9\r\n\r\n");
    let mut streams = Vec::new();
    for sent in ["", "POST / HT", &no_body] {
        let mut stream = server.client().connect().await.unwrap();
        stream.write_all(sent.as_bytes()).await.unwrap();
        streams.push(stream);
    }
    server.client().post("/", b"").await.unwrap();
    // The longest timeout that applies is 90 seconds, for request headers.
    tokio::time::pause();
    tokio::time::sleep(Duration::from_secs(91)).await;
    tokio::time::resume();
    let closed = async {
        assert!(no_handshake.read_u8().await.is_err());
        for mut stream in streams {
            while stream.read_u8().await.is_ok() {}
        }
    };
    timeout(Duration::from_secs(20), closed).await.unwrap();
}

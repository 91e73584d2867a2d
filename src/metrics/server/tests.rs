use std::sync::Mutex;

use http::{Request, Response};
use http_body_util::BodyExt as _;
use kube::Client;
use kube::client::Body;
use serde_json::{Value, json};
use tower::ServiceExt as _;

use super::*;

/// A fake API server that counts reviews. Each test token is named after its review result. All
/// tokens belong to one user and differ in the group that they carry.
#[derive(Clone, Default)]
struct Reviews(Arc<Mutex<Vec<String>>>);

impl Reviews {
    fn client(&self) -> Client {
        let reviews = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let reviews = reviews.clone();
            async move { reviews.handle(request).await }
        });
        Client::new(service, "default")
    }

    async fn handle(&self, request: Request<Body>) -> Result<Response<Body>, tower::BoxError> {
        let path = request.uri().path().to_owned();
        let sent: Value = serde_json::from_slice(&request.into_body().collect_bytes().await?)?;
        self.0.lock().unwrap().push(path.clone());
        let spec = &sent["spec"];
        let (code, status) = if path.ends_with("/tokenreviews") {
            let token = spec["token"].as_str().unwrap_or_default();
            let is_known = ["denied", "allowed", "authz-error"].contains(&token);
            let user = json!({"username": "prometheus", "groups": [token]});
            let code = if token == "authn-error" { 500 } else { 201 };
            (code, json!({"authenticated": is_known, "user": user}))
        } else {
            let attributes = &spec["nonResourceAttributes"];
            assert_eq!(attributes, &json!({"path": "/metrics", "verb": "get"}));
            assert_eq!(spec["user"], "prometheus");
            let group = &spec["groups"][0];
            let code = if group == "authz-error" { 500 } else { 201 };
            (code, json!({"allowed": group == "allowed"}))
        };
        let mut body = sent.clone();
        body["status"] = status;
        Ok(Response::builder()
            .status(code)
            .body(Body::from(body.to_string().into_bytes()))?)
    }

    fn count(&self) -> usize {
        self.0.lock().unwrap().len()
    }
}

fn router(reviews: &Reviews) -> Router {
    let state = ServerState {
        metrics: Arc::new(Metrics::new().unwrap()),
        access: Authorizer::new(&reviews.client()),
    };
    Router::new()
        .route(PATH, any(handle))
        .with_state(Arc::new(state))
}

async fn get(router: &Router, token: &str, encoding: &str) -> (u16, HeaderMap, Vec<u8>) {
    let mut request = Request::builder()
        .uri(PATH)
        .header("accept-encoding", encoding);
    if !token.is_empty() {
        request = request.header("authorization", format!("Bearer {token}"));
    }
    let request = request.body(axum::body::Body::empty()).unwrap();
    let response = router.clone().oneshot(request).await.unwrap();
    let (head, body) = response.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    (head.status.as_u16(), head.headers, body.to_vec())
}

#[tokio::test(start_paused = true)]
async fn only_authorized_users_can_scrape() {
    let reviews = Reviews::default();
    let router = router(&reviews);
    for (token, code, text) in [
        ("", 401, "Unauthorized\n"),
        ("unknown", 401, "Unauthorized\n"),
        ("authn-error", 500, "Authentication failed\n"),
        (
            "authz-error",
            500,
            "Authorization for user prometheus failed\n",
        ),
        ("denied", 403, "Authorization denied for user prometheus\n"),
    ] {
        let (found, _, body) = get(&router, token, "").await;
        assert_eq!(
            (found, String::from_utf8_lossy(&body).as_ref()),
            (code, text)
        );
    }
    assert_eq!(get(&router, "allowed", "").await.0, 200);
}

#[tokio::test(start_paused = true)]
async fn cached_permission_does_not_extend_to_the_same_user_in_other_rbac_groups() {
    let router = router(&Reviews::default());
    assert_eq!(get(&router, "allowed", "").await.0, 200);
    assert_eq!(get(&router, "denied", "").await.0, 403);
}

#[tokio::test(start_paused = true)]
async fn reviews_are_cached_until_they_expire() {
    let reviews = Reviews::default();
    let router = router(&reviews);
    for (token, wait_seconds, new_reviews, case) in [
        ("allowed", 0, 2, "both reviews are needed"),
        ("allowed", 59, 0, "both are cached"),
        ("allowed", 2, 1, "tokens expire after 1m"),
        ("allowed", 240, 2, "permissions expire after 5m"),
        ("denied", 0, 2, "both reviews are needed"),
        ("denied", 29, 0, "denials are cached"),
        ("denied", 2, 1, "denials expire after 30s"),
        ("unknown", 0, 1, "only the token is reviewed"),
        ("unknown", 59, 0, "invalid tokens are cached"),
    ] {
        tokio::time::advance(std::time::Duration::from_secs(wait_seconds)).await;
        let before = reviews.count();
        get(&router, token, "").await;
        assert_eq!(reviews.count() - before, new_reviews, "{token}: {case}");
    }
}

#[tokio::test]
async fn compresses_the_response_if_gzip_is_accepted() {
    let router = router(&Reviews::default());
    let (code, headers, plain) = get(&router, "allowed", "").await;
    assert_eq!(code, 200);
    assert_eq!(
        headers["content-type"],
        "text/plain; version=0.0.4; charset=utf-8"
    );
    assert!(!headers.contains_key("content-encoding"));
    let text = String::from_utf8(plain).unwrap();
    assert!(
        text.contains("# TYPE controller_runtime_reconcile_total counter"),
        "{text}"
    );
    let (_, headers, gzipped) = get(&router, "allowed", "deflate, gzip;q=1.0").await;
    assert_eq!(headers["content-encoding"], "gzip");
    let mut decompressed = String::new();
    let mut decoder = flate2::read::GzDecoder::new(gzipped.as_slice());
    std::io::Read::read_to_string(&mut decoder, &mut decompressed).unwrap();
    assert!(decompressed.contains("controller_runtime_reconcile_total"));
    assert!(!accepts_gzip(&HeaderMap::from_iter([(
        header::ACCEPT_ENCODING,
        HeaderValue::from_static("gzip;q=0")
    )])));
}

#[tokio::test]
async fn self_signs_unless_both_certificate_files_exist() {
    let metrics = Arc::new(Metrics::new().unwrap());
    let store = CertStore::new(&metrics.certificates);
    set_self_signed(&store).unwrap();
    assert!(store.leaf().is_some());
    let temp = tempfile::tempdir().unwrap();
    let dir = temp.path();
    let bind = async || {
        let access = Authorizer::new(&Reviews::default().client());
        let tls = Tls::default();
        let bound = MetricsServer::bind_in(dir, "127.0.0.1:0", &tls, metrics.clone(), access).await;
        bound.map(|bound| bound.files.is_some())
    };
    assert!(matches!(bind().await, Ok(false)));
    std::fs::write(dir.join("tls.crt"), "x").unwrap();
    assert!(matches!(bind().await, Ok(false)), "tls.key is missing");
    std::fs::write(dir.join("tls.key"), "x").unwrap();
    assert!(matches!(bind().await, Err(MetricsError::Certificate(_))));
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(vec!["x".to_owned()])
        .unwrap()
        .self_signed(&key)
        .unwrap();
    std::fs::write(dir.join("tls.crt"), certificate.pem()).unwrap();
    std::fs::write(dir.join("tls.key"), key.serialize_pem()).unwrap();
    assert!(matches!(bind().await, Ok(true)));
}

#[tokio::test(start_paused = true)]
async fn token_cache_is_bounded() {
    let reviews = Reviews::default();
    let router = router(&reviews);
    // The cache holds 256 tokens, so it has the first of these but not the last.
    for token in (0..300).chain([0, 299]) {
        get(&router, &token.to_string(), "").await;
    }
    assert_eq!(reviews.count(), 301, "the last token was not cached");
    assert_eq!(get(&router, "allowed", "").await.0, 200);
}

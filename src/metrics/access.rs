//! Authenticates and authorizes scrapes with cached TokenReviews and SubjectAccessReviews.

use std::collections::HashMap;
use std::time::Duration;

use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec, UserInfo};
use k8s_openapi::api::authorization::v1::{
    NonResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec,
};
use kube::api::PostParams;
use kube::{Api, Client};
use lws_runtime::error_chain;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

const TOKEN_TTL: Duration = Duration::from_secs(60);
const ALLOWED_TTL: Duration = Duration::from_secs(5 * 60);
const DENIED_TTL: Duration = Duration::from_secs(30);
/// Maximum entries per cache. The limit is needed because unauthenticated clients choose the keys.
const MAX_CACHE_ENTRIES: usize = 256;
/// Limits concurrent reviews, so that a flood of invalid tokens cannot exhaust the manager's share
/// of the API server.
const MAX_CONCURRENT_REVIEWS: usize = 2;
const REVIEW_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_ATTEMPTS: u32 = 5;
const INITIAL_BACKOFF: Duration = Duration::from_millis(500);

/// The reason for rejecting a scrape.
#[derive(Debug, thiserror::Error)]
pub enum AuthError {
    /// The token is missing or invalid.
    #[error("Unauthorized")]
    Unauthorized,
    /// The TokenReview request failed.
    #[error("Authentication failed")]
    AuthenticationFailed,
    /// The SubjectAccessReview request for this user failed.
    #[error("Authorization for user {0} failed")]
    AuthorizationFailed(String),
    /// This user lacks permission.
    #[error("Authorization denied for user {0}")]
    Denied(String),
}

/// Authorization decisions and their expiry, by the serialized spec of the review. The user name
/// is not enough as a key, because two tokens of one user can carry different groups.
type Decisions = HashMap<String, (bool, Instant)>;

/// An authorizer that delegates to the API server.
pub struct Authorizer {
    reviews: Semaphore,
    tokens: Api<TokenReview>,
    permissions: Api<SubjectAccessReview>,
    /// Users and their cache expiry, by token. `None` marks an invalid token.
    users: Mutex<HashMap<String, (Option<UserInfo>, Instant)>>,
    decisions: Mutex<Decisions>,
}

impl Authorizer {
    /// Creates an authorizer with empty caches.
    pub fn new(client: &Client) -> Self {
        Self {
            reviews: Semaphore::new(MAX_CONCURRENT_REVIEWS),
            tokens: Api::all(client.clone()),
            permissions: Api::all(client.clone()),
            users: Mutex::default(),
            decisions: Mutex::default(),
        }
    }

    /// Authorizes a request with a bearer token.
    ///
    /// # Errors
    /// Fails if the token is invalid, the user lacks permission, or a review fails.
    pub async fn check(
        &self,
        token: Option<&str>,
        method: &str,
        path: &str,
    ) -> Result<(), AuthError> {
        let user = match token {
            None | Some("") => return Err(AuthError::Unauthorized),
            Some(token) => self.user(token).await?,
        };
        let name = user.username.clone().unwrap_or_default();
        let verb = method.to_lowercase();
        if self.is_allowed(user, &verb, path).await? {
            Ok(())
        } else {
            Err(AuthError::Denied(name))
        }
    }

    async fn user(&self, token: &str) -> Result<UserInfo, AuthError> {
        let cached = cache_get(&self.users, &token.to_owned());
        if let Some(user) = cached {
            return user.ok_or(AuthError::Unauthorized);
        }
        let review = TokenReview {
            spec: TokenReviewSpec {
                token: token.to_owned(),
                ..TokenReviewSpec::default()
            },
            ..TokenReview::default()
        };
        let _permit = self.reviews.acquire().await;
        let review = create_review(&self.tokens, &review)
            .await
            .ok_or(AuthError::AuthenticationFailed)?;
        let status = review.status.unwrap_or_default();
        let user = match status.authenticated {
            Some(true) => status.user,
            Some(false) | None => None,
        };
        cache_insert(&self.users, token.to_owned(), user.clone(), TOKEN_TTL);
        user.ok_or(AuthError::Unauthorized)
    }

    async fn is_allowed(&self, user: UserInfo, verb: &str, path: &str) -> Result<bool, AuthError> {
        let name = user.username.clone().unwrap_or_default();
        let review = SubjectAccessReview {
            spec: SubjectAccessReviewSpec {
                user: user.username,
                uid: user.uid,
                groups: user.groups,
                extra: user.extra,
                non_resource_attributes: Some(NonResourceAttributes {
                    path: Some(path.to_owned()),
                    verb: Some(verb.to_owned()),
                }),
                ..SubjectAccessReviewSpec::default()
            },
            ..SubjectAccessReview::default()
        };
        let key = serde_json::to_string(&review.spec)
            .map_err(|_| AuthError::AuthorizationFailed(name.clone()))?;
        if let Some(decision) = cache_get(&self.decisions, &key) {
            return Ok(decision);
        }
        let _permit = self.reviews.acquire().await;
        let review = create_review(&self.permissions, &review)
            .await
            .ok_or(AuthError::AuthorizationFailed(name))?;
        let is_allowed = review.status.is_some_and(|status| status.allowed);
        let ttl = if is_allowed { ALLOWED_TTL } else { DENIED_TTL };
        cache_insert(&self.decisions, key, is_allowed, ttl);
        Ok(is_allowed)
    }
}

fn cache_get<K: std::hash::Hash + Eq, V: Clone>(
    cache: &Mutex<HashMap<K, (V, Instant)>>,
    key: &K,
) -> Option<V> {
    let cache = cache.lock();
    let (value, until) = cache.get(key)?;
    if *until <= Instant::now() {
        return None;
    }
    Some(value.clone())
}

/// Evicts expired entries, then caches a value unless the cache is full.
fn cache_insert<K: std::hash::Hash + Eq, V>(
    cache: &Mutex<HashMap<K, (V, Instant)>>,
    key: K,
    value: V,
    ttl: Duration,
) {
    let now = Instant::now();
    let mut cache = cache.lock();
    cache.retain(|_, (_, until)| *until > now);
    if cache.len() < MAX_CACHE_ENTRIES {
        cache.insert(key, (value, now + ttl));
    }
}

/// Creates a review, retrying with backoff. Returns `None` if every attempt fails.
async fn create_review<K>(api: &Api<K>, review: &K) -> Option<K>
where
    K: Clone + Serialize + DeserializeOwned + std::fmt::Debug,
{
    let mut wait = INITIAL_BACKOFF;
    for attempt in 0..MAX_ATTEMPTS {
        if attempt > 0 {
            sleep(wait.mul_f64(1.0 + 0.2 * fastrand::f64())).await;
            wait = wait.mul_f64(1.5);
        }
        match timeout(REVIEW_TIMEOUT, api.create(&PostParams::default(), review)).await {
            Ok(Ok(review)) => return Some(review),
            Ok(Err(error)) => {
                tracing::warn!(error = %error_chain(&error), "metrics access review failed")
            }
            Err(_) => tracing::warn!("metrics access review timed out"),
        }
    }
    None
}

//! Authenticates and authorizes scrapes with cached TokenReviews and SubjectAccessReviews.

use std::collections::HashMap;
use std::time::Duration;

use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec, UserInfo};
use k8s_openapi::api::authorization::v1::{
    NonResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec,
};
use kube::api::PostParams;
use kube::{Api, Client};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

const TOKEN_KEPT: Duration = Duration::from_secs(60);
const ALLOWED_KEPT: Duration = Duration::from_secs(5 * 60);
const DENIED_KEPT: Duration = Duration::from_secs(30);
/// Maximum entries per cache. Unauthenticated clients choose the keys.
const MAX_CACHE_ENTRIES: usize = 256;
/// Keeps a flood of invalid tokens from exhausting the manager's share of the API server.
const MAX_CONCURRENT_REVIEWS: usize = 2;
const REVIEW_LIMIT: Duration = Duration::from_secs(10);
const TRIES: u32 = 5;
const FIRST_WAIT: Duration = Duration::from_millis(500);

/// The reason for rejecting a scrape.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The token is missing or invalid.
    Unauthorized,
    /// The TokenReview request failed.
    AuthenticationFailed,
    /// The SubjectAccessReview request for this user failed.
    AuthorizationFailed(String),
    /// This user lacks permission.
    Denied(String),
}

impl Refusal {
    /// Returns the HTTP status code and body.
    pub fn answer(&self) -> (u16, String) {
        match self {
            Self::Unauthorized => (401, "Unauthorized".to_owned()),
            Self::AuthenticationFailed => (500, "Authentication failed".to_owned()),
            Self::AuthorizationFailed(user) => {
                (500, format!("Authorization for user {user} failed"))
            }
            Self::Denied(user) => (403, format!("Authorization denied for user {user}")),
        }
    }
}

/// Authorization decisions and their expiry, by user name, verb and path.
type Verdicts = HashMap<(String, String, String), (bool, Instant)>;

/// An authorizer that delegates to the API server.
pub struct Access {
    reviews: Semaphore,
    tokens: Api<TokenReview>,
    permissions: Api<SubjectAccessReview>,
    /// Users and their cache expiry, by token. `None` marks an invalid token.
    users: Mutex<HashMap<String, (Option<UserInfo>, Instant)>>,
    verdicts: Mutex<Verdicts>,
}

impl Access {
    /// Creates an authorizer with empty caches.
    pub fn new(client: &Client) -> Self {
        Self {
            reviews: Semaphore::new(MAX_CONCURRENT_REVIEWS),
            tokens: Api::all(client.clone()),
            permissions: Api::all(client.clone()),
            users: Mutex::default(),
            verdicts: Mutex::default(),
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
    ) -> Result<(), Refusal> {
        let token = token.filter(|token| !token.is_empty());
        let user = self.user(token.ok_or(Refusal::Unauthorized)?).await?;
        let name = user.username.clone().unwrap_or_default();
        let verb = method.to_lowercase();
        if self.is_allowed(user, &verb, path).await? {
            Ok(())
        } else {
            Err(Refusal::Denied(name))
        }
    }

    async fn user(&self, token: &str) -> Result<UserInfo, Refusal> {
        let known = known(&self.users, &token.to_owned());
        if let Some(user) = known {
            return user.ok_or(Refusal::Unauthorized);
        }
        let review = TokenReview {
            spec: TokenReviewSpec {
                token: token.to_owned(),
                ..TokenReviewSpec::default()
            },
            ..TokenReview::default()
        };
        let _permit = self.reviews.acquire().await;
        let review = reviewed(&self.tokens, &review)
            .await
            .ok_or(Refusal::AuthenticationFailed)?;
        let status = review.status.unwrap_or_default();
        let user = status.user.filter(|_| status.authenticated == Some(true));
        keep(&self.users, token.to_owned(), user.clone(), TOKEN_KEPT);
        user.ok_or(Refusal::Unauthorized)
    }

    async fn is_allowed(&self, user: UserInfo, verb: &str, path: &str) -> Result<bool, Refusal> {
        let name = user.username.clone().unwrap_or_default();
        let question = (name.clone(), verb.to_owned(), path.to_owned());
        if let Some(verdict) = known(&self.verdicts, &question) {
            return Ok(verdict);
        }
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
        let _permit = self.reviews.acquire().await;
        let review = reviewed(&self.permissions, &review)
            .await
            .ok_or(Refusal::AuthorizationFailed(name))?;
        let is_allowed = review.status.is_some_and(|status| status.allowed);
        let time = if is_allowed {
            ALLOWED_KEPT
        } else {
            DENIED_KEPT
        };
        keep(&self.verdicts, question, is_allowed, time);
        Ok(is_allowed)
    }
}

fn known<K: std::hash::Hash + Eq, V: Clone>(
    answers: &Mutex<HashMap<K, (V, Instant)>>,
    question: &K,
) -> Option<V> {
    let answers = answers.lock();
    let (answer, until) = answers.get(question)?;
    (*until > Instant::now()).then(|| answer.clone())
}

/// Evicts expired entries, then caches a value unless the cache is full.
fn keep<K: std::hash::Hash + Eq, V>(
    answers: &Mutex<HashMap<K, (V, Instant)>>,
    question: K,
    answer: V,
    time: Duration,
) {
    let now = Instant::now();
    let mut answers = answers.lock();
    answers.retain(|_, (_, until)| *until > now);
    if answers.len() < MAX_CACHE_ENTRIES {
        answers.insert(question, (answer, now + time));
    }
}

/// Creates a review, retrying with backoff. Returns `None` if every attempt fails.
async fn reviewed<K>(api: &Api<K>, review: &K) -> Option<K>
where
    K: Clone + Serialize + DeserializeOwned + std::fmt::Debug,
{
    let mut wait = FIRST_WAIT;
    for attempt in 0..TRIES {
        if attempt > 0 {
            sleep(wait.mul_f64(1.0 + 0.2 * fastrand::f64())).await;
            wait = wait.mul_f64(1.5);
        }
        match timeout(REVIEW_LIMIT, api.create(&PostParams::default(), review)).await {
            Ok(Ok(review)) => return Some(review),
            Ok(Err(error)) => tracing::warn!(%error, "metrics access review failed"),
            Err(_) => tracing::warn!("metrics access review timed out"),
        }
    }
    None
}

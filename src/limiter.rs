//! The client-side rate limit for reconciles. Watches and leader election are exempt.

use std::time::Duration;

use lws_webhook::PerNamespace;
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};
use tokio::time::Instant;

/// Waits longer than this are logged, at most once per this interval.
const LOG_THRESHOLD: Duration = Duration::from_secs(1);

/// A FIFO lock for each namespace.
#[derive(Debug, Default)]
pub struct NamespaceLocks(PerNamespace<AsyncMutex<()>>);

impl NamespaceLocks {
    /// Waits for the lock of `namespace`.
    pub fn lock(&self, namespace: &str) -> impl Future<Output = OwnedMutexGuard<()>> + use<> {
        self.0
            .get_or_insert_with(namespace, AsyncMutex::default)
            .lock_owned()
    }
}

/// A token bucket that is shared equally by the namespaces that wait for it.
#[derive(Debug)]
pub struct Limiter {
    /// The refill rate, or `None` if requests are unlimited.
    per_second: Option<f64>,
    burst: f64,
    bucket: Mutex<Bucket>,
    namespaces: NamespaceLocks,
}

#[derive(Debug)]
struct Bucket {
    /// The available tokens. Negative while requests are waiting.
    tokens: f64,
    refilled_at: Instant,
    last_logged: Option<Instant>,
}

impl Limiter {
    /// Creates a limiter. As in client-go, a `qps` of 0 means 5, a `burst` of 0 means 10, and a
    /// negative `qps` disables the limit.
    pub fn new(qps: f32, burst: i32) -> Self {
        let per_second = if qps > 0.0 {
            Some(f64::from(qps))
        } else if qps == 0.0 {
            Some(5.0)
        } else {
            None
        };
        let burst = if burst == 0 {
            10.0
        } else {
            f64::from(burst).max(1.0)
        };
        let bucket = Bucket {
            tokens: burst,
            refilled_at: Instant::now(),
            last_logged: None,
        };
        Self {
            per_second,
            burst,
            bucket: Mutex::new(bucket),
            namespaces: NamespaceLocks::default(),
        }
    }

    /// Waits until a request may start.
    pub async fn acquire(&self, namespace: &str) {
        // A namespace reserves one token at a time, so waiting namespaces alternate.
        let _guard = self.namespaces.lock(namespace).await;
        let wait = self.reserve(Instant::now());
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
    }

    /// Takes one token and returns how long the request must wait for it.
    ///
    /// The token is taken even if the bucket is empty, so each waiting request has its own start
    /// time. At 10 requests per second, three requests to an empty bucket wait 0.1, 0.2 and 0.3 s.
    fn reserve(&self, now: Instant) -> Duration {
        let Some(per_second) = self.per_second else {
            return Duration::ZERO;
        };
        let mut bucket = self.bucket.lock();
        let gained = now.duration_since(bucket.refilled_at).as_secs_f64() * per_second;
        bucket.tokens = (bucket.tokens + gained).min(self.burst) - 1.0;
        bucket.refilled_at = now;
        let wait = Duration::try_from_secs_f64((-bucket.tokens).max(0.0) / per_second)
            .unwrap_or(Duration::MAX);
        let logged_recently = bucket
            .last_logged
            .is_some_and(|last_logged| now.duration_since(last_logged) < LOG_THRESHOLD);
        if wait > LOG_THRESHOLD && !logged_recently {
            bucket.last_logged = Some(now);
            tracing::warn!(
                wait_seconds = wait.as_secs_f64(),
                "waiting because of the client-side rate limit"
            );
        }
        wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait(limiter: &Limiter, now: Instant) -> u128 {
        limiter.reserve(now).as_millis()
    }

    #[test]
    fn allows_a_burst_and_then_the_rate() {
        let limiter = Limiter::new(10.0, 3);
        let start = Instant::now();
        assert_eq!([0; 5].map(|_| wait(&limiter, start)), [0, 0, 0, 100, 200]);
        assert_eq!(wait(&limiter, start + Duration::from_millis(300)), 0);
        let later = start + Duration::from_secs(60);
        assert_eq!(
            [0; 4].map(|_| wait(&limiter, later)),
            [0, 0, 0, 100],
            "tokens are capped at the burst"
        );
    }

    #[test]
    fn zero_is_the_default_and_negative_is_unlimited() {
        let start = Instant::now();
        let zero = Limiter::new(0.0, 0);
        assert_eq!((0..11).map(|_| wait(&zero, start)).max(), Some(200));
        let unlimited = Limiter::new(-1.0, 1);
        assert_eq!((0..1000).map(|_| wait(&unlimited, start)).max(), Some(0));
    }

    #[tokio::test(start_paused = true)]
    async fn backlog_delays_another_namespace_by_one_token() {
        let limiter = Limiter::new(1.0, 1);
        let start = Instant::now();
        let backlog = futures::future::join_all((0..20).map(|_| limiter.acquire("busy")));
        let other = async {
            limiter.acquire("other").await;
            start.elapsed()
        };
        assert_eq!(tokio::join!(backlog, other).1.as_secs(), 2);
        assert_eq!(start.elapsed().as_secs(), 20);
    }
}

//! Authenticates the API server by a random token in the URL path of the eviction webhook.
//!
//! This webhook evicts pods with the manager's permissions, but by default the API server presents
//! no credentials to webhooks. The manifests omit the path and the manager fills it in, like
//! `caBundle`, so tools such as Argo CD see no drift. All replicas read the token from the webhook
//! configuration.

use std::pin::pin;
use std::time::Duration;

use futures::StreamExt as _;
use kube::api::{DynamicObject, PostParams};
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Client};
use lws_runtime::error_chain;
use parking_lot::Mutex;
use serde_json::Value;
use tracing::warn;

use crate::certs::configuration::{CONFIGURATIONS, resource};
use crate::handlers::random;
use crate::watch::watch_events;

/// The path without the token. Unlike the whole path, it may appear in logs and metrics.
pub(super) const PATH: &str = "/validate-eviction";
const WEBHOOK: &str = "veviction.kb.io";
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The token that the API server is configured with, once it is known.
#[derive(Default)]
pub(super) struct Token(Mutex<Option<u128>>);

impl Token {
    /// Returns whether `presented` is the token. It compares integers, so timing reveals no
    /// matching prefix.
    pub fn accepts(&self, presented: &str) -> bool {
        parse(presented).is_some_and(|presented| *self.0.lock() == Some(presented))
    }

    /// Sets the token without a webhook configuration.
    #[cfg(test)]
    pub fn set(&self, token: &str) {
        *self.0.lock() = parse(token);
    }

    /// Watches the webhook configuration indefinitely, and adds a token whenever it has none.
    pub async fn maintain(&self, client: Client) {
        let [(kind, name), _] = CONFIGURATIONS;
        let api = Api::<DynamicObject>::all_with(client, &resource(kind));
        let config = watcher::Config::default().fields(&format!("metadata.name={name}"));
        loop {
            let events = watch_events(api.clone(), config.clone());
            let mut versions = pin!(events.applied_objects());
            while let Some(version) = versions.next().await {
                let Some(update) = version.ok().and_then(|it| self.observe(it)) else {
                    continue;
                };
                match api.replace(name, &PostParams::default(), &update).await {
                    Ok(_) => {}
                    // Another client updated the webhook configuration first. The watch will
                    // deliver the new version.
                    Err(kube::Error::Api(status)) if status.code == 409 => {}
                    Err(error) => {
                        let error = error_chain(&error);
                        warn!(
                            error,
                            name, "failed to set the path of the eviction webhook"
                        );
                        break;
                    }
                }
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Stores the token of `configuration`. If it has none, returns the update that adds one.
    fn observe(&self, mut configuration: DynamicObject) -> Option<DynamicObject> {
        let webhooks = configuration.data.get_mut("webhooks")?.as_array_mut()?;
        let webhook = webhooks
            .iter_mut()
            .find(|webhook| webhook.get("name").is_some_and(|name| name == WEBHOOK))?;
        let config = webhook.get_mut("clientConfig")?;
        let address = if config.get("url").is_some() {
            config.get_mut("url")?
        } else {
            let service = config.get_mut("service")?.as_object_mut()?;
            service.entry("path").or_insert(Value::Null)
        };
        let current = address.as_str().unwrap_or_default();
        let (base, token) = current.split_once(PATH).unwrap_or((current, ""));
        let token = token.strip_prefix('/').and_then(parse);
        *self.0.lock() = token;
        if token.is_some() {
            return None;
        }
        let base = base.trim_end_matches('/');
        *address = format!("{base}{PATH}/{:032x}", random().ok()?).into();
        Some(configuration)
    }
}

/// Parses a token of exactly 32 hex digits.
fn parse(token: &str) -> Option<u128> {
    if token.len() != 32 {
        return None;
    }
    u128::from_str_radix(token, 16).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn token_is_added_once_and_accepted_only_after_it_is_stored() {
        for (config, pointer, base) in [
            (json!({"service": {"name": "s"}}), "/service/path", ""),
            (
                json!({"service": {"path": "/validate-eviction/0"}}),
                "/service/path",
                "",
            ),
            (
                json!({"url": "https://localhost:1/"}),
                "/url",
                "https://localhost:1",
            ),
        ] {
            let object =
                json!({"metadata": {}, "webhooks": [{"name": WEBHOOK, "clientConfig": config}]});
            let token = Token::default();
            let update = token
                .observe(serde_json::from_value(object).unwrap())
                .unwrap();
            let address = update.data["webhooks"][0]["clientConfig"]
                .pointer(pointer)
                .unwrap();
            let secret = address
                .as_str()
                .unwrap()
                .strip_prefix(&format!("{base}{PATH}/"))
                .unwrap();
            assert!(!token.accepts(secret) && !token.accepts(""));
            assert!(token.observe(update.clone()).is_none());
            assert!(token.accepts(secret) && !token.accepts(&"0".repeat(32)));
        }
    }
}

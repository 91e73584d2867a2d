//! A mutating webhook of another program, which the API server calls beside ours.

use serde_json::{Value, json};

use super::Kind;
use crate::random::Rng;

/// Another mutating webhook, such as that of a policy engine.
#[derive(Clone, Copy, Debug)]
pub struct ForeignWebhook {
    /// Its change to each request.
    pub rewrite: Rewrite,
    /// Whether its name sorts after that of our webhook configuration.
    pub runs_after_ours: bool,
    /// Whether it has `reinvocationPolicy: IfNeeded`.
    pub is_reinvoked: bool,
    /// The kinds that it receives. It sees only updates of a LeaderWorkerSet.
    pub targets: &'static [Kind],
}

/// The change that a [`ForeignWebhook`] makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rewrite {
    /// Appends this digest to an image that has none.
    PinImage(u8),
    /// Adds a container, a label and a toleration.
    InjectSidecar,
    /// Removes the label [`Self::REMOVED_LABEL`].
    RemoveLabel,
    /// Sets an annotation to a new value in every request, and so is not idempotent.
    Stamp,
    /// Undoes changes to `spec.replicas`.
    KeepReplicas,
}

impl Rewrite {
    /// The pod label that [`Self::RemoveLabel`] removes.
    pub const REMOVED_LABEL: &'static str = "forbidden";
}

impl ForeignWebhook {
    /// Generates a webhook that changes the pod templates of workloads.
    pub fn random(rng: &mut Rng) -> Self {
        let rewrite = rng.choose(&[
            Rewrite::PinImage(1),
            Rewrite::InjectSidecar,
            Rewrite::RemoveLabel,
            Rewrite::Stamp,
        ]);
        Self {
            rewrite,
            runs_after_ours: rng.random_bool(0.5),
            // Kubernetes requires a webhook that is reinvoked to be idempotent.
            is_reinvoked: rewrite != Rewrite::Stamp && rng.random_bool(0.5),
            targets: &[Kind::StatefulSet, Kind::Deployment],
        }
    }

    /// Returns whether it runs again after the reinvocation of our webhook.
    pub fn has_last_word(self) -> bool {
        self.runs_after_ours && self.is_reinvoked
    }

    /// Changes `new`, which replaces `old` or is created. `version` is that of the store.
    pub fn mutate(self, kind: Kind, new: &mut Value, old: Option<&Value>, version: u64) {
        if !self.targets.contains(&kind) {
            return;
        }
        let template = match (kind, old) {
            (Kind::LeaderWorkerSet, None) => return,
            (Kind::LeaderWorkerSet, _) => {
                &mut new["spec"]["leaderWorkerTemplate"]["workerTemplate"]
            }
            _ => &mut new["spec"]["template"],
        };
        match self.rewrite {
            Rewrite::PinImage(digest) => {
                let image = &mut template["spec"]["containers"][0]["image"];
                if let Some(tag) = image.as_str().filter(|tag| !tag.contains('@')) {
                    *image = json!(format!("{tag}@{digest}"));
                }
            }
            Rewrite::InjectSidecar => {
                template["metadata"]["labels"]["injected"] = json!("true");
                template["spec"]["tolerations"] = json!([{"key": "gpu", "operator": "Exists"}]);
                if let Some(containers) = template["spec"]["containers"].as_array_mut()
                    && containers.iter().all(|found| found["name"] != "sidecar")
                {
                    containers.push(json!({"name": "sidecar", "image": "proxy"}));
                }
            }
            Rewrite::RemoveLabel => {
                if let Some(labels) = template["metadata"]["labels"].as_object_mut() {
                    labels.remove(Rewrite::REMOVED_LABEL);
                }
            }
            Rewrite::Stamp => {
                template["metadata"]["annotations"]["admitted"] = json!(version.to_string());
            }
            Rewrite::KeepReplicas => {
                if let Some(old) = old {
                    new["spec"]["replicas"] = old["spec"]["replicas"].clone();
                }
            }
        }
    }
}

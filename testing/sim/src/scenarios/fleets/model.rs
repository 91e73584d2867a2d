//! The models of a fleet, and their manifests.

use crate::scenarios::experiment::Experiment;
use crate::scenarios::prelude::*;

/// The name of every set. Only the namespace tells two sets apart, so code that ignores it fails.
pub const NAME: &str = "llm";
/// The roles of a DisaggregatedSet.
pub const ROLES: [&str; 2] = ["prefill", "decode"];
/// The time that a pod takes to exit, as with a `preStop` sleep.
pub const TERMINATION_SECONDS: u64 = 60;

/// A set in its own namespace.
#[derive(Clone, Debug)]
pub struct Model {
    pub namespace: &'static str,
    /// The groups of each role. One role makes a LeaderWorkerSet, and two a DisaggregatedSet.
    pub replicas: Vec<i64>,
    /// The pods per group.
    pub size: i64,
    pub is_hash: bool,
    pub has_policies: bool,
    /// Replaces the set with a StatefulSet of as many pods, which lws does not manage.
    pub is_plain_pods: bool,
    pub image: &'static str,
    /// A merge patch for the spec of each pod.
    pub pod_fields: Value,
}

/// Returns four models of different shapes, which have 14 pods together.
pub fn four_models() -> Vec<Model> {
    vec![
        Model::new("a", &[2], 2),
        Model::new("b", &[1], 2),
        Model::new("c", &[1], 4),
        Model::new("d", &[1, 1], 2),
    ]
}

/// Returns 2 to 6 models whose groups have 1 to 4 pods. They have at most 18 pods together, because
/// larger fleets are slow to simulate.
pub fn random_models(rng: &mut Rng) -> Vec<Model> {
    let namespaces = &["a", "b", "c", "d", "e", "f"][..rng.i64(2..=6) as usize];
    let shapes: [&[i64]; 5] = [&[1], &[1], &[1], &[2], &[1, 1]];
    loop {
        let model = |namespace| Model::new(namespace, rng.choose(&shapes), rng.i64(1..=4));
        let models = Vec::from_iter(namespaces.iter().copied().map(model));
        if models.iter().map(Model::pods).sum::<usize>() <= 18 {
            return models;
        }
    }
}

impl Model {
    /// Creates a model with Ordinal identity and the recommended policies.
    pub fn new(namespace: &'static str, replicas: &[i64], size: i64) -> Self {
        Self {
            namespace,
            replicas: replicas.to_vec(),
            size,
            is_hash: false,
            has_policies: true,
            is_plain_pods: false,
            image: "v1",
            pod_fields: json!({}),
        }
    }

    pub fn groups(&self) -> i64 {
        self.replicas.iter().sum()
    }

    pub fn pods(&self) -> usize {
        (self.groups() * self.size) as usize
    }

    pub fn is_disaggregated(&self) -> bool {
        self.replicas.len() > 1
    }

    /// Returns the name and the groups of each role. A LeaderWorkerSet's role has an empty name.
    pub fn roles(&self) -> impl Iterator<Item = (&'static str, i64)> {
        let names: &[&str] = if self.is_disaggregated() {
            &ROLES
        } else {
            &[""]
        };
        names.iter().copied().zip(self.replicas.iter().copied())
    }

    pub fn key(&self) -> Key {
        let kind = if self.is_plain_pods {
            Kind::StatefulSet
        } else if self.is_disaggregated() {
            Kind::DisaggregatedSet
        } else {
            Kind::LeaderWorkerSet
        };
        Key::new(kind, self.namespace, NAME)
    }

    pub fn create(&self) -> UserAction {
        let mut manifest = match self.key().kind {
            Kind::StatefulSet => json!({"apiVersion": "apps/v1", "kind": "StatefulSet"}),
            Kind::DisaggregatedSet => DsSpec::new([]).manifest(),
            _ => LwsSpec::default().manifest(),
        };
        manifest["metadata"] = json!({"namespace": self.namespace, "name": NAME});
        manifest["spec"] = self.spec();
        Create(self.key(), manifest)
    }

    /// Starts a rollout to the image `v2`.
    pub fn roll_out(&self) -> UserAction {
        let updated = Self {
            image: "v2",
            ..self.clone()
        };
        AdmittedPatch(self.key(), json!({"spec": updated.spec()}))
    }

    /// Does what `kubectl lws rollout pause` does.
    pub fn pause(&self) -> UserAction {
        let name = if self.is_disaggregated() {
            lws_api::names::ds_annotation::PAUSED
        } else {
            annotations::PAUSED
        };
        AdmittedPatch(
            self.key(),
            json!({"metadata": {"annotations": {name: "true"}}}),
        )
    }

    fn spec(&self) -> Value {
        if self.is_plain_pods {
            return self.stateful_set_spec();
        }
        if !self.is_disaggregated() {
            return self.role_spec(self.replicas[0]);
        }
        let role = |(name, replicas)| json!({"name": name, "spec": self.role_spec(replicas)});
        json!({"roles": Vec::from_iter(self.roles().map(role))})
    }

    fn role_spec(&self, replicas: i64) -> Value {
        let recommended = Experiment::readme();
        let (surge, unavailable) = recommended.limits;
        let spec = LwsSpec::new(replicas, self.size)
            .limits(surge, unavailable)
            .template(json!({"workerTemplate": {"spec": self.pod_spec()}}))
            .with(json!({"groupIdentity": if self.is_hash { "Hash" } else { "Ordinal" }}));
        if self.has_policies {
            spec.with(recommended.policies).0
        } else {
            spec.0
        }
    }

    fn stateful_set_spec(&self) -> Value {
        let labels = json!({"app": NAME});
        json!({
            "replicas": self.pods(),
            "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": self.pod_spec()},
        })
    }

    fn pod_spec(&self) -> Value {
        let resources = json!({"limits": {"example.com/gpu": "1"}});
        let mut spec = json!({
            "nodeSelector": {"pool": "gpu"},
            "terminationGracePeriodSeconds": TERMINATION_SECONDS + 30,
            "containers": [{"name": "main", "image": self.image, "resources": resources}],
        });
        json_patch::merge(&mut spec, &self.pod_fields);
        spec
    }
}

//! Planning with arbitrary stored objects never panics and never deletes another owner's pod.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`.

use lws_api::names::{EXHAUSTED_FINALIZER, REPLACEMENT_GATE, annotation, label};
use lws_fixtures::owner;
use lws_model::Kind;
use lws_plan::Intent;
use lws_resources::templates::without_nulls;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::fixture::{Fixture, restarted, time};
use crate::{observe, plan};

/// Generates both meaningful and arbitrary label and annotation values.
fn text() -> impl Strategy<Value = String> {
    prop_oneof![
        prop::sample::select(vec![
            "x",
            "x-0",
            "0",
            "1",
            "2",
            "r",
            "true",
            "Parallel",
            "",
            "-1",
            "null",
            "99999999999",
            "{\"r/0\":7}",
            "rack"
        ])
        .prop_map(str::to_owned),
        any::<String>(),
    ]
}

fn name() -> impl Strategy<Value = String> {
    prop::sample::select(vec![
        "x",
        "x-0",
        "x-0-1",
        "x-0-2",
        "x-0-0",
        "x-1",
        "x-0-99999999999",
        "-0",
        "y",
    ])
    .prop_map(str::to_owned)
}

fn uid() -> impl Strategy<Value = String> {
    prop::sample::select(vec!["a", "b", "c", "leaders", "set"]).prop_map(str::to_owned)
}

/// Generates a map with a random subset of `keys`.
fn pairs(keys: &'static [&'static str]) -> impl Strategy<Value = Value> {
    prop::collection::vec(prop::option::of(text()), keys.len()).prop_map(|values| {
        keys.iter()
            .zip(values)
            .map(|(key, value)| ((*key).to_owned(), json!(value)))
            .collect()
    })
}

fn metadata() -> impl Strategy<Value = Value> {
    let labels = pairs(&[
        label::WORKER_INDEX,
        label::GROUP_INDEX,
        label::GROUP_KEY,
        label::REVISION,
        label::ROLE,
    ]);
    let annotations = pairs(&[
        annotation::SIZE,
        annotation::LEADER_NAME,
        annotation::RESTART_BUDGET_EXHAUSTED,
        annotation::RECOVER,
        annotation::GROUP_RECREATE_PENDING,
        annotation::POD_TERMINATION_POLICY,
    ]);
    let controller = (
        prop::sample::select(vec!["Pod", "StatefulSet", "LeaderWorkerSet", "Job"]),
        name(),
        uid(),
    );
    let finalizers = prop::collection::vec(
        prop_oneof![Just(EXHAUSTED_FINALIZER.to_owned()), any::<String>()],
        0..3,
    );
    ((name(), uid(), text()), labels, annotations, prop::option::of(controller), finalizers, any::<bool>()).prop_map(
        |((name, uid, lws_name), labels, annotations, controller, finalizers, terminating)| {
            let mut metadata = json!({"name": name, "uid": uid, "labels": labels, "annotations": annotations, "finalizers": finalizers});
            metadata["labels"][label::NAME] = json!(lws_name);
            metadata["ownerReferences"] = controller.map_or(Value::Null, |(kind, name, uid)| owner(kind, &name, &uid));
            metadata["deletionTimestamp"] = if terminating { json!(time(0).to_string()) } else { Value::Null };
            without_nulls(&metadata)
        },
    )
}

fn pod() -> impl Strategy<Value = Value> {
    let phase = prop::sample::select(vec!["Running", "Pending", "Failed", "Odd"]);
    (metadata(), name(), name(), phase, any::<i32>(), any::<bool>()).prop_map(|(metadata, hostname, subdomain, phase, restarts, gated)| {
        let gates = if gated { json!([{"name": REPLACEMENT_GATE}]) } else { json!([]) };
        json!({"metadata": metadata, "spec": {"containers": [], "hostname": hostname, "subdomain": subdomain, "schedulingGates": gates},
            "status": {"phase": phase, "containerStatuses": [restarted("c", restarts)]}})
    })
}

fn stateful_set() -> impl Strategy<Value = Value> {
    (metadata(), any::<i32>(), any::<i32>()).prop_map(|(metadata, replicas, partition)| {
        json!({"metadata": metadata, "spec": {"replicas": replicas, "selector": {}, "template": {},
            "updateStrategy": {"rollingUpdate": {"partition": partition}}}})
    })
}

/// Generates the spec and annotations of a LeaderWorkerSet.
fn lws() -> impl Strategy<Value = (Value, Value)> {
    let number = || prop::option::of(any::<i32>());
    let policy = prop::sample::select(vec![
        "RecreateGroupOnPodRestart",
        "RecreateGroupAfterStart",
        "None",
    ]);
    let subdomain = prop::sample::select(vec!["Shared", "UniquePerReplica"]);
    let annotations = pairs(&[
        annotation::GROUP_RESTART_COUNTS,
        annotation::EXCLUSIVE_TOPOLOGY,
        annotation::RECREATE_AFTER_START,
    ]);
    (number(), number(), number(), number(), policy, subdomain, annotations).prop_map(|(size, limit, base, cap, policy, subdomain, annotations)| {
        let spec = json!({"networkConfig": {"subdomainPolicy": subdomain}, "leaderWorkerTemplate": {"size": size, "maxGroupRestarts": limit,
            "restartPolicy": policy, "restartBackoff": {"baseSeconds": base, "capSeconds": cap}}});
        (without_nulls(&spec), without_nulls(&annotations))
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    #[test]
    fn only_owned_leaders_are_deleted(
        (spec, annotations) in lws(),
        pods in prop::collection::vec((pod(), any::<bool>()), 1..8),
        stateful_sets in prop::collection::vec(stateful_set(), 0..4),
        second in -10_i64..1000,
    ) {
        let mut fixture = Fixture::new(spec);
        fixture.edit(Kind::LeaderWorkerSet, "x", json!({"metadata": {"annotations": annotations}}));
        fixture.now_seconds = second;
        for sts in stateful_sets {
            fixture.put(Kind::StatefulSet, sts);
        }
        for (pod, is_deleted) in pods {
            let name = pod["metadata"]["name"].as_str().unwrap().to_owned();
            fixture.put(Kind::Pod, pod);
            if is_deleted {
                fixture.remove(Kind::Pod, &name);
            }
        }
        for group in fixture.cache.all_keys().groups {
            let Some(snapshot) = observe(&group, &fixture.cache) else { continue };
            for step in plan(&snapshot, time(second)).plan.steps {
                prop_assert_eq!(&*step.intent.target().key.namespace, "ns");
                if let Intent::Delete { target, .. } = &step.intent && target.kind == Kind::Pod {
                    let owner = &fixture.pod(&target.key.name)["metadata"]["ownerReferences"][0]["uid"];
                    let leader_sts = fixture.object(Kind::StatefulSet, "x").map(|sts| &sts["metadata"]["uid"]);
                    prop_assert_eq!(Some(owner), leader_sts, "deleted a foreign pod");
                }
            }
        }
    }
}

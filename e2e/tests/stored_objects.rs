//! Objects stored by upstream v1.0.0, and by versions with fields and values that we do not know.

use anyhow::{Context, Result};
use lws_api::names::ds_label;
use lws_e2e::{Bench, Kind, Manifest, Roles, Verb, on_own_cluster, until};
use serde_json::{Value, json};

const V1: &str = include_str!("../golden/v1-objects.yaml");
const UNSUPPORTED: &str = "UnsupportedFields";

/// Asserts that `actual` has every field of `expected`.
fn assert_contains(actual: &Value, expected: &Value, path: &str) {
    match expected {
        Value::Object(fields) => {
            for (name, field) in fields {
                assert_contains(&actual[name], field, &format!("{path}.{name}"));
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                assert_contains(&actual[index], item, &format!("{path}[{index}]"));
            }
        }
        Value::Null => {}
        _ => assert_eq!(actual, expected, "{path}"),
    }
}

fn assert_kept(bench: &Bench, objects: &[Value], status: &str) {
    let world = bench.world();
    for object in objects {
        let kind = match object["kind"].as_str() {
            Some("LeaderWorkerSet") => Kind::Set,
            Some("DisaggregatedSet") => Kind::DisaggregatedSet,
            _ => Kind::Scaler,
        };
        let name = object["metadata"]["name"].as_str().expect("a name");
        let stored = world.get(kind, name);
        assert_eq!(stored["spec"], object["spec"], "{name}");
        assert!(!stored.is(UNSUPPORTED), "{name}");
        for part in ["/metadata/labels", "/metadata/annotations", status] {
            let expected = object.pointer(part).unwrap_or(&Value::Null);
            assert_contains(stored.at(part), expected, &format!("{name}{part}"));
        }
    }
}

pub async fn set_field(bench: &Bench, object: &str, path: &str, value: Value) -> Result<()> {
    let patch = json!([{"op": "add", "path": path, "value": value}]).to_string();
    bench
        .kubectl(&["patch", object, "--type=json", "-p", &patch])
        .await?;
    Ok(())
}

/// Waits until the Service `decode` has exactly the three pods of the current decode child.
async fn until_decode_has_endpoints(bench: &Bench) -> Result<()> {
    let child = bench.world().children_of_role("nginx-disagg", "decode")[0]
        .name()
        .to_owned();
    let selector = "-lkubernetes.io/service-name=decode";
    let names = "-ojsonpath={.items[*].endpoints[*].targetRef.name}";
    until("the Service selects the decode pods", async || {
        let found = bench
            .kubectl(&["get", "endpointslices", selector, names])
            .await?;
        Ok(found
            .split_whitespace()
            .map(|pod| pod.starts_with(&child))
            .eq([true; 3]))
    })
    .await
}

#[tokio::test]
async fn v1_objects_are_taken_over_and_managed() -> Result<()> {
    on_own_cluster("v1-objects", async |bench| {
        let objects: Vec<Value> = serde_saphyr::from_multiple(V1)?;
        let lines: Vec<String> = objects.iter().map(Value::to_string).collect();
        bench.plant().terminate_manager()?;
        bench.plant().installation().remove_webhooks()?;
        bench.restore(&lines.join("\n")).await?;
        bench.settled().await?;
        assert_kept(bench, &objects, "/status");

        let mark = bench.mark();
        bench.plant().installation().add_webhooks()?;
        bench.plant().start_manager()?;
        bench
            .until("all sets are available", |world| {
                world
                    .all(Kind::Set)
                    .all(|set| world.is_available(set.name()))
                    && world.are_roles_available("nginx-disagg")
                    && world.are_roles_available("pools")
            })
            .await?;
        assert_kept(bench, &objects, "/status/roleStatuses");
        for change in &bench.world().history()[mark..] {
            if matches!(change.kind, Kind::Set | Kind::Scaler) {
                assert_eq!(change.verb, Verb::Modified, "{}", change.object.name());
            }
        }

        let failed = bench.world().uids("plain", 0);
        bench.delete(Kind::Pod, "plain-0-1").await?;
        bench.scale("plain", 3).await?;
        bench
            .patch(
                Kind::Scaler,
                "pools-model-bulk",
                json!({"spec": {"replicas": 2}}),
            )
            .await?;
        set_field(
            bench,
            "dset/nginx-disagg",
            "/spec/roles/1/spec/replicas",
            json!(3),
        )
        .await?;
        bench
            .until("the sets are scaled and the group is recreated", |world| {
                world.is_replaced("plain", 0, &failed)
                    && world.set("plain").number("/status/readyReplicas") == 3
                    && world.role_status("pools", "model") == [4; 4]
                    && world.role_status("nginx-disagg", "decode") == [3; 4]
            })
            .await?;
        let variables = bench
            .world()
            .pod("nginx-disagg-0-69150551-decode-2")
            .variables("nginx");
        assert_eq!(
            variables[3..],
            [
                "DISAGGREGATEDSET_NAME=nginx-disagg",
                "DISAGGREGATEDSET_ROLE=decode",
                "DISAGGREGATEDSET_SLICE=0",
                "DISAGGREGATEDSET_REVISION=69150551"
            ]
        );
        bench
            .create(json!({
                "apiVersion": "v1", "kind": "Service", "metadata": {"name": "decode"},
                "spec": {"selector": {"app": "nginx-disagg-0-decode"}, "ports": [{"port": 80}]},
            }))
            .await?;
        until_decode_has_endpoints(bench).await?;

        bench.update_image("plain", "nginx:1.28").await?;
        let image =
            "/spec/roles/0/spec/leaderWorkerTemplate/workerTemplate/spec/containers/0/image";
        for set in ["disaggset/nginx-disagg", "disaggset/pools"] {
            set_field(bench, set, image, json!("nginx:1.28")).await?;
        }
        bench
            .until("all sets are rolled out", |world| {
                let mut revisions = world
                    .all(Kind::Set)
                    .filter_map(|set| set.label(ds_label::REVISION));
                !revisions.any(|revision| ["69150551", "17bd5586"].contains(&revision))
                    && world.is_available("plain")
                    && world.are_roles_available("nginx-disagg")
                    && world.are_roles_available("pools")
            })
            .await?;
        until_decode_has_endpoints(bench).await
    })
    .await
}

#[tokio::test]
async fn objects_with_unknown_fields_and_values_stay_managed() -> Result<()> {
    on_own_cluster("unknown-fields", async |bench| {
        let network = |policy: &str| json!({"networkConfig": {"subdomainPolicy": policy}});
        bench
            .create(Manifest::new("demo", 1, 2).spec(network("UniquePerReplica")))
            .await?;
        bench
            .create(
                Roles::new("pd", &[("a", 1)]).role("a", json!({"scaling": {"mode": "External"}})),
            )
            .await?;
        bench.until_available("demo").await?;
        bench.until_roles_available("pd").await?;
        let before = bench.world().uids("demo", 0);

        // Newer CRDs: each has one more field, and two enums have one more value.
        let lws = "crd/leaderworkersets.leaderworkerset.x-k8s.io";
        let ds = "crd/disaggregatedsets.disaggregatedset.x-k8s.io";
        let scaler = "crd/disaggregatedsetrolescalers.disaggregatedset.x-k8s.io";
        let spec = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties";
        for (crd, field) in [
            (lws, "networkConfig/properties/subdomainPolicy"),
            (ds, "roles/items/properties/spec/properties/startupPolicy"),
        ] {
            set_field(
                bench,
                crd,
                &format!("{spec}/{field}/enum/-"),
                json!("Future"),
            )
            .await?;
        }
        let objects = [
            (lws, Kind::Set, "demo"),
            (ds, Kind::DisaggregatedSet, "pd"),
            (scaler, Kind::Scaler, "pd-a"),
        ];
        for (crd, kind, name) in objects {
            set_field(
                bench,
                crd,
                &format!("{spec}/future"),
                json!({"type": "integer"}),
            )
            .await?;
            until("the new field is stored", async || {
                let patched = bench
                    .patch(kind, name, json!({"spec": {"future": 7}}))
                    .await;
                Ok(patched.is_ok_and(|object| object.number("/spec/future") == 7))
            })
            .await?;
        }
        bench
            .patch(Kind::Set, "demo", json!({"spec": network("Future")}))
            .await?;
        set_field(
            bench,
            "dset/pd",
            "/spec/roles/0/spec/startupPolicy",
            json!("Future"),
        )
        .await?;
        for (kind, name) in [(Kind::Set, "demo"), (Kind::Scaler, "pd-a")] {
            bench
                .patch(kind, name, json!({"spec": {"replicas": 2}}))
                .await?;
        }
        bench
            .until("the objects scale and report what is unknown", |world| {
                let has_event = |name: &str| {
                    world.all(Kind::Event).any(|event| {
                        event["reason"] == UNSUPPORTED && event.text("/regarding/name") == name
                    })
                };
                world.set("demo").number("/status/readyReplicas") == 2
                    && world.role_status("pd", "a") == [2; 4]
                    && objects.iter().all(|&(_, kind, name)| {
                        world.get(kind, name).is(UNSUPPORTED) && has_event(name)
                    })
            })
            .await?;
        assert_eq!(bench.world().uids("demo", 0), before);

        let output = bench.plugin(&["doctor", "-o", "json"]).await?;
        let checks: Vec<Value> = serde_json::from_str(&output.text).context(output.error)?;
        let stored = checks
            .iter()
            .filter(|check| check["area"] == "stored objects");
        let found: String = stored.map(|check| check["found"].to_string()).collect();
        assert_eq!(
            found.matches("would drop spec.future").count(),
            3,
            "{found}"
        );
        assert_eq!(found.matches("Unsupported value").count(), 2, "{found}");

        let mut known = network("UniquePerReplica");
        known["future"] = Value::Null;
        bench
            .patch(Kind::Set, "demo", json!({"spec": known}))
            .await?;
        bench.until_available("demo").await?;
        bench.settled().await?;
        assert_eq!(bench.world().set("demo").condition(UNSUPPORTED), None);
        assert_eq!(bench.world().uids("demo", 0), before);
        Ok(())
    })
    .await
}

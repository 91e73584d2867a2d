//! Conditions and numbers over the life of a set.

use std::time::Duration;

use anyhow::Result;
use futures::future::try_join_all;
use lws_e2e::{Bench, Kind, Manifest, Object, Roles, on_shared_cluster};
use serde_json::json;

const WATCHED: [&str; 3] = ["Available", "Progressing", "UpdateInProgress"];

/// The True conditions over time, repeated ones dropped.
fn sequence(bench: &Bench, since: usize) -> Vec<Vec<String>> {
    let world = bench.world();
    let mut states: Vec<Vec<String>> = Vec::new();
    for change in &world.history()[since..] {
        if change.kind != Kind::Set {
            continue;
        }
        let mut names: Vec<String> = change
            .object
            .true_conditions()
            .into_iter()
            .map(str::to_owned)
            .collect();
        names.retain(|name| WATCHED.contains(&name.as_str()));
        if !names.is_empty() && states.last() != Some(&names) {
            states.push(names);
        }
    }
    states
}

/// The set and all of its conditions are about its newest generation.
fn assert_observed(bench: &Bench) {
    let world = bench.world();
    let set = world.set("demo");
    let generation = set.at("/metadata/generation");
    assert_eq!(set.at("/status/observedGeneration"), generation);
    for condition in conditions(set) {
        assert_eq!(&condition["observedGeneration"], generation, "{condition}");
    }
}

fn conditions(set: &Object) -> &[serde_json::Value] {
    set.at("/status/conditions")
        .as_array()
        .map_or(&[], Vec::as_slice)
}

#[tokio::test]
async fn c24_conditions_follow_what_happens() -> Result<()> {
    on_shared_cluster(async |bench| {
        bench.create(Manifest::new("demo", 2, 2).manual()).await?;
        bench
            .until("all pods exist", |world| world.names(Kind::Pod).len() == 4)
            .await?;
        bench.settled().await?;
        assert_observed(bench);
        bench.play("demo").await?;
        bench.until_available("demo").await?;
        bench.scale("demo", 4).await?;
        bench
            .until("all pods exist", |world| world.names(Kind::Pod).len() == 8)
            .await?;
        bench.settled().await?;
        assert_observed(bench);
        bench.play("demo").await?;
        bench.until_available("demo").await?;
        assert_eq!(
            sequence(bench, 0),
            [
                ["Progressing"],
                ["Available"],
                ["Progressing"],
                ["Available"]
            ]
        );

        let mark = bench.mark();
        bench.update_image("demo", "nginx:1.28").await?;
        loop {
            bench.settled().await?;
            assert_observed(bench);
            let group = bench.world().unready_groups("demo").max();
            let Some(group) = group else {
                break;
            };
            let settled = bench.world().set("demo").clone();
            assert!(
                settled.is("UpdateInProgress") == (group > 0) && settled.is("Progressing"),
                "{settled:?}"
            );
            bench.make_group_ready("demo", group).await?;
        }
        bench.until_available("demo").await?;
        let states = sequence(bench, mark);
        let last = states.iter().skip_while(|state| *state == &["Available"]);
        assert_eq!(
            last.collect::<Vec<_>>(),
            [
                &vec!["Progressing".to_owned(), "UpdateInProgress".to_owned()],
                &vec!["Progressing".to_owned()],
                &vec!["Available".to_owned()]
            ]
        );
        let world = bench.world();
        let reasons = [
            ("Available", "AllGroupsReady"),
            ("Progressing", "GroupsProgressing"),
            ("UpdateInProgress", "GroupsUpdating"),
        ];
        for (name, reason) in reasons {
            let entry = world.set("demo").condition_entry(name);
            assert_eq!(
                entry.map(|entry| &entry["reason"]),
                Some(&reason.into()),
                "{name}"
            );
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn c24_time_of_a_condition_moves_only_with_its_status() -> Result<()> {
    on_shared_cluster(async |bench| {
        bench.create(Manifest::new("demo", 1, 1)).await?;
        bench.until_available("demo").await?;
        bench.settled().await?;
        let time = |bench: &Bench| {
            let world = bench.world();
            let entry = world.set("demo").condition_entry("Available");
            entry.map(|entry| entry["lastTransitionTime"].clone())
        };
        let before = time(bench);
        bench
            .patch(
                Kind::Set,
                "demo",
                json!({"spec": {"startupPolicy": "LeaderReady"}}),
            )
            .await?;
        bench.until_available("demo").await?;
        bench.settled().await?;
        assert_observed(bench);
        assert_eq!(time(bench), before);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn argo_cd_shows_the_health_of_sets() -> Result<()> {
    on_shared_cluster(async |bench| {
        let set = Manifest::new("demo", 1, 2).group(json!({"maxGroupRestarts": 0}));
        bench.create(set.manual()).await?;
        bench
            .until("all pods exist", |world| world.names(Kind::Pod).len() == 2)
            .await?;
        assert_eq!(bench.health(Kind::Set, "demo").await?, "Progressing");
        bench.play("demo").await?;
        bench.until_available("demo").await?;
        assert_eq!(bench.health(Kind::Set, "demo").await?, "Healthy");
        bench.restart("demo-0-1", "c").await?;
        bench
            .until("the group is given up", |world| {
                world.set("demo").is("Degraded")
            })
            .await?;
        assert_eq!(bench.health(Kind::Set, "demo").await?, "Degraded");

        let roles = Roles::new("pd", &[("prefill", 1), ("decode", 1)]);
        bench.create(roles).await?;
        let kind = Kind::DisaggregatedSet;
        bench
            .until("the set is seen", |world| world.find(kind, "pd").is_some())
            .await?;
        assert_eq!(bench.health(kind, "pd").await?, "Progressing");
        bench.until_roles_available("pd").await?;
        assert_eq!(bench.health(kind, "pd").await?, "Healthy");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn new_objects_have_an_unobserved_generation() -> Result<()> {
    on_shared_cluster(async |bench| {
        let roles = Roles::new("pd", &[("prefill", 0), ("decode", 0)]);
        for object in [Manifest::new("demo", 0, 1).json(), roles.into()] {
            let created = bench.create(object).await?;
            assert_eq!(created.at("/status/observedGeneration"), &json!(0));
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn counts_follow_each_group() -> Result<()> {
    on_shared_cluster(async |bench| {
        bench.create(Manifest::new("demo", 3, 1).manual()).await?;
        bench
            .until("all pods exist", |world| world.names(Kind::Pod).len() == 3)
            .await?;
        for group in 0..3 {
            bench.make_group_ready("demo", group).await?;
            // The margin is for busy machines. The benchmark measures the lag.
            bench
                .until_in(Duration::from_secs(8), "the group is counted", |world| {
                    world.set("demo").number("/status/readyReplicas") == group + 1
                })
                .await?;
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn ten_failed_groups_have_ten_events() -> Result<()> {
    on_shared_cluster(async |bench| {
        bench.create(Manifest::new("demo", 10, 1)).await?;
        bench.until_available("demo").await?;
        let pods: Vec<_> = (0..10).map(|group| format!("demo-{group}")).collect();
        try_join_all(pods.iter().map(|pod| bench.restart(pod, "c"))).await?;
        bench
            .until("each group has its event", |world| {
                let events = world.events("RecreateGroup");
                let is_named = |pod: &String| events.iter().any(|event| event.contains(pod));
                events.len() == 10 && pods.iter().all(is_named)
            })
            .await
    })
    .await
}

#[tokio::test]
async fn exceeded_quota_is_a_replica_failure() -> Result<()> {
    let cases = [
        ("Ordinal", "Shared", "--hard=pods=3"),
        ("Hash", "Shared", "--hard=pods=1"),
        ("Ordinal", "UniquePerReplica", "--hard=services=1"),
        ("Ordinal", "Shared", "--hard=count/statefulsets.apps=2"),
    ];
    let runs = cases.map(|(identity, subdomain, limit)| {
        on_shared_cluster(async move |bench| {
            bench.kubectl(&["create", "quota", "small", limit]).await?;
            bench
                .kubectl(&["wait", "quota/small", "--for=jsonpath={.status.used}"])
                .await?;
            let network = json!({"subdomainPolicy": subdomain});
            let spec = json!({"groupIdentity": identity, "networkConfig": network});
            bench.create(Manifest::new("demo", 2, 2).spec(spec)).await?;
            bench
                .until("the quota is reported", |world| {
                    let failure = world.set("demo").condition_entry("ReplicaFailure");
                    failure.is_some_and(|failure| failure.to_string().contains("exceeded quota"))
                        && world.set("demo").is("Reconciling")
                })
                .await?;
            bench.scale("demo", 0).await?;
            bench
                .until("the condition is removed", |world| {
                    world.set("demo").true_conditions() == ["Available"]
                })
                .await
        })
    });
    try_join_all(runs).await.map(drop)
}

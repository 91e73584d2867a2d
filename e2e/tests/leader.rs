//! Two managers: who leads, and what happens when the one that does is gone.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::api::events::v1::Event;
use kube::api::{Api, ListParams};
use lws_e2e::{Bench, Kind, Manifest, Request, World, on_own_cluster, until};
use lws_local_cluster::{Component, Manager, ManagerOptions};
use serde_json::{Value, json};

const LEASE: &str = "b8b2488c.x-k8s.io";
const NAMESPACE: &str = "lws-system";
const GROUPS: i64 = 50;
const SIZE: i64 = 2;
const MAX_UNAVAILABLE: i64 = 10;
const NEW: &str = "nginx:1.28";
const LOST: &str = "leader election lost";

/// What the Lease says; nothing while there is none.
async fn record(bench: &Bench) -> Result<LeaseSpec> {
    let leases: Api<Lease> = Api::namespaced(bench.client(), NAMESPACE);
    let lease = leases.get_opt(LEASE).await?;
    Ok(lease.and_then(|lease| lease.spec).unwrap_or_default())
}

/// Who holds the Lease; empty when nobody does.
async fn holder(bench: &Bench) -> Result<String> {
    Ok(record(bench).await?.holder_identity.unwrap_or_default())
}

fn free_port() -> Result<u16> {
    let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    Ok(listener.local_addr()?.port())
}

/// A manager that leads, and another one that serves the admission of the cluster, so that it goes on when the leader is gone.
async fn leader_and_standby(bench: &Bench, election: Value) -> Result<(Manager, Manager)> {
    let plant = bench.plant();
    plant.terminate_manager()?;
    let port = free_port()?;
    let before = holder(bench).await?;
    let with = |name: &'static str| {
        let election = election.clone();
        move |options: &mut ManagerOptions| {
            options.name = name.to_owned();
            options.config = json!({"leaderElection": election});
        }
    };
    let leader = plant.start_manager_with(|options| {
        with("leader")(options);
        options.webhook_port = Some(port);
    })?;
    until("the first manager leads", async || {
        let holder = holder(bench).await?;
        Ok(!holder.is_empty() && holder != before)
    })
    .await?;
    let standby = plant.start_manager_with(with("standby"))?;
    plant.installation().check_webhooks()?;
    Ok((leader, standby))
}

fn log(manager: &Manager) -> Result<String> {
    Ok(fs::read_to_string(manager.log())?)
}

async fn until_ended(manager: &Manager) -> Result<()> {
    until("the manager ends", async || Ok(!manager.is_running())).await
}

async fn until_taken_over(bench: &Bench, from: &str) -> Result<()> {
    until("the standby leads", async || {
        let holder = holder(bench).await?;
        Ok(!holder.is_empty() && holder != from)
    })
    .await
}

/// LE-6: the standby of a leader that just fell silent waits until the Lease has expired, and not much longer.
async fn until_expired_and_taken_over(bench: &Bench, from: &str) -> Result<()> {
    let renewed = record(bench).await?.renew_time.context("a renewal")?;
    until_taken_over(bench, from).await?;
    let taken = record(bench).await?.acquire_time.context("a claim")?;
    let silence = taken.0.duration_since(renewed.0).as_secs_f64();
    assert!((15.0..20.0).contains(&silence), "{silence} s");
    Ok(())
}

/// Pods of the new template.
fn updated(world: &World) -> usize {
    let pods = world.pods_of("demo");
    pods.filter(|pod| pod.container("c")["image"] == NEW)
        .count()
}

/// Starts a rollout of many groups and waits until it is under way.
async fn start_rollout(bench: &Bench) -> Result<()> {
    let set = Manifest::new("demo", GROUPS, SIZE);
    bench
        .create(set.budget(json!(0), json!(MAX_UNAVAILABLE)))
        .await?;
    bench.until_available("demo").await?;
    bench.update_image("demo", NEW).await?;
    goes_on(bench, 0).await
}

/// Waits until more pods than `before` are new.
async fn goes_on(bench: &Bench, before: usize) -> Result<()> {
    let what = format!("the rollout goes on after {before} pods");
    bench
        .until(&what, |world| updated(world) > before + 5)
        .await
}

/// The rollout ends well: every pod was replaced once, and no more groups than allowed were missing at a time.
async fn rollout_ends(bench: &Bench) -> Result<()> {
    bench
        .until_in(Duration::from_secs(300), "the rollout is over", |world| {
            world.is_available("demo") && i64::try_from(updated(world)) == Ok(GROUPS * SIZE)
        })
        .await?;
    bench.settled().await?;
    let world = bench.world();
    world.assert_at_rest("demo", GROUPS);
    let began = world.history().iter().position(|change| {
        change.kind == Kind::Set && change.object.number("/metadata/generation") == 2
    });
    let fewest = world.fewest_ready_groups("demo", began.context("an update")?);
    assert!(
        i64::try_from(fewest)? >= GROUPS - MAX_UNAVAILABLE,
        "{fewest}"
    );
    for pod in world.pods_of("demo") {
        let seen = world.seen_uids(Kind::Pod, pod.name());
        assert_eq!(seen.len(), 2, "{}", pod.name());
    }
    Ok(())
}

/// What the first holder of the Lease changed in the namespace after another one had claimed it. A request that was under way as its process was
/// stopped arrives late, too, and is refused, as the other has done the same by then; only an event has nothing that it could be refused for.
fn late_writes<'a>(requests: &'a [Request], namespace: &str) -> Result<Vec<&'a Request>> {
    let is_done = |request: &&Request| request.is_write() && request.code < 400;
    let mut claims = requests
        .iter()
        .filter(|request| request.resource == "leases" && request.namespace == NAMESPACE)
        .filter(is_done);
    let first = claims.next().context("a renewal")?;
    let next = claims.find(|claim| claim.token != first.token);
    let next = next.context("a takeover")?;
    let late = requests
        .iter()
        .filter(|request| request.token == first.token && request.received > next.received);
    let late = late.filter(|request| request.namespace == namespace);
    Ok(late.filter(is_done).collect())
}

#[tokio::test]
#[ignore = "suite failover: waits for the Lease to expire"]
async fn ops_5_leader_killed_during_a_rollout() -> Result<()> {
    on_own_cluster("killed", async |bench| {
        let (leader, standby) = leader_and_standby(bench, json!({})).await?;
        start_rollout(bench).await?;
        let killed = holder(bench).await?;
        leader.kill()?;
        until_expired_and_taken_over(bench, &killed).await?;
        rollout_ends(bench).await?;
        assert!(record(bench).await?.lease_transitions >= Some(1));
        Ok(standby.terminate()?)
    })
    .await
}

#[tokio::test]
#[ignore = "suite failover: waits for the Lease to expire"]
async fn ops_le_7_leader_paused_during_a_rollout_decides_nothing_afterwards() -> Result<()> {
    on_own_cluster("paused", async |bench| {
        let (leader, standby) = leader_and_standby(bench, json!({})).await?;
        let start = bench.plant().audit_log().position()?;
        start_rollout(bench).await?;
        let paused = holder(bench).await?;
        leader.pause()?;
        until_expired_and_taken_over(bench, &paused).await?;
        let before = updated(&bench.world());
        goes_on(bench, before).await?;
        leader.resume()?;
        until_ended(&leader).await?;
        assert!(log(&leader)?.contains(LOST));
        rollout_ends(bench).await?;
        let requests = bench.plant().audit_log().since(start)?;
        let late = late_writes(&requests, bench.namespace())?;
        let (events, others): (Vec<_>, Vec<_>) = late
            .into_iter()
            .partition(|request| request.resource == "events");
        assert!(others.is_empty(), "{others:#?}");
        // Events are posted one at a time, so one at most was under way.
        assert!(events.len() <= 1, "{events:#?}");
        Ok(standby.terminate()?)
    })
    .await
}

#[tokio::test]
async fn ops_6_le_3_le_8_leader_asked_to_stop_hands_over() -> Result<()> {
    on_own_cluster("stopped", async |bench| {
        let (leader, standby) = leader_and_standby(bench, json!({})).await?;
        let stopped = holder(bench).await?;
        leader.terminate()?;
        // Without a hand-over this would take the lease's 15 s; the release is in the log of who gave it back.
        until_taken_over(bench, &stopped).await?;
        let events: Api<Event> = Api::namespaced(bench.client(), NAMESPACE);
        let next = holder(bench).await?;
        for note in [
            format!("{stopped} became leader"),
            format!("{stopped} stopped leading"),
            format!("{next} became leader"),
        ] {
            until(&note, async || {
                let events = events.list(&ListParams::default()).await?;
                Ok(events.iter().any(|event| {
                    event.note.as_deref() == Some(&note)
                        && event.reason.as_deref() == Some("LeaderElection")
                        && event.type_.as_deref() == Some("Normal")
                        && event.regarding.as_ref().and_then(|of| of.kind.as_deref())
                            == Some("Lease")
                }))
            })
            .await?;
        }
        bench.create(Manifest::new("demo", 1, 2)).await?;
        bench.until_available("demo").await?;
        Ok(standby.terminate()?)
    })
    .await
}

#[tokio::test]
#[ignore = "suite failover: waits for the Lease to expire"]
async fn ops_7_le_7_leader_without_api_server_ends() -> Result<()> {
    on_own_cluster("unreachable", async |bench| {
        let election = json!({"leaseDuration": "9s", "renewDeadline": "6s", "retryPeriod": "1s"});
        let (leader, standby) = leader_and_standby(bench, election).await?;
        let before = holder(bench).await?;
        bench.plant().stop(Component::ApiServer)?;
        until_ended(&leader).await?;
        assert!(log(&leader)?.contains(LOST));
        assert!(standby.is_running());
        bench.plant().start(Component::ApiServer)?;
        until_taken_over(bench, &before).await?;
        Ok(standby.terminate()?)
    })
    .await
}

#[tokio::test]
async fn ops_17_18_flg_4_what_is_switched_off_does_not_listen() -> Result<()> {
    on_own_cluster("silent", async |bench| {
        let plant = bench.plant();
        plant.terminate_manager()?;
        plant.installation().remove_webhooks()?;
        let before = holder(bench).await?;
        let manager = plant.spawn_manager_with(|options| {
            options.name = "silent".to_owned();
            options.config =
                json!({"metrics": {"bindAddress": "0"}, "health": {"healthProbeBindAddress": "0"}});
            options.environment = vec![("ENABLE_WEBHOOKS".to_owned(), "false".to_owned())];
        })?;
        until_taken_over(bench, &before).await?;
        bench.create(Manifest::new("demo", 1, 1)).await?;
        bench
            .until("reconcilers run", |world| {
                world.has(Kind::StatefulSet, "demo")
            })
            .await?;
        for port in [
            plant.installation().webhook_port(),
            manager.health_port(),
            manager.metrics_port(),
        ] {
            let connected = std::net::TcpStream::connect(("127.0.0.1", port));
            assert!(connected.is_err(), "{port}");
        }
        Ok(manager.terminate()?)
    })
    .await
}

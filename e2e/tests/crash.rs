//! Managers that are killed in the middle of work.

use anyhow::Result;
use lws_e2e::{Bench, Kind, Manifest, on_own_cluster, until};
use serde_json::{Value, json};

const SETS: [&str; 5] = ["a", "b", "c", "d", "e"];
const MAX_CRASHES: usize = 12;

/// Kills one manager after another as soon as it has written something, and returns how many of
/// them left a rollout unfinished.
async fn crash_during_rollouts(bench: &Bench) -> Result<usize> {
    let is_unfinished = || SETS.iter().any(|set| !bench.world().is_available(set));
    let log = bench.plant().audit_log();
    let mut crashes = 0;
    while crashes < MAX_CRASHES && is_unfinished() {
        let position = log.position()?;
        let manager = bench
            .plant()
            .spawn_manager_with(|options| options.config = no_election())?;
        until("the manager writes", async || {
            let requests = log.since(position)?;
            let wrote = requests
                .iter()
                .any(|request| request.is_ours() && request.is_write());
            Ok(wrote || !is_unfinished())
        })
        .await?;
        manager.kill()?;
        crashes += usize::from(is_unfinished());
    }
    Ok(crashes)
}

/// With leader election, each manager would first wait for its predecessor's Lease to expire.
fn no_election() -> Value {
    json!({"leaderElection": {"leaderElect": false}})
}

async fn update_all(bench: &Bench) -> Result<()> {
    for set in SETS {
        bench.update_image(set, "nginx:1.28").await?;
    }
    Ok(())
}

#[tokio::test]
async fn rollouts_finish_although_the_manager_keeps_crashing() -> Result<()> {
    on_own_cluster("crash", async |bench| {
        for set in SETS {
            bench.create(Manifest::new(set, 2, 2)).await?;
        }
        for set in SETS {
            bench.until_available(set).await?;
        }
        update_all(bench).await?;
        bench.plant().kill_manager()?;
        let crashes = crash_during_rollouts(bench).await?;
        assert!(crashes >= 3, "only {crashes} crashes hit a rollout");
        bench.plant().start_manager_configured(no_election())?;
        for set in SETS {
            bench.until_available(set).await?;
        }
        bench.settled().await?;
        let world = bench.world();
        for set in SETS {
            let owner = world.set(set);
            let revisions = world.revisions_of(set);
            assert_eq!(revisions.len(), 1, "{set}");
            assert_eq!(world.pods_of(set).count(), 4, "{set}");
            for pod in world.pods_of(set) {
                assert_eq!(pod.container("c")["image"], "nginx:1.28", "{}", pod.name());
            }
            assert!(world.stateful_set(set).is_controlled_by(owner));
            assert!(world.get(Kind::Service, set).is_controlled_by(owner));
            for group in 0..2 {
                let name = format!("{set}-{group}");
                assert!(world.stateful_set(&name).is_controlled_by(world.pod(&name)));
            }
        }
        let owned = world.all(Kind::Revision).filter(|revision| {
            revision
                .controller()
                .is_some_and(|owner| owner["kind"] == "LeaderWorkerSet")
        });
        assert_eq!(owned.count(), 5);
        assert_eq!(world.names(Kind::StatefulSet).len(), 15);
        assert_eq!(world.names(Kind::Service).len(), 5);
        Ok(())
    })
    .await
}

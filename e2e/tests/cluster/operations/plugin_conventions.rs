//! The parts of `kubectl lws` that mirror kubectl: names, selectors, watches, history and undo.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::{Context, Result, ensure};
use lws_e2e::{
    BackgroundCommand, DsBuilder, Kind, LwsBuilder, TestContext, on_shared_cluster, plugin_command,
    unrelated_workload, wait_for,
};
use serde_json::{Value, json};

/// Runs a command line, checks that it succeeds and prints `expected`, and returns its stdout.
async fn succeeds(ctx: &TestContext, line: &str, expected: &str) -> Result<String> {
    let output = ctx.plugin(&Vec::from_iter(line.split_whitespace())).await?;
    ensure!(
        output.success && output.stdout.contains(expected),
        "{line}: {output:?}"
    );
    Ok(output.stdout)
}

/// Runs a command line, and checks that it fails with `expected` on stderr.
async fn fails(ctx: &TestContext, line: &str, expected: &str) -> Result<()> {
    let output = ctx.plugin(&Vec::from_iter(line.split_whitespace())).await?;
    ensure!(
        !output.success && output.stderr.contains(expected),
        "{line}: {output:?}"
    );
    Ok(())
}

async fn spec(ctx: &TestContext, kind: Kind, name: &str) -> Result<Value> {
    Ok(ctx.api(kind).get(name).await?.data["spec"].take())
}

fn ds(name: &str) -> DsBuilder {
    DsBuilder::new(name, &[("prefill", 1), ("decode", 1)])
}

/// Rolls out three images to the object `demo`, then rolls back to the second and the first.
async fn check_history_and_undo(
    ctx: &TestContext,
    kind: Kind,
    manifest: impl Fn(&str) -> Value,
) -> Result<()> {
    let wait = async || succeeds(ctx, "rollout status demo --timeout=90s", "rolled out").await;
    let mut specs = Vec::new();
    for image in ["app:1", "app:2", "app:3"] {
        let mut object = manifest(image);
        object["spec"]["revisionHistoryLimit"] = json!(5);
        object["metadata"]["annotations"] = json!({"kubernetes.io/change-cause": image});
        ctx.apply(object).await?;
        wait().await?;
        if specs.is_empty() {
            fails(ctx, "rollout undo demo", "no previous revision").await?;
        }
        specs.push(spec(ctx, kind, "demo").await?);
    }
    succeeds(ctx, "rollout history demo", "Current   app:3\n").await?;
    succeeds(ctx, "rollout history demo --revision 2", "app:2").await?;
    let diff = succeeds(ctx, "rollout history demo --diff 1", "+++ current").await?;
    for (sign, image) in [("- ", "app:1"), ("+ ", "app:3")] {
        let mut changed = diff.lines().filter(|line| line.starts_with(sign));
        assert!(
            diff.contains(image) && changed.all(|line| line.contains(image)),
            "{diff}"
        );
    }

    fails(ctx, "rollout undo demo --to-revision 9", "[1, 2, 3]").await?;
    fails(ctx, "rollout undo demo --to-revision -1", "invalid value").await?;
    fails(ctx, "rollout undo demo missing", "not found").await?;
    succeeds(ctx, "rollout undo demo --to-revision 3", "unchanged").await?;
    for (flag, note) in [
        ("--dry-run", "dry run"),
        ("--dry-run=server", "server dry run"),
    ] {
        let expected = format!("demo rolled back to revision 2 ({note})\n--- current\n");
        let diff = succeeds(ctx, &format!("rollout undo {flag} demo"), &expected).await?;
        assert!(diff.contains("app:2") && !diff.contains("app:1"), "{diff}");
    }
    assert_eq!(spec(ctx, kind, "demo").await?, specs[2]);

    for (flag, number) in [("", 2), ("--to-revision 1", 1)] {
        let expected = format!("demo rolled back to revision {number}");
        succeeds(ctx, &format!("rollout undo demo {flag}"), &expected).await?;
        assert_eq!(spec(ctx, kind, "demo").await?, specs[number - 1]);
        wait().await?;
    }
    succeeds(ctx, "rollout history demo", "Current   app:1\n").await?;
    fails(ctx, "rollout history demo --revision 1", "[3, 4, 5]").await?;

    // The user pauses a bad rollout, applies a fix, and then gives up on both.
    succeeds(ctx, "rollout pause demo", "paused").await?;
    for image in ["app:bad", "app:fix"] {
        let patch = json!({"spec": manifest(image)["spec"]});
        ctx.patch(kind, "demo", patch).await?;
        ctx.wait_for_steady_state().await?;
    }
    succeeds(ctx, "rollout undo demo", "rolled back to revision 5").await?;
    assert_eq!(spec(ctx, kind, "demo").await?, specs[0]);
    wait().await.map(drop)
}

#[tokio::test]
async fn undo_restores_a_listed_lws_revision() -> Result<()> {
    for identity in ["Ordinal", "Hash"] {
        let lws = LwsBuilder::new("demo", 1, 1).identity(identity);
        let manifest = |image: &str| lws.clone().image(image).json();
        on_shared_cluster(async |ctx| check_history_and_undo(ctx, Kind::Lws, manifest).await)
            .await?;
    }
    Ok(())
}

#[tokio::test]
async fn undo_restores_a_listed_ds_revision() -> Result<()> {
    let manifest = |image: &str| ds("demo").image(image).into();
    on_shared_cluster(async |ctx| {
        check_history_and_undo(ctx, Kind::DisaggregatedSet, manifest).await
    })
    .await
}

#[tokio::test]
async fn names_and_selectors_find_both_kinds() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create_ds_and_wait(ds("llm")).await?;
        succeeds(ctx, "status llm", "DisaggregatedSet ").await?;
        fails(ctx, "status ds/llm", "use dset/").await?;
        let args = format!("dset/llm -n {}", ctx.namespace());
        let child = ctx.state().child_names("llm")[0].to_owned();
        for command in ["undo", "restart", "pause"] {
            fails(ctx, &format!("rollout {command} {child}"), &args).await?;
        }
        fails(ctx, "logs llm 7", "group 7 not found").await?;
        fails(ctx, "logs llm 0 -c other", "choose from c").await?;
        fails(ctx, "logs llm -f --max-log-requests=1", "2 containers").await?;
        let line = "logs llm --role decode -f --max-log-requests=0";
        fails(ctx, line, "cannot follow 1 containers").await?;
        fails(ctx, "logs llm --role x", "choose from decode, prefill").await?;
        let offered = ctx.completions(&["logs", "llm", "--role", ""]).await?;
        assert!(offered.starts_with("decode\nprefill\n"), "{offered}");

        for name in ["llm", "other"] {
            ctx.create_and_wait(LwsBuilder::new(name, 1, 1)).await?;
        }
        fails(ctx, "rollout restart llm", "use lws/llm or dset/llm").await?;
        fails(ctx, "recover llm", "use lws/llm or dset/llm").await?;
        assert!(
            ctx.completions(&["logs", "dset/"])
                .await?
                .starts_with("dset/llm\n")
        );
        let names = ctx
            .kubectl(&["label", "lws/llm", "dset/llm", "a=b", "-oname"])
            .await?;
        let output = succeeds(ctx, &format!("rollout status {names}"), "prefill").await?;
        assert_eq!(output.matches("is rolled out").count(), 2, "{output}");
        let output = succeeds(ctx, "status -l a=b", &child).await?;
        assert!(
            output.contains("\nllm ") && !output.contains("other"),
            "{output}"
        );
        fails(ctx, "rollout restart -l a=c", "nothing matches").await?;
        fails(ctx, "rollout restart -l a=(", "unable to parse").await?;

        succeeds(ctx, "rollout pause -l a=b", "paused").await?;
        fails(ctx, "rollout restart dset/llm", "is paused").await?;
        let before = spec(ctx, Kind::Lws, "other").await?;
        fails(ctx, "rollout restart other lws/llm", "is paused").await?;
        succeeds(ctx, "rollout resume -l a=b", "resumed").await?;
        let expected = "leaderworkerset/llm restarted\ndisaggregatedset/llm restarted\n";
        succeeds(ctx, "rollout restart -l a=b", expected).await?;
        assert_eq!(spec(ctx, Kind::Lws, "other").await?, before);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn recover_finds_the_exhausted_group_of_a_ds() -> Result<()> {
    for identity in ["Ordinal", "Hash"] {
        let limit = json!({"maxGroupRestarts": 0});
        let role = json!({"spec": {"groupIdentity": identity, "leaderWorkerTemplate": limit}});
        on_shared_cluster(async |ctx| {
            ctx.create_ds_and_wait(ds("llm").each_role(role.clone()))
                .await?;
            let child = ctx.state().children_of_role("llm", "decode")[0]
                .name()
                .to_owned();
            ctx.wait_for_pods(&child, 1).await?;
            let pods = ctx.state().pod_uids(&child);
            let (leader, uid) = pods.first_key_value().context("no leader")?;
            ctx.restart_container(leader, "c").await?;
            ctx.wait_for("the group is exhausted", |state| {
                state
                    .find(Kind::Pod, leader)
                    .is_some_and(|pod| pod.is_terminating())
            })
            .await?;

            succeeds(ctx, "recover llm --role prefill", "no group").await?;
            succeeds(ctx, "recover llm", &format!("of {child} is recovered")).await?;
            ctx.wait_for("the exhausted leader is gone", |state| {
                state.pods_of(&child).all(|pod| pod.uid() != uid.as_str())
            })
            .await
        })
        .await?;
    }
    Ok(())
}

#[tokio::test]
async fn version_reports_the_manager_if_it_is_found() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let client = concat!("Client Version: v", env!("CARGO_PKG_VERSION"), "\n");
        let line = format!("version --system-namespace {}", ctx.namespace());
        assert_eq!(succeeds(ctx, &line, "").await?, client);
        // The manager runs as a local process, but the plugin reads its image from this.
        ctx.create(unrelated_workload("Deployment", "lws-controller-manager"))
            .await?;
        succeeds(ctx, &line, "\nManager Version: 1.27\n").await?;
        for flag in ["--client", "--context=missing"] {
            assert_eq!(succeeds(ctx, &format!("{line} {flag}"), "").await?, client);
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn request_timeout_applies_unless_it_is_zero() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create(LwsBuilder::new("demo", 0, 1)).await?;
        for timeout in ["0", "60", "1m"] {
            succeeds(ctx, &format!("status --request-timeout {timeout}"), "demo").await?;
        }
        fails(ctx, "status --request-timeout 1ns", "timed out after 1ns").await?;
        fails(ctx, "status missing --request-timeout 60", "not found").await
    })
    .await
}

#[tokio::test]
async fn impersonated_user_needs_access_to_only_one_kind() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create_and_wait(LwsBuilder::new("demo", 1, 1)).await?;
        let role = "--clusterrole=lws-leaderworkerset-viewer-role";
        ctx.kubectl(&["create", "rolebinding", "view", role, "--group=team"])
            .await?;
        fails(ctx, "status demo --as jo", "User \"jo\" cannot get").await?;
        wait_for("the group can read the rollout", async || {
            let line = "rollout status demo --as jo --as-group team";
            Ok(succeeds(ctx, line, "rolled out").await.is_ok())
        })
        .await?;
        let list = ctx
            .plugin(&["status", "--as=jo", "--as-group=team"])
            .await?;
        let warns = list.stderr.contains("cannot list DisaggregatedSets");
        assert!(list.success && list.mentions("demo") && warns, "{list:?}");
        fails(
            ctx,
            "--as jo rollout restart demo --as-group team",
            "cannot patch",
        )
        .await
    })
    .await
}

#[tokio::test]
async fn no_object_is_restarted_if_one_is_forbidden() -> Result<()> {
    on_shared_cluster(async |ctx| {
        for name in ["a", "b"] {
            ctx.create_and_wait(LwsBuilder::new(name, 1, 1)).await?;
        }
        for line in [
            "create role a --verb=patch --resource=leaderworkersets --resource-name=a",
            "create rolebinding a --role=a --user=jo",
            "create rolebinding view --clusterrole=lws-leaderworkerset-viewer-role --user=jo",
        ] {
            ctx.kubectl_line(line).await?;
        }
        let before = spec(ctx, Kind::Lws, "a").await?;
        wait_for("only the second object is denied", async || {
            let expected = "cannot restart LeaderWorkerSet b";
            let line = "rollout restart lws a b --as jo";
            Ok(fails(ctx, line, expected).await.is_ok())
        })
        .await?;
        assert_eq!(spec(ctx, Kind::Lws, "a").await?, before);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn status_watch_prints_changes_until_the_object_is_deleted() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create_and_wait(LwsBuilder::new("demo", 1, 1)).await?;
        let watch = |names: &[&str]| {
            let mut command = plugin_command(ctx.env().target())?;
            BackgroundCommand::start(
                command
                    .args(["status", "-w", "-n", ctx.namespace()])
                    .args(names),
            )
        };
        let prints = async |command: &BackgroundCommand, text: &str| {
            wait_for(text, async || Ok(command.output()?.contains(text))).await
        };
        let (list, mut details) = (watch(&[])?, watch(&["demo"])?);
        prints(&list, "\ndemo ").await?;
        prints(&details, "1 of 1 groups ready").await?;
        ctx.scale("demo", 2).await?;
        prints(&details, "2 of 2 groups ready").await?;
        ctx.delete(Kind::Lws, "demo").await?;
        prints(&list, "No LeaderWorkerSets or DisaggregatedSets found").await?;
        wait_for("the watch stops", async || details.has_exited()).await
    })
    .await
}

#[tokio::test]
async fn pause_belongs_to_the_chosen_field_manager() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create_and_wait(LwsBuilder::new("demo", 1, 1)).await?;
        succeeds(ctx, "rollout pause demo --field-manager on-call", "paused").await?;
        let stored = ctx.api(Kind::Lws).get("demo").await?;
        let mut entries = stored.metadata.managed_fields.into_iter().flatten();
        assert!(entries.any(|entry| entry.manager.as_deref() == Some("on-call")));
        Ok(())
    })
    .await
}

#[tokio::test]
async fn input_beyond_the_limits_is_refused_under_a_memory_cap() -> Result<()> {
    let level = |n: u32| format!("a{}: &a{0} [{}]\n", n + 1, format!("*a{n}, ").repeat(10));
    let set = |groups, size| LwsBuilder::new("llm", groups, size).json().to_string();
    for (text, expected) in [
        (set(10, 5_000), "llm: valid"),
        (set(1, i32::MAX.into()), "must be at most 100000"),
        (set(1_000_000, 2), "may have at most 1000000"),
        (" ".repeat(33 << 20), "larger than 32 MiB"),
        (format!("a: {}", "[".repeat(100_000)), "64 levels"),
        (
            format!("a0: &a0 x\n{}", String::from_iter((0..30).map(level))),
            "1000000 keys",
        ),
    ] {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, text)?;
        let output = std::process::Command::new("prlimit")
            .arg(format!("--data={}", 256 << 20))
            .arg(lws_e2e::build_plugin()?)
            .args(["validate", "-f"])
            .arg(file.path())
            // Each thread's stack counts against the cap.
            .env("TOKIO_WORKER_THREADS", "2")
            .output()?;
        let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(
            printed.contains(expected),
            "no {expected:?} in {printed:.500}"
        );
    }
    Ok(())
}

//! Switches to lws and back while sets are at rest, in a rollout and in a canary.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use json_patch::merge;
use kube::api::{Patch, PatchParams};
use lws_api::names::annotation;
use lws_e2e::{DsBuilder, LwsBuilder};
use serde_json::{Value, json};

use super::random::{self, NAME};
use super::release::Release;
use super::switching::{HELM, MANIFESTS, Method, Pods, doctor_checks, switch, switch_back};
use super::testbed::{Controller, Testbed, namespace_of};

/// Lists the objects of the installation, other than pods and their controllers.
const INSTALLED: &str = "kubectl get -n lws-system -o name clusterroles,clusterrolebindings,roles,\
    rolebindings,poddisruptionbudgets,services,validatingadmissionpolicies,\
    validatingadmissionpolicybindings";

/// The state of a set at the time of the switch.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Its rollout to a new image completes.
    AtRest,
    /// The pods of its new revision never become ready.
    Rollout,
    /// It gets a new image and this `canary`.
    Canary {
        percent: u8,
        dimension: &'static str,
    },
}

struct Set {
    manifest: Value,
    stage: Stage,
}

#[tokio::test(flavor = "multi_thread")]
async fn switch_with_manifests_deletes_only_the_predicted_pods() -> Result<()> {
    switch_and_switch_back("upstream-manifests", MANIFESTS, 1000).await
}

#[tokio::test(flavor = "multi_thread")]
async fn switch_with_helm_deletes_only_the_predicted_pods() -> Result<()> {
    switch_and_switch_back("upstream-helm", HELM, 2000).await
}

async fn switch_and_switch_back(name: &str, method: Method, first_seed: u64) -> Result<()> {
    let release = Release::from_env()?;
    let mut testbed = Testbed::start(name, &release).await?;
    testbed
        .install(Controller::Upstream, method.install)
        .await?;
    let installed = testbed.shell.run(INSTALLED).await?;
    let sets = run_sets(&testbed, sets("upstream", first_seed, &release)).await?;
    let at_rest = Vec::from_iter(sets.iter().filter(|set| set.stage == Stage::AtRest));
    let restarting = preview(&testbed, &at_rest).await?;
    ensure!(
        restarting.is_empty(),
        "preview says that {restarting:?} restart"
    );

    undo_reported_rollouts(&testbed, &self::sets("upstream", first_seed, &release)).await?;
    switch(&mut testbed, method).await?;
    check_editor(&testbed).await?;
    run_sets(&testbed, self::sets("lws", first_seed, &release)).await?;

    switch_back(&mut testbed, method).await?;
    assert_eq!(testbed.shell.run(INSTALLED).await?, installed);
    Ok(())
}

/// Returns random sets in each stage, and those that an earlier switch has restarted.
fn sets(prefix: &str, first_seed: u64, release: &Release) -> Vec<Set> {
    let roles = |groups| DsBuilder::new(NAME, &[("prefill", groups), ("decode", groups)]);
    let disk = json!({"diskName": "disk", "diskURI": "https://example.com/disk.vhd"});
    let disks = json!({"spec": {"volumes": [{"name": "disk", "azureDisk": disk}]}});
    let disabled =
        json!({"metadata": {"annotations": {annotation::AUTO_COMPUTE_DOMAIN: "disabled"}}});
    let partition = json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": 2}}});
    let mut known: Vec<(&str, Value, Stage)> = vec![
        ("azure", roles(1).pods(disks).into(), Stage::AtRest),
        (
            "disabled",
            roles(1).role("decode", disabled).into(),
            Stage::AtRest,
        ),
        (
            "partition",
            LwsBuilder::new(NAME, 3, 2).spec(partition).into(),
            Stage::AtRest,
        ),
        (
            "ordinal",
            LwsBuilder::new(NAME, 3, 2).into(),
            Stage::Rollout,
        ),
        (
            "surge",
            LwsBuilder::new(NAME, 3, 2).max_surge(1).into(),
            Stage::Rollout,
        ),
        (
            "hash",
            LwsBuilder::new(NAME, 3, 2).identity("Hash").into(),
            Stage::Rollout,
        ),
        ("roles", roles(3).into(), Stage::Rollout),
    ];
    if !release.is_v1_0() {
        let unplaced = json!({"spec": {"placementPolicy": {"type": "None"}}});
        let one_at_a_time = json!({"slices": 3, "rolloutStrategy": {"maxConcurrentSlices": 1}});
        let canary = |percent, dimension| Stage::Canary { percent, dimension };
        known.extend([
            (
                "unplaced",
                roles(1).role("decode", unplaced).into(),
                Stage::AtRest,
            ),
            (
                "one-slice",
                roles(1).spec(one_at_a_time).into(),
                Stage::Rollout,
            ),
            ("canary-0", roles(2).into(), canary(0, "Groups")),
            ("canary-25", roles(4).into(), canary(25, "Groups")),
            (
                "canary-slices",
                roles(1).spec(json!({"slices": 3})).into(),
                canary(25, "Slices"),
            ),
        ]);
    }
    let known = known.into_iter().map(|(name, mut manifest, stage)| {
        manifest["metadata"]["namespace"] = json!(format!("{prefix}-{name}"));
        Set { manifest, stage }
    });
    let random = (first_seed..first_seed + 24).map(|seed| Set {
        manifest: random::set(prefix, seed, release),
        stage: if seed % 2 == 0 {
            Stage::AtRest
        } else {
            Stage::Rollout
        },
    });
    known.chain(random).collect()
}

/// Creates the valid sets, and brings each into its stage. Checks that `preview` predicts which of
/// the sets at rest restart on the way.
async fn run_sets(testbed: &Testbed, candidates: Vec<Set>) -> Result<Vec<Set>> {
    testbed.prepare_for(&Vec::from_iter(
        candidates.iter().map(|set| set.manifest.clone()),
    ))?;
    let mut sets = Vec::new();
    for set in candidates {
        match apply(testbed, &set.manifest).await {
            Ok(()) => sets.push(set),
            Err(kube::Error::Api(status)) if status.code < 500 => {}
            Err(error) => return Err(error.into()),
        }
    }
    testbed.settle().await?;
    let pods = Pods::list(testbed).await?;
    sets.iter_mut().for_each(update);
    let predicted = preview(testbed, &Vec::from_iter(&sets)).await?;
    for set in &sets {
        apply(testbed, &set.manifest).await?;
    }
    testbed.settle().await?;
    for namespace in pods.deleted(testbed).await?.into_keys() {
        ensure!(
            predicted.contains(namespace),
            "preview says that {namespace} keeps its pods"
        );
    }
    Ok(sets)
}

/// Follows the advice of `doctor` for each rollout that a switch from v1.0.0 would advance.
/// `originals` are the sets before their update.
async fn undo_reported_rollouts(testbed: &Testbed, originals: &[Set]) -> Result<()> {
    let mut checks = doctor_checks(testbed, "").await?;
    checks.retain(|check| check["area"] == "rollouts");
    ensure!(
        checks.is_empty() || testbed.release.is_v1_0(),
        "doctor fails: {checks:#?}"
    );
    for set in originals {
        let prefix = format!(" {}/", namespace_of(&set.manifest));
        let mut findings = checks.iter().filter_map(|check| check["found"].as_str());
        if findings.any(|it| it.contains(&prefix)) {
            println!("undoing the rollout in{prefix}");
            apply(testbed, &set.manifest).await?;
        }
    }
    testbed.settle().await
}

/// Changes the manifest of a set so that applying it brings the set into its stage.
fn update(set: &mut Set) {
    let spec = &mut set.manifest["spec"];
    if let Stage::Canary { percent, dimension } = set.stage {
        spec["rolloutStrategy"] = json!({"canary": {"percent": percent, "dimension": dimension}});
    }
    let specs = match spec.get_mut("roles").and_then(Value::as_array_mut) {
        Some(roles) => roles.iter_mut().map(|role| &mut role["spec"]).collect(),
        None => vec![spec],
    };
    for spec in specs {
        let pod = &mut spec["leaderWorkerTemplate"]["workerTemplate"]["spec"];
        pod["containers"][0]["image"] = json!("engine:2");
        if set.stage == Stage::Rollout {
            merge(
                pod,
                &json!({"readinessGates": [{"conditionType": "example.com/loaded"}]}),
            );
        }
    }
}

async fn apply(testbed: &Testbed, set: &Value) -> kube::Result<()> {
    let (params, patch) = (PatchParams::apply("kubectl"), Patch::Apply(set));
    testbed
        .api_for(set)
        .patch(NAME, &params, &patch)
        .await
        .map(drop)
}

/// Returns the namespaces of the sets whose pods `preview` expects to restart.
async fn preview(testbed: &Testbed, sets: &[&Set]) -> Result<BTreeSet<String>> {
    let manifests = Vec::from_iter(sets.iter().map(|set| set.manifest.to_string()));
    std::fs::write(
        testbed.shell.dir().join("llm.yaml"),
        manifests.join("\n---\n"),
    )?;
    let output = testbed.shell.run("kubectl lws preview -f llm.yaml -o json > report.json || { cat report.json >&2; false; }; cat report.json").await?;
    let reports: Vec<Value> = serde_json::from_str(&output)?;
    let restarting = sets
        .iter()
        .zip(reports)
        .filter(|(_, it)| it["restartsPods"] == true);
    Ok(restarting
        .map(|(set, _)| namespace_of(&set.manifest).to_owned())
        .collect())
}

/// Checks that a user with the role `edit` can use the features of lws, but cannot forge a label.
async fn check_editor(testbed: &Testbed) -> Result<()> {
    let script = format!(
        "kubectl create rolebinding editor -n upstream-partition --clusterrole=edit --user=editor
        flags='-n upstream-partition --as=editor'
        until kubectl auth can-i patch lws $flags; do sleep 1; done
        kubectl annotate lws/llm $flags --dry-run=server {overrides}='capacityPolicy: {{}}'
        kubectl annotate lws/llm $flags --dry-run=server {paused}=true
        kubectl label pod/llm-0 $flags leaderworkerset.sigs.k8s.io/role=forged 2>&1 || true",
        overrides = annotation::OVERRIDES,
        paused = annotation::PAUSED,
    );
    let output = testbed.shell.run(&script).await?;
    ensure!(
        output.contains("only controllers may write labels"),
        "{output}"
    );
    Ok(())
}

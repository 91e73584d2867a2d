//! Groups and slices get ComputeDomains, which outlive their pods and nothing else.
//!
//! Every run also checks the properties in [`crate::invariants::compute_domains`]. See the
//! [notation](super#notation) for the fixtures, their arguments and the script actions.

use super::crashes;
use super::prelude::*;
use crate::invariants::compute_domains::domain_of;

pub fn scenarios() -> Vec<Scenario> {
    let mut all = Vec::new();
    for identity in ["Ordinal", "Hash"] {
        all.extend(per_group(identity));
    }
    all.extend(per_slice());
    all
}

fn per_group(identity: &str) -> Vec<Scenario> {
    let name = |title: &str| format!("{}_{title}", identity.to_lowercase());
    let spec = |replicas| LwsSpec::new(replicas, 2).with(json!({"groupIdentity": identity}));
    let running = |replicas| with_domains(spec(replicas), "enabled").then([Settle]);
    let crash = || DisruptPod(0, 1, PodFault::Event(Event::Restart));
    let switch = |value: &str| {
        let annotations = json!({annotations::AUTO_COMPUTE_DOMAIN: value});
        AdmittedPatch(demo(), json!({"metadata": {"annotations": annotations}}))
    };
    let mut all = Vec::new();
    // The script, the number of domains that were ever created, and the number that remain.
    for (title, actions, created, remaining) in [
        ("recreation", vec![crash()], 3, 2),
        ("scaling", vec![scale(3), Settle, scale(1)], 3, 1),
        ("deletion", vec![delete(demo())], 2, 0),
        (
            "deletion_without_a_manager",
            vec![CrashManager, delete(demo())],
            2,
            0,
        ),
        ("opting_out", vec![switch("disabled")], 2, 0),
    ] {
        let case = running(2)
            .termination_seconds(20)
            .then(actions)
            .check(created_at_least(created))
            .check(count(Kind::ComputeDomain, remaining));
        all.push(case.named(&name(title)));
    }
    let opting_in = with_domains(spec(2), "disabled").then([Settle, switch("enabled")]);
    for (title, case, groups) in [
        ("opting_in", opting_in, 2),
        ("rollout", running(2).then([image("v2")]), 2),
    ] {
        all.push(case.check(serve_in_domains(groups, 2)).named(&name(title)));
    }
    let lifecycle = running(1).then([crash(), Settle, delete(demo())]);
    all.push(crashes::case_at_every_request(&name("crashes"), lifecycle));
    if identity == "Ordinal" {
        let gang = spec(2).with(json!({"scheduling": {}}));
        let case = with_domains(gang, "enabled").then([Settle, crash()]);
        all.push(case.check(serve_in_domains(2, 2)).named(&name("gang")));
    }
    all
}

fn per_slice() -> Vec<Scenario> {
    let running = |slices| {
        let mut spec = DsSpec::uniform(&[1, 1], (1, 0));
        spec.slices = slices;
        let mut manifest = spec.manifest();
        let key = lws_api::names::ds_annotation::AUTO_COMPUTE_DOMAIN;
        manifest["metadata"]["annotations"][key] = json!("enabled");
        for role in manifest["spec"]["roles"]
            .as_array_mut()
            .into_iter()
            .flatten()
        {
            json_patch::merge(&mut role["spec"]["leaderWorkerTemplate"], &claiming());
        }
        Case::ds_with_real_children(manifest)
            .with(|setup| setup.compute_domains = true)
            .then([Settle])
    };
    let rollout = running(2).termination_seconds(20).then([images("v2")]);
    let deletion = running(1).then([delete(ds_user::key())]);
    vec![
        rollout
            .check(created_at_least(4))
            .check(serve_in_domains(2, 2))
            .named("slice_rollout"),
        crashes::case_at_every_request(
            "slice_crashes",
            deletion.check(count(Kind::ComputeDomain, 0)),
        ),
    ]
}

/// Returns the patch of a `leaderWorkerTemplate` whose container joins the domain.
fn claiming() -> Value {
    let annotations = json!({annotations::COMPUTE_DOMAIN_CONTAINERS: "main"});
    json!({"workerTemplate": {"metadata": {"annotations": annotations}}})
}

/// Creates a LeaderWorkerSet with this value of the annotation.
fn with_domains(spec: LwsSpec, value: &str) -> Case {
    let spec = spec.template(claiming());
    let mut manifest = spec.manifest();
    manifest["metadata"]["annotations"] = json!({annotations::AUTO_COMPUTE_DOMAIN: value});
    Case::lws(spec).with(|setup| {
        setup.compute_domains = true;
        setup.user_actions = vec![Create(demo(), manifest)];
    })
}

fn created_at_least(expected: usize) -> impl Check {
    move |world: &World| {
        let created = commits(world, Kind::ComputeDomain).filter(|it| it.change == Change::Added);
        at_most("expected domains", expected, created.count())
    }
}

/// Checks that there are this many domains, each with this many serving pods.
fn serve_in_domains(domains: usize, pods: usize) -> impl Check {
    move |world: &World| {
        let members = |domain: &Value| {
            let name = str_at(domain, "/metadata/name");
            let serving = objects(world, Kind::Pod).filter(|pod| is_serving(pod));
            serving.filter(|pod| domain_of(pod) == name).count()
        };
        let sizes: Vec<_> = objects(world, Kind::ComputeDomain).map(members).collect();
        equal("serving pods by domain", sizes, vec![pods; domains])
    }
}

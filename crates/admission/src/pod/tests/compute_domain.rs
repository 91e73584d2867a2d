//! The claim through which a pod joins a ComputeDomain.

use lws_api::names::{COMPUTE_DOMAIN_CLAIM, GPU_RESOURCE, annotation, label};
use lws_fixtures::with_domains;
use lws_model::DomainSupport::{self, Disabled, Served, Unserved};
use serde_json::{Value, json};

use super::{Pod, PodRequest, mutate};

fn admit(pod: &Value, support: DomainSupport, random: u128) -> Value {
    let request = PodRequest {
        pod,
        namespace: "default",
        random,
        needs_readiness_gate: false,
        avoided_nodes: &Default::default(),
    };
    let mut admitted = pod.clone();
    if let Some(patch) = mutate(&request, &with_domains(support)).unwrap() {
        json_patch::patch(&mut admitted, &patch).unwrap();
    }
    admitted
}

fn with_gpus(pod: Pod) -> Value {
    let mut pod = pod.value;
    pod["spec"]["containers"][0]["resources"] = json!({"limits": {GPU_RESOURCE: "4"}});
    pod
}

fn opted_in(leader: Pod) -> Pod {
    leader
        .label("template-revision-hash", "r")
        .annotation("compute-domain-prefix", "demo-12345")
}

fn channel(domain: &Value) -> Value {
    json!([{"name": COMPUTE_DOMAIN_CLAIM, "resourceClaimTemplateName": domain}])
}

fn own_domain(pod: &Value) -> &Value {
    &pod["metadata"]["annotations"][annotation::COMPUTE_DOMAIN_NAME]
}

#[test]
fn every_leader_gets_a_new_domain_and_keeps_it() {
    for leader in [Pod::leader("demo-0", 2), Pod::hash_leader(2)] {
        let submitted = with_gpus(opted_in(leader));
        let first = admit(&submitted, Served, 1);
        let name = own_domain(&first);
        assert!(name.as_str().unwrap().starts_with("demo-12345-r-"));
        assert_eq!(first["spec"]["resourceClaims"], channel(name));
        assert_eq!(first["metadata"]["labels"][label::COMPUTE_DOMAIN], *name);
        assert_ne!(own_domain(&admit(&submitted, Served, 2)), name);
        assert_eq!(own_domain(&admit(&first, Served, 2)), name);
    }
}

#[test]
fn leader_without_gpus_names_the_domain_but_claims_nothing() {
    let leader = admit(&opted_in(Pod::leader("demo-0", 2)).value, Unserved, 1);
    assert!(own_domain(&leader).is_string());
    assert!(leader["spec"]["resourceClaims"].is_null());
}

#[test]
fn feature_gate_decides_for_a_leader_and_workers_follow_it() {
    let leader = admit(&with_gpus(opted_in(Pod::leader("demo-0", 2))), Disabled, 1);
    assert!(own_domain(&leader).is_null());
    assert!(leader["spec"]["resourceClaims"].is_null());
    let worker = Pod::worker("demo-0-1", 2).annotation("compute-domain-name", "d");
    let worker = admit(&with_gpus(worker), Disabled, 1);
    assert_eq!(worker["spec"]["resourceClaims"], channel(&json!("d")));
}

#[test]
fn pod_is_labeled_with_the_domain_of_its_slice() {
    let mut submitted = with_gpus(Pod::leader("demo-0", 1));
    submitted["spec"]["resourceClaims"] = channel(&json!("slice"));
    let pod = admit(&submitted, Served, 1);
    assert_eq!(pod["metadata"]["labels"][label::COMPUTE_DOMAIN], "slice");
    assert!(own_domain(&pod).is_null());
}

//! Denies pod templates that Kubernetes accepts in a workload but that never yield a group.

use lws_api::names::annotation;

use super::placement::check_topology_key;
use super::subject::{Field, Subject};
use crate::admission::findings::Findings;

const RESERVED: &str = "is set by the controller; remove it from the template";

pub(super) fn check(subject: &Subject<'_>, findings: &mut Findings) {
    let own = subject.field("leaderWorkerTemplate.leaderTemplate");
    let worker = subject.field("leaderWorkerTemplate.workerTemplate");
    let leader = if own.json.is_present() { &own } else { &worker };
    if subject.is_hash() {
        // All leaders would share one address and one worker StatefulSet name.
        let hostname = leader.member("spec").member("hostname");
        if !hostname.json.text().is_empty() {
            let detail = format!("Hash is not supported together with {}", hostname.path);
            findings.push(subject.field("groupIdentity").invalid(detail));
        }
    }
    // A leader with this annotation is taken for a worker and gets no workers.
    let leader_name = annotation_of(leader, annotation::LEADER_NAME);
    if !leader_name.json.text().is_empty() {
        findings.push(leader_name.forbidden(RESERVED));
    }
    for template in [&own, &worker] {
        check_annotations(subject, template, findings);
    }
}

/// Checks the annotations that the pod webhook acts on.
fn check_annotations(subject: &Subject<'_>, template: &Field<'_>, findings: &mut Findings) {
    for key in [
        annotation::EXCLUSIVE_TOPOLOGY,
        annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY,
    ] {
        check_topology_key(annotation_of(template, key), findings);
    }
    let identity = annotation_of(template, annotation::GROUP_IDENTITY);
    if identity.json.text() == "Hash" && !subject.is_hash() {
        findings.push(identity.forbidden(RESERVED));
    }
    let gang = annotation_of(template, annotation::WORKLOAD_AWARE_SCHEDULING);
    if !gang.json.text().is_empty() && !subject.field("scheduling").json.is_present() {
        findings.push(gang.forbidden(RESERVED));
    }
    let size = annotation_of(template, annotation::SUBGROUP_SIZE);
    if size.json.is_present() && size.json.text().parse::<std::num::NonZeroU32>().is_err() {
        findings.push(size.invalid("must be a positive integer"));
    }
}

fn annotation_of<'a>(template: &Field<'a>, key: &str) -> Field<'a> {
    Field {
        json: template.json.at("metadata").at("annotations").at(key),
        path: format!("{}.metadata.annotations[{key}]", template.path),
    }
}

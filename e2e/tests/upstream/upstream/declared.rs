//! Every known difference between the results of lws and of upstream for the same manifest.

use std::collections::BTreeSet;

use lws_e2e::fixtures::documents::read;
use serde_json::Value;

use super::admission::ACCEPTED;
use super::objects::Field;
use super::random::NAME;

/// A field whose value differs. A missing value is `None`.
#[derive(Debug)]
pub struct Difference<'a> {
    pub field: &'a Field,
    pub upstream: Option<&'a str>,
    pub lws: Option<&'a str>,
    pub manifest: &'a Value,
}

pub struct Declared {
    /// The start of the row in `docs/reference/compatibility.md` that explains it.
    pub row: &'static str,
    pub covers: fn(&Difference<'_>) -> bool,
}

/// The differences from every release.
pub const DECLARED: [Declared; 13] = [
    Declared {
        row: "Rules in the CRDs",
        covers: |it| match (denial(it.upstream), denial(it.lws)) {
            (Some(("Forbidden", upstream)), Some(("Invalid", lws))) => lws.is_subset(&upstream),
            _ => false,
        },
    },
    Declared {
        row: "`networkConfig: {}` in a role",
        covers: |it| {
            it.upstream
                .is_some_and(|it| it.contains("subdomainPolicy: Required value"))
        },
    },
    Declared {
        row: "Spelling of templates",
        covers: |it| {
            let spellings = [
                (Some("500m"), Some("0.5")),
                (Some("1Gi"), Some("1024Mi")),
                (Some("2Gi"), Some("2048Mi")),
                (None, Some("")),
                (None, Some("false")),
            ];
            it.is_in("/leaderWorkerTemplate/") && spellings.contains(&(it.upstream, it.lws))
        },
    },
    Declared {
        row: "Exclusive placement of a role",
        covers: |it| {
            let Some((_, mut upstream)) = denial(it.upstream) else {
                return false;
            };
            let count = upstream.len();
            upstream.retain(|error| {
                !(error.starts_with("spec.roles[") && error.ends_with("]: Forbidden"))
            });
            upstream.len() < count && upstream == denial(it.lws).unwrap_or_default().1
        },
    },
    Declared {
        row: "Rollout limits of a child",
        covers: |it| {
            let is_percentage = it.upstream.is_some_and(|it| it.ends_with('%'));
            it.field.name != NAME && it.is_in("/rollingUpdateConfiguration/") && is_percentage
        },
    },
    Declared {
        row: "Your own label `app` in a role",
        covers: |it| {
            let has_label = it.manifest["spec"]["roles"]
                .to_string()
                .contains(r#""app":"a""#);
            has_label && (it.ends_with("/labels/app") || it.is_of_revision())
        },
    },
    Declared {
        row: "Status",
        covers: |it| {
            let added = [
                "availableReplicas",
                "desiredReplicas",
                "everAvailableRevisions",
                "readyReplicas",
                "record",
                "roleSummary",
                "state",
                "updatedReplicas",
            ];
            it.upstream.is_none()
                && added
                    .iter()
                    .any(|name| it.field.path.starts_with(&format!("/status/{name}")))
        },
    },
    Declared {
        row: "Conditions",
        covers: |it| {
            let is_any = |types: &[&str]| types.iter().any(|type_| it.is_in(&format!("[{type_}]")));
            match (it.upstream, it.lws) {
                (None, _) if is_any(&["Reconciling"]) => true,
                (None, Some(value)) => {
                    value != "True" && is_any(&["Available", "Progressing", "UpdateInProgress"])
                }
                (Some(value), None) => value != "True" && is_any(&["Progressing"]),
                values => values == (Some("GroupsProgressing"), Some("GroupUnschedulable")),
            }
        },
    },
    Declared {
        row: "Internal annotations",
        covers: |it| match it.upstream {
            Some(_) => it.ends_with("/observation-receipt"),
            None => it.ends_with("/content-hash") || it.ends_with("/worker-uids-leader"),
        },
    },
    Declared {
        row: "Revisions of a DisaggregatedSet",
        covers: |it| {
            let is_of_set = it.field.name.matches('-').count() == 1;
            it.upstream.is_none() && it.field.kind == "ControllerRevision" && is_of_set
        },
    },
    Declared {
        row: "Owner of a child",
        covers: |it| it.field.kind == "LeaderWorkerSet" && it.ends_with("/blockOwnerDeletion"),
    },
    Declared {
        row: "Leader Deployment",
        covers: |it| it.field.kind == "Deployment" && it.ends_with("/progressDeadlineSeconds"),
    },
    Declared {
        row: "Retention of claims",
        covers: |it| {
            it.field.kind == "StatefulSet"
                && it.is_in("/persistentVolumeClaimRetentionPolicy/")
                && it.lws == Some("Retain")
        },
    },
];

/// The further differences from v1.0.0, in which lws behaves like v1.1.0.
pub const SINCE_V1_0: [Declared; 5] = [
    Declared {
        row: "Fields of v1.1.0",
        covers: |it| {
            let added = [
                "[MinimumReplicasAvailable]",
                "/availableReplicas",
                "/minAvailableReplicas",
                "/placement-recorded",
                "/scaleUpDuringRollout",
                "/subRoleScaleDelaySeconds",
                "/targetRevision",
                "/updatedSlices",
                "/updatingSlices",
                "/worker-uids",
            ];
            it.upstream.is_none() && added.iter().any(|name| it.is_in(name))
        },
    },
    Declared {
        row: "Admission rules of v1.1.0",
        covers: |it| {
            let [upstream, lws] = [it.upstream, it.lws].map(|it| denial(it).unwrap_or_default().1);
            let only_rounds_to_zero = |error: &str| error.contains("maxUnavailable");
            let is_new = |error: &str| {
                error.contains("volumeClaimTemplates")
                    || (error.contains("subGroupPolicy") && it.has("google.com/tpu"))
            };
            upstream != lws
                && upstream
                    .difference(&lws)
                    .all(|error| only_rounds_to_zero(error))
                && lws.difference(&upstream).all(|error| is_new(error))
        },
    },
    Declared {
        row: "Annotations of a revision",
        covers: |it| {
            let is_on_workers = it.field.kind == "StatefulSet"
                && it.lws.is_none()
                && (it.ends_with("exclusive-topology") || it.ends_with("/auto-compute-domain"));
            is_on_workers || (it.is_of_revision() && it.has("exclusive-topology"))
        },
    },
    Declared {
        row: "`LeaderExcluded`",
        covers: |it| {
            it.has("LeaderExcluded")
                && (it.ends_with("/subgroup-index") || it.ends_with("/subgroup-key"))
        },
    },
    Declared {
        row: "Readiness of Hash groups",
        covers: |it| {
            let is_ready = it.is_in("[Available]") && matches!(it.upstream, None | Some("False"));
            let is_progressing = it.is_in("[Progressing]")
                && matches!(it.upstream, Some("True" | "RolloutInProgress"));
            let has_more_ready = it.ends_with("/readyReplicas") && it.upstream < it.lws;
            it.has("Hash") && (is_ready || is_progressing || has_more_ready)
        },
    },
];

impl Difference<'_> {
    /// Returns whether the manifest contains `text`.
    fn has(&self, text: &str) -> bool {
        self.manifest.to_string().contains(text)
    }

    fn is_of_revision(&self) -> bool {
        self.field.kind == "ControllerRevision" || self.ends_with("/template-revision-hash")
    }

    fn is_in(&self, part: &str) -> bool {
        self.field.path.contains(part)
    }

    fn ends_with(&self, end: &str) -> bool {
        self.field.path.ends_with(end)
    }
}

/// Splits the outcome of a denied request into its reason and its errors.
fn denial(outcome: Option<&str>) -> Option<(&str, BTreeSet<&str>)> {
    let mut parts = outcome.filter(|it| *it != ACCEPTED)?.split(", ");
    Some((parts.next()?, parts.collect()))
}

#[test]
fn documentation_explains_each_difference() {
    let page = read("docs/reference/compatibility.md");
    for Declared { row, .. } in DECLARED.iter().chain(&SINCE_V1_0) {
        assert!(page.contains(&format!("\n| {row} |")), "{row}");
    }
}

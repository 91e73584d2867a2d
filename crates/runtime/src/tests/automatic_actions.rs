//! Checks the page "What lws does automatically" against the code.
//!
//! [`CAUSES`] assigns each variant of the enums that decide an action to the rows that describe it.
//! A new variant fails the tests until it is listed there. The variants are read from the source
//! files, because most of these enums are private to their modules.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use regex::Regex;

const PAGE: &str = include_str!("../../../../../docs/reference/automatic-actions.md");
const EVENTS_PAGE: &str = include_str!("../../../../../docs/reference/events.md");
const HEADER: &str = "| Action | Trigger | Setting | Event |";

/// The only row whose action cannot have an event.
const ROW_WITHOUT_EVENT: &str = "Lets Kubernetes delete the claims of a set";

/// An enum, and what its variants mean for the page.
struct Causes {
    /// The file that defines the enum, relative to `crates/core/src`.
    file: &'static str,
    name: &'static str,
    /// Pairs of a variant and the first cell of a row that describes it.
    rows: &'static [(&'static str, &'static str)],
    /// The other variants, separated by spaces. They delete, evict or add no group, delete no claim
    /// and select no other template, or they only do what the user has asked for.
    without_row: &'static str,
}

const CAUSES: &[Causes] = &[
    Causes {
        file: "plan/reason.rs",
        name: "Reason",
        rows: &[
            ("LeaderWorkloadDiffers", "Replaces old groups"),
            ("LeaderWorkloadDiffers", "Adds and removes surge groups"),
            (
                "LeaderWorkloadDiffers",
                "Replaces old groups that cannot serve, beyond `maxUnavailable`",
            ),
            (
                "LeaderWorkloadDiffers",
                "Replaces the unready groups of a rolled-back revision, beyond `maxUnavailable`",
            ),
            (
                "LeaderWorkloadDiffers",
                "Adds a surge group for an eviction",
            ),
            (
                "LeaderWorkloadDiffers",
                "Adds a surge group for a group that cannot be recreated",
            ),
            (
                "LeaderWorkloadDiffers",
                "Removes the surge group of an eviction",
            ),
            (
                "LeaderWorkloadDiffers",
                "Keeps the leaders' claim templates",
            ),
            ("OrphanObsolete", "Deletes workers without an owner"),
            ("WorkloadDuplicated", "Deletes duplicate groups or workers"),
            ("ClaimDiffers", "Lets Kubernetes delete the claims of a set"),
            (
                "ClaimScaledDown",
                "Deletes the claims of a scaled-down group",
            ),
            (
                "ClaimLeftOver",
                "Deletes the claims that a deleted set has left",
            ),
            ("ClaimReplaced", "Deletes the claims of an old revision"),
            ("SurgeUnneeded", "Removes the surge group of an eviction"),
            (
                "SurgeUnneeded",
                "Removes the original group instead of its surge group",
            ),
            (
                "GroupCrashed",
                "Shortens the grace period of a failed group",
            ),
            ("GroupFailed", "Recreates a failed group"),
            (
                "LeaderStuck",
                "Deletes the workers of a leader that is stuck terminating",
            ),
            ("LimitReached", "Stops a group until you recover it"),
            ("PodRejected", "Deletes the workers during a backoff"),
            (
                "ParallelTermination",
                "Deletes the workers together with their leader",
            ),
            (
                "LeaderExited",
                "Deletes the workers of a leader that is stuck terminating",
            ),
            ("LeaderExited", "Deletes the workers during a backoff"),
            (
                "OwnerHeldByFinalizer",
                "Deletes the workers of a leader that is stuck terminating",
            ),
            ("OwnerHeldByFinalizer", "Deletes an old child"),
            (
                "ChildMissing",
                "Scales or creates a slice on the old revision",
            ),
            ("ChildDiffers", "Scales the old revision"),
            (
                "ChildDiffers",
                "Scales the old roles while a new role is failing",
            ),
            ("ChildRolled", "Adds new groups and removes old ones"),
            ("RevisionRetired", "Deletes an old child"),
            ("GroupReclaimed", "Recreates a partially scheduled group"),
            (
                "GroupBlocksRollout",
                "Replaces an unready old group out of order",
            ),
            ("ReplicaSetUnready", "Scales the old revision"),
        ],
        without_row: "RevisionMissing RevisionDiffers RevisionObsolete LeaderWorkloadMissing \
            OwnerCheck OrphanAdopted WorkerStsDiffers TemplateChanged ServiceMissing \
            ServiceDiffers ServiceTransferred ServiceUnused PdbMissing PdbDiffers \
            PdbObsolete WorkerStsMissing WorkersRecorded StartupCompleted \
            UnreadyRecordDiffers RestartIgnored FailureRecorded BackoffStarted \
            Removal GroupFinalized CountsObsolete CountInherited \
            GateRemoved NodeBlamed NodeFailuresDiffer ReclaimsDiffer GroupReadyDiffers \
            WorkersUnready StatusDiffers SliceRemoved ChildAdopted AnnotationsOutdated \
            ScalerMissing ScalerObsolete GroupReassigned WorkloadMissing \
            WorkloadDiffers PodGroupMissing PodGroupDiffers PodGroupObsolete \
            ComputeDomainMissing ComputeDomainUnused ComputeDomainFinalized \
            CreateRetried",
    },
    Causes {
        file: "controllers/removal.rs",
        name: "Removal",
        rows: &[
            ("PodFailed", "Recreates a failed group"),
            (
                "WorkerReplaced",
                "Evicts a group that serves with a replaced worker",
            ),
            ("Exhausted", "Stops a group until you recover it"),
            ("LeaderExited", "Recreates a group whose leader has exited"),
            ("NodeLost", "Recreates a group on a lost node"),
            ("SplitGang", "Recreates a group with two gangs"),
            ("Reclaim", "Recreates a partially scheduled group"),
            ("ReclaimNonServing", "Recreates a group that cannot serve"),
            (
                "ReclaimNonServing",
                "Recreates a ready group of a revision with an unusable role",
            ),
            (
                "BlocksRollout",
                "Replaces an unready old group out of order",
            ),
            (
                "ExtraGroup",
                "Recreates a surge group or a returning group to free its nodes",
            ),
            ("ScaledDown", "Deletes a scaled-down group"),
            ("QuotaNeeded", "Deletes a leader that has not started"),
            ("Unreachable", "Force-deletes a pod on an unreachable node"),
            ("Unreachable", "Force-deletes a pod of a deleted node"),
        ],
        without_row: "WorkerStsHeldByFinalizer",
    },
    Causes {
        file: "controllers/removal.rs",
        name: "ReclaimPurpose",
        rows: &[
            ("Competitor", "Recreates a partially scheduled group"),
            (
                "OtherDomain",
                "Recreates a partially scheduled group in another topology domain",
            ),
            ("OtherWorkloads", "Recreates a partially scheduled group"),
        ],
        without_row: "",
    },
    Causes {
        file: "model/failure.rs",
        name: "FailureKind",
        rows: &[
            ("Restarted", "Recreates a failed group"),
            ("StartupDeadline", "Recreates a group that does not start"),
            ("UnreadyDeadline", "Recreates a group that hangs"),
            ("Disrupted", "Recreates a failed group"),
            ("Deleted", "Recreates a failed group"),
            ("Terminated", "Recreates a group whose leader has exited"),
            ("BackoffEnded", "Recreates a failed group"),
            ("WorkerLost", "Recreates a group with a replaced worker"),
        ],
        without_row: "",
    },
    Causes {
        file: "policies/disruption/eviction.rs",
        name: "EvictionDecision",
        rows: &[
            ("MarkLeader", "Adds a surge group for an eviction"),
            ("EvictLeader", "Evicts the leader in place of a worker"),
            ("DeleteWorker", "Evicts the leader in place of a worker"),
        ],
        without_row: "Allow Wait Conflict Uncached Replaced Exited Refuse ReadLabels ReadNode \
            Delay",
    },
    Causes {
        file: "controllers/leaderworkerset/template/selection.rs",
        name: "TemplateSource",
        rows: &[
            (
                "PreviousBecauseUnsupported",
                "Keeps the previous template for an unknown value",
            ),
            (
                "OldAtZeroReplicas",
                "Restores the old template at 0 replicas",
            ),
            (
                "Stable",
                "Restores the stable template, and removes the new groups",
            ),
            (
                "PreviousDuringEviction",
                "Keeps the previous template during a surge eviction",
            ),
            (
                "PreviousBecauseRejected",
                "Keeps the previous template after a rejection",
            ),
        ],
        without_row: "Spec",
    },
    Causes {
        file: "controllers/leaderworkerset/stop/cause.rs",
        name: "StopCause",
        rows: &[
            ("Paused", "Scales the old revision"),
            ("DeadlineExceeded", "Scales the old revision"),
            ("ReplacingGroup", "Adds a surge group for an eviction"),
        ],
        without_row: "",
    },
    Causes {
        file: "controllers/disaggregatedset/slice/state.rs",
        name: "SliceStop",
        rows: &[
            ("Paused", "Scales the old revision"),
            (
                "AwaitingOtherSlices",
                "Scales or creates a slice on the old revision",
            ),
            (
                "AwaitingTarget",
                "Scales the old roles while a new role is failing",
            ),
        ],
        without_row: "",
    },
    Causes {
        file: "controllers/disaggregatedset/planner/state.rs",
        name: "StepKind",
        rows: &[
            ("Ordinary", "Adds new groups and removes old ones"),
            (
                "Ordinary",
                "Stops the old revision before the new one serves",
            ),
            ("Unblock", "Adds new groups and removes old ones"),
            ("GrowOnly", "Adds new groups and removes old ones"),
            ("Bootstrap", "Adds a group above `maxSurge`"),
            (
                "ReleaseCapacity",
                "Removes old groups early, or the new groups of another role",
            ),
            ("Fallback", "Removes one old group beyond `maxUnavailable`"),
        ],
        without_row: "",
    },
    Causes {
        file: "controllers/disaggregatedset/planner/bounds.rs",
        name: "Relax",
        rows: &[
            ("WindowByOne", "Adds new groups and removes old ones"),
            ("Window", "Adds new groups and removes old ones"),
            ("CeilingByOne", "Adds a group above `maxSurge`"),
            (
                "TargetSize",
                "Removes old groups early, or the new groups of another role",
            ),
            (
                "FloorToOldSize",
                "Removes old groups early, or the new groups of another role",
            ),
            (
                "UnschedulableFloorsByOne",
                "Removes one old group beyond `maxUnavailable`",
            ),
            (
                "AllFloorsByOne",
                "Removes one old group beyond `maxUnavailable`",
            ),
            ("Outage", "Removes the last old group of a role"),
            (
                "NonServingRoles",
                "Removes an old role that cannot serve, beyond `maxUnavailable`",
            ),
        ],
        without_row: "",
    },
    Causes {
        file: "controllers/disaggregatedset/claims.rs",
        name: "RetainedClaimWrite",
        rows: &[
            ("Delete", "Deletes the claims of a scaled-down group"),
            ("DeleteObsolete", "Deletes the claims of an old revision"),
        ],
        without_row: "RemoveOwner KeepWhenScaled",
    },
];

/// The cells of a row that the tests need.
struct Row {
    action: &'static str,
    event: &'static str,
}

fn rows() -> Vec<Row> {
    let mut rows = Vec::new();
    for line in PAGE.lines() {
        if !line.starts_with("| ") || line == HEADER {
            continue;
        }
        let cells = Vec::from_iter(line.trim_matches('|').split('|').map(str::trim));
        let [action, _trigger, _setting, event] = cells[..] else {
            panic!("the row does not have four cells: {line}");
        };
        assert!(!cells.contains(&""), "the row has an empty cell: {line}");
        rows.push(Row { action, event });
    }
    rows
}

fn source_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src")
}

/// Returns the variants that the source file defines. rustfmt indents them by one level.
fn defined_variants(causes: &Causes) -> BTreeSet<String> {
    let Causes { file, name, .. } = causes;
    let source = fs::read_to_string(source_root().join(file)).unwrap();
    let definition = Regex::new(&format!(r"(?s)\benum {name}\b.*?\n\}}")).unwrap();
    let Some(body) = definition.find(&source) else {
        panic!("{file} does not define the enum {name}");
    };
    let variant = Regex::new(r"(?m)^    ([A-Z]\w*)").unwrap();
    let variants = variant.captures_iter(body.as_str());
    variants.map(|found| found[1].to_owned()).collect()
}

/// Concatenates the sources below `directory`, without their tests.
fn product_source(directory: &Path) -> String {
    let mut text = String::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.file_stem().is_some_and(|stem| stem == "tests") {
            continue;
        }
        if path.is_dir() {
            text.push_str(&product_source(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = fs::read_to_string(path).unwrap();
            text.push_str(source.split("\nmod tests {").next().unwrap());
        }
    }
    text
}

#[test]
fn every_cause_in_the_code_is_classified() {
    for causes in CAUSES {
        let with_row = causes.rows.iter().map(|(variant, _)| *variant);
        let listed = with_row.chain(causes.without_row.split_whitespace());
        let listed = BTreeSet::from_iter(listed.map(str::to_owned));
        let defined = defined_variants(causes);
        let differences = Vec::from_iter(defined.symmetric_difference(&listed));
        assert!(
            differences.is_empty(),
            "{differences:?} must be both in the enum {} and in CAUSES. A variant that acts on a \
             group, a claim or a template also needs a row in automatic-actions.md",
            causes.name
        );
    }
}

#[test]
fn every_cause_has_its_row_and_every_row_has_a_cause() {
    let on_page = BTreeSet::from_iter(rows().iter().map(|row| row.action));
    assert_eq!(on_page.len(), rows().len(), "two rows have the same action");
    let pairs = CAUSES.iter().flat_map(|causes| causes.rows);
    let in_code = BTreeSet::from_iter(pairs.map(|(_, action)| *action));
    let differences = Vec::from_iter(on_page.symmetric_difference(&in_code));
    assert!(
        differences.is_empty(),
        "{differences:?} must be both in automatic-actions.md and in CAUSES"
    );
}

#[test]
fn every_row_names_events_that_exist_and_are_documented() {
    let source = product_source(&source_root());
    // The sections before this heading describe conditions.
    let (_, documented) = EVENTS_PAGE.split_once("## Events of").unwrap();
    let mut errors = Vec::new();
    for Row { action, event } in rows() {
        let reasons = Vec::from_iter(event.split('`').skip(1).step_by(2));
        if reasons.is_empty() && action != ROW_WITHOUT_EVENT {
            errors.push(format!("{action}: the row names no event"));
        }
        for reason in reasons {
            if !source.contains(&format!("\"{reason}\"")) {
                errors.push(format!("{action}: the code lacks {reason}"));
            }
            if !documented.contains(&format!("`{reason}`")) {
                errors.push(format!("{action}: events.md lacks {reason}"));
            }
        }
    }
    assert!(errors.is_empty(), "{errors:#?}");
}

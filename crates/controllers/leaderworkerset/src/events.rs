//! Events about a LeaderWorkerSet. Those that upstream (kubernetes-sigs/lws) also emits keep its
//! exact wording.

use lws_model::{Kind, Lws};
use lws_plan::events::{Action, Event, Reference};

use super::context::LwsContext;
use super::stop::cause::StopCause;
use super::template::revisions::RevisionReason;
use super::template::selection::TemplateSource;

/// Reports that a revision could not be created. The error is appended.
pub(super) fn revision_not_created(lws: &Lws) -> Event {
    Event::warning(
        lws,
        "FailedCreate",
        Action::Create,
        "Failed to create revision",
    )
}

/// Reports that a ControllerRevision was created.
pub(super) fn creating_revision(
    lws: &Lws,
    reason: RevisionReason,
    key: &str,
    revision: Reference,
) -> Event {
    let message = match reason {
        RevisionReason::NewLws => {
            format!("Creating revision with key {key} for a newly created LeaderWorkerSet")
        }
        RevisionReason::Missing => {
            format!("Creating missing revision with key {key} for existing LeaderWorkerSet")
        }
        RevisionReason::Changed => format!("Creating revision with key {key} for updated LWS"),
    };
    Event::normal(lws, "CreatingRevision", Action::Create, message).related(revision)
}

/// Builds the `TemplateRestored` event, which says that an old revision (`effective`) runs instead
/// of the requested revision (`spec`). Returns `None` if a status condition already explains why.
pub(super) fn template_restored(
    spec: &LwsContext<'_>,
    effective: &LwsContext<'_>,
    source: TemplateSource,
) -> Option<Event> {
    let (old, new) = (&effective.revision.key, &spec.revision.key);
    let cause = match source {
        TemplateSource::OldAtZeroReplicas(StopCause::Paused) => {
            "is paused, and a scale-up from 0 replicas must not continue it".to_owned()
        }
        TemplateSource::OldAtZeroReplicas(StopCause::DeadlineExceeded) => {
            "has stalled, and a scale-up from 0 replicas must not continue it".to_owned()
        }
        TemplateSource::Stable if effective.revision.template_changed => {
            let state = match spec.lws.failure_of(new) {
                Some(failure) => format!("is failing ({})", failure.reason),
                None => "has stalled".to_owned(),
            };
            format!(
                "{state}, and the old revision needs a group. The new groups are removed, and the \
                 rollout begins again afterwards"
            )
        }
        _ => return None,
    };
    let message = format!("Running revision {old}, because the rollout of revision {new} {cause}");
    let event = Event::warning(spec.lws, "TemplateRestored", Action::Update, message);
    Some(event.related(effective.revision_reference()))
}

/// Reports that the leader workload was created.
pub(super) fn created_leaders(lws: &Lws, kind: Kind, revision: Reference) -> Event {
    let message = format!("Created {}", leader_workload(lws, kind));
    Event::normal(lws, "GroupsProgressing", Action::Create, message).related(revision)
}

/// Reports that the leader workload could not be created. The error is appended.
pub(super) fn leaders_not_created(lws: &Lws, kind: Kind) -> Event {
    let message = format!("Failed to create {}", leader_workload(lws, kind));
    Event::warning(lws, "FailedCreate", Action::Create, message)
}

/// Reports that the leader workload could not be updated. The error is appended.
pub(super) fn leaders_not_updated(lws: &Lws, kind: Kind) -> Event {
    let message = format!("Failed to update {}", leader_workload(lws, kind));
    Event::warning(lws, "FailedUpdate", Action::Update, message)
}

fn leader_workload(lws: &Lws, kind: Kind) -> String {
    format!("leader {} {}", lowercase_kind(kind), lws.key().name)
}

fn lowercase_kind(kind: Kind) -> String {
    kind.name().to_lowercase()
}

/// Reports that the set is scaled while its rollout is paused or past its progress deadline.
pub(super) fn scaled_while_stopped(lws: &Lws, cause: StopCause) -> Event {
    let state = match cause {
        StopCause::Paused => "paused",
        StopCause::DeadlineExceeded => "past its progress deadline",
        StopCause::ReplacingGroup => "failing",
    };
    let message =
        format!("Scaling favors the revision that serves, because the rollout is {state}");
    Event::normal(lws, "StoppedRolloutScaled", Action::Update, message)
}

/// Reports that the Service could not be written. The error is appended.
pub(super) fn service_not_created(lws: &Lws) -> Event {
    let message = "Failed to create headless service for error";
    Event::warning(lws, "FailedCreate", Action::Create, message)
}

/// Describes a name conflict with a workload that the LWS does not control.
pub(super) fn workload_name_conflict(lws: &Lws, kind: Kind) -> String {
    let key = lws.key();
    format!(
        "{} {key} already exists and is not controlled by LeaderWorkerSet {}",
        lowercase_kind(kind),
        key.name
    )
}

//! Selects the template that a reconcile of a LeaderWorkerSet applies to the leader workload.
//!
//! That is normally the template of the spec. For each other [`TemplateSource`], the reconcile uses
//! a copy of the snapshot whose spec has an earlier template. Scaling and repairs then continue as
//! usual, and the rollout planners do not need to know the reason. The stored spec never changes.

use std::sync::Arc;

use lws_model::Timers;
use lws_status::template_check::Rejection;

use super::template_check::{self, with_previous_template, with_template_of};
use crate::context::LwsContext;
use crate::snapshot::LwsSnapshot;
use crate::stop::cause::StopCause;
use crate::stop::old_template;

/// Which template a reconcile applies, and why. If several variants apply, the first wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TemplateSource {
    /// The previous template, because the spec has a value that this version does not support.
    PreviousBecauseUnsupported,
    /// The old template of a paused or stalled rollout, so that a scale-up from 0 replicas starts
    /// old groups.
    OldAtZeroReplicas(StopCause),
    /// The template of the [last available revision](lws_policies::capacity::StableRevision). It
    /// is used to start another group while the spec's revision is failing.
    Stable,
    /// The previous template, because the rollout waits until a group that is being evicted has a
    /// replacement.
    PreviousDuringEviction,
    /// The previous template, because the API server rejected the new template in a dry run.
    PreviousBecauseRejected {
        /// Whether only an edit can end the rejection, so that the dry run is not repeated.
        is_permanent: bool,
    },
    /// The template of the spec. If it is new, it must pass a dry run first.
    Spec,
}

/// The result of [`select`].
pub(crate) struct SelectedTemplate {
    pub source: TemplateSource,
    /// The snapshot with the earlier template in its spec, or `None` if the spec is used as it is.
    reverted: Option<LwsSnapshot>,
}

/// Selects the template to apply for the spec in `context`. `rejection` is the stored result of the
/// spec's dry run.
///
/// An earlier template is skipped if it would not produce its original revision key, because
/// applying it would start another rollout.
// Test: `first_reason_that_applies_selects_the_template`.
pub(crate) fn select(
    context: &LwsContext<'_>,
    rejection: Option<&Rejection>,
    timers: &Timers,
) -> SelectedTemplate {
    let unchanged = |source| SelectedTemplate {
        source,
        reverted: None,
    };
    if context.defers_template {
        // Nothing needs to be reverted, because `context` already has the running revision.
        return unchanged(TemplateSource::PreviousBecauseUnsupported);
    }
    old_at_zero_replicas(context, timers)
        .or_else(|| stable(context, timers))
        .or_else(|| previous_during_eviction(context, timers))
        .or_else(|| previous_because_rejected(context, rejection))
        .unwrap_or(unchanged(TemplateSource::Spec))
}

impl SelectedTemplate {
    /// Returns the context with the earlier template, or `None` if the spec is used as it is.
    pub fn reverted_context(&self) -> Option<LwsContext<'_>> {
        let mut context = LwsContext::new(self.reverted.as_ref()?).ok()?;
        match self.source {
            TemplateSource::OldAtZeroReplicas(cause) => context.kept_stop = Some(cause),
            // Ignore a pause while falling back to the last available revision. Otherwise the pause
            // would keep the failing groups from being replaced.
            TemplateSource::Stable => context.is_paused = false,
            TemplateSource::PreviousDuringEviction => context.awaits_replacement = true,
            _ => {}
        }
        Some(context)
    }

    /// Selects the earlier template in `reverted`. Returns `None` if its context fails `is_usable`.
    fn reverted_if(
        source: TemplateSource,
        reverted: LwsSnapshot,
        is_usable: impl FnOnce(&LwsContext<'_>) -> bool,
    ) -> Option<Self> {
        if !is_usable(&LwsContext::new(&reverted).ok()?) {
            return None;
        }
        Some(Self {
            source,
            reverted: Some(reverted),
        })
    }
}

fn old_at_zero_replicas(context: &LwsContext<'_>, timers: &Timers) -> Option<SelectedTemplate> {
    let (key, cause) = old_template::decide(context, timers)?;
    SelectedTemplate::reverted_if(
        TemplateSource::OldAtZeroReplicas(cause),
        with_template_of(context.snapshot, key)?,
        |old| old.revision.key == key,
    )
}

/// Falls back to the template of the last available revision, if that revision needs another group
/// while the new revision is failing. The fallback removes the failing groups, which frees their
/// nodes and indexes. Afterwards, the rollout is tried again.
fn stable(context: &LwsContext<'_>, timers: &Timers) -> Option<SelectedTemplate> {
    let snapshot = context.snapshot;
    let stable = snapshot.stable.as_ref()?;
    // If an old group is missing, fall back only once the new revision has been failing for a
    // while, not after one failed image pull. If an eviction needs a replacement group, fall back
    // at once.
    let is_needed = (stable.lacks_groups && timers.has_passed(stable.due_at))
        || snapshot.surge_evictions.needs_surge_group(timers);
    let has_ended = timers.has_passed(stable.ends_at);
    if stable.target != context.revision.key || !is_needed || has_ended {
        return None;
    }
    let mut reverted = with_template_of(snapshot, &stable.revision)?;
    Arc::make_mut(&mut reverted.lws).spec.rollout_strategy =
        context.lws.spec.rollout_strategy.clone();
    SelectedTemplate::reverted_if(TemplateSource::Stable, reverted, |old| {
        old.revision.key == stable.revision
    })
}

fn previous_during_eviction(context: &LwsContext<'_>, timers: &Timers) -> Option<SelectedTemplate> {
    if !context.revision.template_changed {
        return None;
    }
    let snapshot = context.snapshot;
    let is_stalled = context.lws.status.record.phase.is_stalled();
    if !snapshot.surge_evictions.delays_rollout(is_stalled, timers) {
        return None;
    }
    SelectedTemplate::reverted_if(
        TemplateSource::PreviousDuringEviction,
        with_previous_template(snapshot)?,
        |previous| !previous.revision.template_changed,
    )
}

/// Keeps the previous template from the first failed dry run on, so that scaling and evictions do
/// not wait until the failure is reported as a rejection.
// Test: `drain_after_a_rejected_template`.
fn previous_because_rejected(
    context: &LwsContext<'_>,
    rejection: Option<&Rejection>,
) -> Option<SelectedTemplate> {
    let failure = context.lws.status.dry_run_failure.as_ref();
    let has_failed = failure.is_some_and(|it| it.revision == context.revision.key);
    if rejection.is_none() && !(has_failed && template_check::is_needed(context)) {
        return None;
    }
    let is_permanent = rejection.is_some_and(|it| it.is_permanent);
    SelectedTemplate::reverted_if(
        TemplateSource::PreviousBecauseRejected { is_permanent },
        with_previous_template(context.snapshot)?,
        |previous| !template_check::is_needed(previous),
    )
}

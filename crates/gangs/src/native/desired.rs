//! Computes the desired PodGroups at each scheduling [`Level`], from a [`WorkloadSource`].

use lws_api::names::{label, role};
use lws_api::scheduling::Scheduling;
use lws_model::{Level, Lws, Pod, PodGroupSettings, StoredTemplate, Workload};

use super::drift::compare_template;
use super::names::{PodGroupScope, pod_group_name, worker_annotation};
use super::parent::WorkloadSource;
use super::resources::DesiredPodGroup;
use super::templates::{DesiredTemplate, Sizes, templates};
use crate::error::SchedulingError;

/// Returns the PodGroup that spans the LeaderWorkerSet, or `None` at other levels and at zero
/// replicas. `templates` are the desired PodGroup templates of the set's own Workload.
pub(crate) fn lws_pod_group<'a>(
    lws: &'a Lws,
    source: WorkloadSource<'a>,
    level: Level,
    templates: &[DesiredTemplate],
) -> Option<DesiredPodGroup<'a>> {
    if level != Level::Set || lws.spec.replicas() <= 0 {
        return None;
    }
    let (workload_ref, settings) = match (source, templates) {
        (WorkloadSource::Own(workload), [template]) => (
            (workload.key().name.to_string(), template.name.to_owned()),
            template.settings.clone(),
        ),
        (WorkloadSource::Own(_), _) => return None,
        (WorkloadSource::Parent { workload, template }, _) => {
            from_parent_template(workload, template)
        }
    };
    Some(DesiredPodGroup {
        lws,
        name: pod_group_name(&source.name(lws), PodGroupScope::Lws, "", ""),
        labels: labels(lws, Level::Set),
        workload: source.owner(),
        workload_ref,
        settings,
    })
}

/// Returns the `workloadRef` (Workload name and template name) and the settings for a PodGroup that
/// is created from a template in an owner's Workload.
fn from_parent_template(
    workload: &Workload,
    template: &StoredTemplate,
) -> ((String, String), PodGroupSettings) {
    let names = (workload.key().name.to_string(), template.name.to_string());
    (names, template.settings.clone())
}

/// Returns the PodGroups of a group of `size` pods: one for the whole group, one each for the
/// leader and the workers, or none if the gang spans the LeaderWorkerSet.
pub(crate) fn group_pod_groups<'a>(
    lws: &'a Lws,
    scheduling: &Scheduling,
    source: WorkloadSource<'a>,
    leader: &Pod,
    size: u32,
) -> Result<Vec<DesiredPodGroup<'a>>, SchedulingError> {
    match source {
        WorkloadSource::Own(workload) => from_own_workload(lws, scheduling, workload, leader, size),
        WorkloadSource::Parent { workload, template } => match Level::from_spec(scheduling) {
            None => Err(SchedulingError::ambiguous_level()),
            Some(Level::Set) => Ok(Vec::new()),
            Some(Level::Replica) => {
                let (workload_ref, settings) = from_parent_template(workload, template);
                Ok(vec![DesiredPodGroup {
                    lws,
                    name: leader.scheduling_group.to_string(),
                    labels: group_labels(lws, Level::Replica, leader),
                    workload: None,
                    workload_ref,
                    settings,
                }])
            }
            Some(Level::Role) => Err(SchedulingError::roles_with_parent()),
        },
    }
}

/// Builds a group's PodGroups from the spec. Fails if the templates of the stored Workload differ
/// from the spec. For example, if the API server dropped a field from the Workload, it would drop
/// that field from the PodGroups too.
fn from_own_workload<'a>(
    lws: &'a Lws,
    scheduling: &Scheduling,
    workload: &'a Workload,
    leader: &Pod,
    size: u32,
) -> Result<Vec<DesiredPodGroup<'a>>, SchedulingError> {
    let (level, templates) = templates(&lws.spec, scheduling, Sizes::for_group(size))?;
    let name = &*workload.key().name;
    let mut desired = Vec::new();
    for template in templates {
        let scope = match (level, template.name) {
            (Level::Set, _) => return Ok(Vec::new()),
            (Level::Replica, _) => PodGroupScope::Group,
            (Level::Role, "leader") => PodGroupScope::Leader,
            (Level::Role, _) => PodGroupScope::Workers,
        };
        if scope == PodGroupScope::Workers && size < 2 {
            continue;
        }
        compare_template(workload, &template)?;
        let mut labels = group_labels(lws, level, leader);
        match scope {
            PodGroupScope::Lws | PodGroupScope::Group => {}
            PodGroupScope::Leader => labels.push((label::ROLE, role::LEADER.to_owned())),
            PodGroupScope::Workers => labels.push((label::ROLE, role::WORKER.to_owned())),
        }
        desired.push(DesiredPodGroup {
            lws,
            name: match scope {
                PodGroupScope::Workers => scope.name_for(worker_annotation(leader, name), leader),
                PodGroupScope::Lws | PodGroupScope::Group | PodGroupScope::Leader => {
                    leader.scheduling_group.to_string()
                }
            },
            labels,
            workload: Some(&workload.meta),
            workload_ref: (name.to_owned(), template.name.to_owned()),
            settings: template.settings,
        });
    }
    Ok(desired)
}

fn labels(lws: &Lws, level: Level) -> Vec<(&'static str, String)> {
    vec![
        (label::NAME, lws.key().name.to_string()),
        (label::SCHEDULING_LEVEL, level.as_str().to_owned()),
    ]
}

fn group_labels(lws: &Lws, level: Level, leader: &Pod) -> Vec<(&'static str, String)> {
    let leader_label = |key| (key, leader.meta.label(key).to_owned());
    let mut labels = labels(lws, level);
    labels.extend([label::GROUP_INDEX, label::REVISION].map(leader_label));
    labels
}

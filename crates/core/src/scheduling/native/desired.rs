//! Computes the desired PodGroups at each scheduling level.

use lws_api::names::{label, role};
use lws_api::scheduling::Scheduling;

use super::drift::{compare, drifted};
use super::templates::{Sizes, templates};
use crate::model::{Level, Lws, Pod, StoredTemplate, Terms, Workload};
use crate::scheduling::{Fault, Part, Source, Template, WantedGroup, carried, pod_group_name};

/// Returns the PodGroup that spans the LeaderWorkerSet, or `None` at other levels and at zero
/// replicas. `templates` are the desired templates of its own Workload.
pub(crate) fn of_set<'a>(
    lws: &'a Lws,
    source: Source<'a>,
    level: Level,
    templates: &[Template],
) -> Option<WantedGroup<'a>> {
    if level != Level::Set || lws.spec.replicas() <= 0 {
        return None;
    }
    let (made_from, terms) = match (source, templates) {
        (Source::Own(workload), [template]) => (
            (workload.key().name.to_string(), template.name.to_owned()),
            template.terms.clone(),
        ),
        (Source::Own(_), _) => return None,
        (Source::Parent { workload, template }, _) => copied(workload, template),
    };
    Some(WantedGroup {
        lws,
        name: pod_group_name(&source.name(lws), Part::Set, "", ""),
        labels: labels(lws, Level::Set),
        workload: source.owner(),
        made_from,
        terms,
    })
}

/// Returns the reference to a parent's template and its settings, which are used unchanged.
fn copied(workload: &Workload, template: &StoredTemplate) -> ((String, String), Terms) {
    let names = (
        workload.key().name.to_string(),
        template.name.clone().into_string(),
    );
    (names, template.terms.clone())
}

/// Returns the PodGroups of a group of `size` pods: one at the replica level, one per role at the
/// role level, and none if the gang spans the LeaderWorkerSet.
pub(crate) fn of_group<'a>(
    lws: &'a Lws,
    scheduling: &Scheduling,
    source: Source<'a>,
    leader: &Pod,
    size: u32,
) -> Result<Vec<WantedGroup<'a>>, Fault> {
    match source {
        Source::Own(workload) => of_own(lws, scheduling, workload, leader, size),
        Source::Parent { workload, template } => match Level::of(scheduling) {
            None => Err(Fault::no_level()),
            Some(Level::Set) => Ok(Vec::new()),
            Some(Level::Replica) => {
                let (made_from, terms) = copied(workload, template);
                Ok(vec![WantedGroup {
                    lws,
                    name: leader.scheduling_group.to_string(),
                    labels: labels_of_group(lws, Level::Replica, leader),
                    workload: None,
                    made_from,
                    terms,
                }])
            }
            Some(Level::Role) => Err(Fault::no_roles_of_parent()),
        },
    }
}

/// Builds the PodGroups from the spec. Fails if the Workload differs from it, because a field that
/// the API server dropped there would be dropped from the PodGroups too.
fn of_own<'a>(
    lws: &'a Lws,
    scheduling: &Scheduling,
    workload: &'a Workload,
    leader: &Pod,
    size: u32,
) -> Result<Vec<WantedGroup<'a>>, Fault> {
    let (level, templates) = templates(&lws.spec, scheduling, Sizes::of_group(size))?;
    let name = &*workload.key().name;
    let mut wanted = Vec::new();
    for template in templates {
        let part = match (level, template.name) {
            (Level::Set, _) => return Ok(Vec::new()),
            (Level::Replica, _) => Part::Group,
            (Level::Role, "leader") => Part::Leader,
            (Level::Role, _) => Part::Workers,
        };
        if part == Part::Workers && size < 2 {
            continue;
        }
        check(workload, &template)?;
        let mut labels = labels_of_group(lws, level, leader);
        labels.extend(match part {
            Part::Set | Part::Group => None,
            Part::Leader => Some((label::ROLE, role::LEADER.to_owned())),
            Part::Workers => Some((label::ROLE, role::WORKER.to_owned())),
        });
        wanted.push(WantedGroup {
            lws,
            name: match part {
                Part::Workers => part.of_group(carried(leader, name), leader),
                Part::Set | Part::Group | Part::Leader => leader.scheduling_group.to_string(),
            },
            labels,
            workload: Some(&workload.meta),
            made_from: (name.to_owned(), template.name.to_owned()),
            terms: template.terms,
        });
    }
    Ok(wanted)
}

fn check(workload: &Workload, template: &Template) -> Result<(), Fault> {
    let what = format!("Workload {}", workload.key().name);
    let stored = workload
        .template(template.name)
        .ok_or_else(|| drifted(&what))?;
    compare(&stored.terms, &template.terms, &what).map(drop)
}

fn labels(lws: &Lws, level: Level) -> Vec<(&'static str, String)> {
    vec![
        (label::NAME, lws.key().name.to_string()),
        (label::SCHEDULING_LEVEL, level.as_str().to_owned()),
    ]
}

fn labels_of_group(lws: &Lws, level: Level, leader: &Pod) -> Vec<(&'static str, String)> {
    let of_leader = |key| (key, leader.meta.label(key).to_owned());
    let mut labels = labels(lws, level);
    labels.extend([of_leader(label::GROUP_INDEX), of_leader(label::REVISION)]);
    labels
}

//! Rollouts of a LeaderWorkerSet as its user sees them.
//!
//! The checks read only the spec, the status and the pods. They share no code with the controller.

use std::collections::BTreeMap;

use lws_api::names::{annotation as names, label as labels};
use serde_json::{Value, json};

use crate::actors::kubelet::BROKEN;
use crate::actors::user::{Blow, Deed, Wanted, image, key};
use crate::actors::{annotation, is_ready, label, number};
use crate::capacity::Capacity;
use crate::faults::Faults;
use crate::properties::{Violation, violated};
use crate::random::Random;
use crate::store::{Change, Kind, Store, is_terminating, text};
use crate::world::{Setup, World};

const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";
const IMAGE: &str = "/spec/containers/0/image";

/// What the user does to a running set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Edit {
    Image,
    /// A new image and two more groups in one edit.
    ImageAndScale,
    /// Twice as many groups of half the size, on nodes or in a quota without spare capacity.
    Split,
    /// A second image while the first is rolled out.
    TwoImages,
    /// An image that never becomes ready, then a good one.
    BadThenGood,
    /// A template that the API server rejects, then a good one.
    InvalidThenGood,
    /// `kubectl rollout restart` of the leader workload.
    Restart,
    /// The same while the StatefulSet webhook is not registered.
    RestartWithoutWebhook,
}

/// A random set, possibly with one permanently broken group, and an edit of it.
#[derive(Clone, Debug)]
pub struct Case {
    seed: u64,
    set: Wanted,
    hash: bool,
    broken: Option<Deed>,
    edit: Edit,
}

impl Case {
    /// Draws the case of a seed.
    pub fn of(seed: u64) -> Self {
        let mut random = Random::new(seed.wrapping_mul(4099));
        let edits = [
            Edit::Image,
            Edit::ImageAndScale,
            Edit::Split,
            Edit::TwoImages,
            Edit::BadThenGood,
            Edit::InvalidThenGood,
            Edit::Restart,
            Edit::RestartWithoutWebhook,
        ];
        let edit = random.pick(&edits).copied().unwrap_or(Edit::Image);
        // Without the webhook, Kubernetes deletes the first leaders before the controller can act.
        let is_guarded = edit != Edit::RestartWithoutWebhook;
        let budget = random.pick(&[(0, 1), (1, 0), (1, 1), (0, 2), (2, 0), (2, 1)]);
        let (surge, unavailable) = budget.copied().filter(|_| is_guarded).unwrap_or((0, 1));
        let replicas = 1 + random.below(4);
        let group = usize::try_from(random.below(replicas)).unwrap_or(0);
        let mut set = Wanted {
            replicas: replicas.cast_signed(),
            size: 2,
            surge,
            unavailable,
            ..Wanted::default()
        };
        let broken = match random.below(4) {
            0 if is_guarded => Some(Deed::Group(group, 0, Blow::Hold)),
            1 if is_guarded => Some(Deed::Group(group, 1, Blow::Hold)),
            2 if is_guarded => {
                set.more = json!({"leaderWorkerTemplate": {"maxGroupRestarts": 0}});
                Some(Deed::Group(group, 1, Blow::Delete))
            }
            _ => None,
        };
        let hash = random.chance(300);
        let set = if hash {
            crate::hash::identified(set)
        } else {
            set
        };
        Self {
            seed,
            set,
            hash,
            broken,
            edit,
        }
    }

    /// Builds the world. In half of them, requests fail and the manager crashes.
    pub fn setup(&self) -> Setup {
        let mut deeds = vec![Deed::Apply(Box::new(self.set.clone())), Deed::Wait(600)];
        deeds.extend(self.broken.clone());
        deeds.push(Deed::Wait(600));
        let workload = key(
            if self.hash {
                Kind::Deployment
            } else {
                Kind::StatefulSet
            },
            "demo",
        );
        let restart =
            json!({"spec": {"template": {"metadata": {"annotations": {RESTARTED_AT: "1"}}}}});
        let scaled = Wanted {
            replicas: self.set.replicas + 2,
            image: "v2",
            ..self.set.clone()
        };
        deeds.extend(match self.edit {
            Edit::Image => vec![image("v2")],
            Edit::ImageAndScale => vec![Deed::Edit(scaled.manifest()["spec"].clone())],
            Edit::Split => {
                let group = json!({"size": 1});
                vec![Deed::Edit(
                    json!({"replicas": 2 * self.set.replicas, "leaderWorkerTemplate": group}),
                )]
            }
            Edit::TwoImages => vec![image("v2"), Deed::Wait(self.seed % 7), image("v3")],
            Edit::BadThenGood => vec![image(BROKEN), Deed::Wait(600), image("v2")],
            Edit::InvalidThenGood => vec![image(""), Deed::Wait(600), image("v2")],
            Edit::Restart => vec![Deed::AdmittedPatch(workload, restart)],
            Edit::RestartWithoutWebhook => vec![Deed::Patch(workload, restart)],
        });
        // `maxUnavailable: 0` needs room for one new group.
        let pods = 2 * self.set.replicas + i64::from(self.set.unavailable == 0);
        let pods = usize::try_from(pods).unwrap_or(0);
        let capacity = match self.edit {
            Edit::Split if self.seed.is_multiple_of(3) => Capacity::Quota(pods),
            Edit::Split => Capacity::Nodes(pods),
            _ => Capacity::Unlimited,
        };
        let is_faulty = self.seed.is_multiple_of(2) && self.edit != Edit::RestartWithoutWebhook;
        Setup {
            seed: self.seed,
            deeds,
            faults: Faults {
                crash: 2,
                error: 20,
                lost_answer: 15,
                coalesce: 300,
                ..Faults::default()
            },
            fault_steps: if is_faulty { 3000 } else { 0 },
            gate: self.seed % 4 < 2,
            ending: 2,
            capacity,
            hash: self.hash,
            ..Setup::default()
        }
    }

    /// Checks that the rollout kept its budget and replaced every group.
    pub fn judge(&self, world: &World) -> Result<(), String> {
        self.kept_budget(&world.store)?;
        let store = &world.store;
        let lws = store
            .get(&key(Kind::LeaderWorkerSet, "demo"))
            .ok_or("the set is gone")?;
        let done = whole_groups(store.list(Kind::Pod).map(|(_, pod)| &**pod), |pod| {
            serves(pod) && matches_spec(pod, lws) && !awaits_restart(store, pod)
        });
        if done != number(lws, "/spec/replicas") {
            return Err(format!(
                "the rollout ended with {done} ready, updated groups"
            ));
        }
        match store.all().find(|(_, object)| {
            label(object, labels::ROLE) == "leader"
                && !annotation(object, names::ROLLOUT_BASELINE).is_empty()
        }) {
            Some((key, _)) => Err(format!("{key} still has a baseline")),
            None => Ok(()),
        }
    }

    /// Checks that from the first edit on, as many groups serve as the budget requires, or as did
    /// at that time.
    fn kept_budget(&self, store: &Store) -> Result<(), String> {
        let mut pods = BTreeMap::new();
        let mut floor = None;
        let mut is_invalid = false;
        for commit in store.log() {
            match (commit.key.kind, commit.change) {
                (Kind::Pod, Change::Deleted) => pods.remove(&commit.key),
                (Kind::Pod, _) => pods.insert(&commit.key, &*commit.object),
                _ => None,
            };
            if commit.key.kind == Kind::LeaderWorkerSet {
                let template = &commit.object["spec"]["leaderWorkerTemplate"]["workerTemplate"];
                is_invalid = text(template, IMAGE) == Some("");
            }
            if is_invalid && commit.key.kind == Kind::Pod && is_terminating(&commit.object) {
                return Err(format!(
                    "{} was deleted for an invalid template",
                    commit.key
                ));
            }
            let serving = whole_groups(pods.values().copied(), serves);
            if commit.by == "user" && commit.key.kind != Kind::Pod && commit.before.is_some() {
                floor.get_or_insert(serving.min(self.set.replicas - self.set.unavailable));
            }
            if let Some(floor) = floor.filter(|floor| serving < *floor) {
                let (by, key, version) = (commit.by, &commit.key, commit.version);
                return Err(format!(
                    "{serving} groups serve instead of {floor} after {by} wrote {key} at {version}"
                ));
            }
        }
        floor.map(drop).ok_or_else(|| "no edit was made".to_owned())
    }
}

/// Checks that at rest the status counts no group as updated whose pods differ from the spec.
pub(crate) fn check_updated(store: &Store, lws: &Value) -> Result<(), Violation> {
    let pods = store.list(Kind::Pod).map(|(_, pod)| &**pod);
    let pods = pods.filter(|pod| lws["metadata"]["name"] == label(pod, labels::NAME));
    let matches = |pod: &&Value| matches_spec(pod, lws) && !awaits_restart(store, pod);
    let matching = groups(pods).filter(|pods| pods.iter().all(matches)).count();
    let updated = number(lws, "/status/updatedReplicas");
    let is_current =
        number(lws, "/status/observedGeneration") == number(lws, "/metadata/generation");
    if is_current && usize::try_from(updated).is_ok_and(|updated| updated > matching) {
        let text = format!("{updated} groups are reported as updated, {matching} match the spec");
        return Err(violated("updated", text));
    }
    Ok(())
}

/// Returns whether a pod or a template has the annotation of `kubectl rollout restart`.
pub(crate) fn is_restarted(pod: &Value) -> bool {
    !annotation(pod, RESTARTED_AT).is_empty()
}

/// Returns whether `pod` is a leader that predates a restart of its workload.
pub(crate) fn awaits_restart(store: &Store, pod: &Value) -> bool {
    let is_requested = [Kind::StatefulSet, Kind::Deployment]
        .into_iter()
        .filter_map(|kind| store.get(&key(kind, label(pod, labels::NAME))))
        .any(|workload| is_restarted(&workload["spec"]["template"]));
    is_requested && label(pod, labels::WORKER_INDEX) == "0" && !is_restarted(pod)
}

fn matches_spec(pod: &Value, lws: &Value) -> bool {
    let group = &lws["spec"]["leaderWorkerTemplate"];
    let own = group
        .get("leaderTemplate")
        .filter(|_| label(pod, labels::WORKER_INDEX) == "0");
    text(pod, IMAGE) == text(own.unwrap_or(&group["workerTemplate"]), IMAGE)
        && annotation(pod, names::SIZE).parse() == Ok(number(group, "/size"))
}

fn serves(pod: &Value) -> bool {
    is_ready(pod) && !is_terminating(pod)
}

fn groups<'a>(pods: impl Iterator<Item = &'a Value>) -> impl Iterator<Item = Vec<&'a Value>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for pod in pods {
        let group = (
            label(pod, labels::GROUP_INDEX),
            label(pod, labels::REVISION),
        );
        groups.entry(group).or_default().push(pod);
    }
    groups.into_values()
}

/// Counts the groups whose pods all exist and satisfy `holds`.
fn whole_groups<'a>(pods: impl Iterator<Item = &'a Value>, holds: impl Fn(&Value) -> bool) -> i64 {
    let whole = groups(pods).filter(|pods| {
        pods.iter()
            .all(|pod| holds(pod) && annotation(pod, names::SIZE).parse() == Ok(pods.len()))
    });
    i64::try_from(whole.count()).unwrap_or(i64::MAX)
}

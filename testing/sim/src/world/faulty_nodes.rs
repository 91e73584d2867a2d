//! Nodes with a broken GPU that stays advertised, images that fail, and the images that nodes
//! report.

use jiff::{SignedDuration, Timestamp};
use lws_api::names::ds_label;
use serde_json::{Value, json};

use super::World;
use crate::actors::kubelet::{
    self, CONTAINERS_READY, Event, GPU_FAULT_SECONDS, GpuFault, ImageFault,
};
use crate::actors::scheduler::{node_name, pods_on};
use crate::actors::{Write, is_leader, label, placement, restarts, uid};
use crate::apiserver::{Key, Kind, is_terminating};
use crate::invariants::objects::group_of;

/// The next effect of a faulty GPU or image on a pod.
enum Effect {
    /// The pod stays as it is.
    Stuck,
    /// An event is due from this time on.
    Due(Event, Timestamp),
}

impl World {
    /// Returns the next event of a pod, which a faulty GPU or image may cause or prevent.
    pub(super) fn next_pod_event(&self, pod: &Value) -> Option<Event> {
        match self.effect(pod) {
            Some(Effect::Stuck) => None,
            Some(Effect::Due(event, _)) => Some(event),
            None => kubelet::next(pod),
        }
    }

    /// Returns the time at which a faulty GPU or image makes a pod fail.
    pub(super) fn failure_time(&self, pod: &Value) -> Option<Timestamp> {
        match self.effect(pod)? {
            Effect::Due(_, time) => Some(time),
            Effect::Stuck => None,
        }
    }

    fn effect(&self, pod: &Value) -> Option<Effect> {
        if is_terminating(pod) {
            return self.unkillable.contains(uid(pod)).then_some(Effect::Stuck);
        }
        self.gpu_effect(pod).or_else(|| self.image_effect(pod))
    }

    /// Counts the crash of a pod against [`ImageFault::CrashesTimes`].
    pub(super) fn count_crash(&mut self, pod: &Value) {
        let image = pod["spec"]["containers"][0]["image"].as_str();
        if kubelet::next(pod) == Some(Event::Ready)
            && let Some(Some(fault)) = image.and_then(|image| self.image_faults.get_mut(image))
            && crashes(pod, *fault)
            && let ImageFault::CrashesTimes(times) = fault
        {
            *times -= 1;
        }
    }

    fn image_effect(&self, pod: &Value) -> Option<Effect> {
        let fault = match pod["spec"]["containers"][0]["image"].as_str()? {
            kubelet::CRASHING => ImageFault::Crashes,
            image => (*self.image_faults.get(image)?)?,
        };
        let bound = kubelet::bound_at(pod)?;
        match (fault, kubelet::next(pod)?) {
            (ImageFault::Unpullable, Event::Start)
                if pod["status"]["containerStatuses"].is_array() =>
            {
                Some(Effect::Stuck)
            }
            (ImageFault::Unpullable, Event::Start) => Some(Effect::Due(Event::FailPull, bound)),
            (ImageFault::Hangs, Event::Ready) => Some(Effect::Stuck),
            (_, Event::Ready) if restarts(pod) > 0 && fault != ImageFault::Unpullable => {
                Some(Effect::Stuck)
            }
            (_, Event::Ready) if crashes(pod, fault) => {
                let delay = SignedDuration::from_secs(self.setup.load_seconds / 2);
                Some(Effect::Due(Event::Restart, bound + delay))
            }
            _ => None,
        }
    }

    fn gpu_effect(&self, pod: &Value) -> Option<Effect> {
        let (_, fault) = self.gpu_faults.iter().find(|(node, fault)| match fault {
            GpuFault::LeaderExits => {
                let mut pods = pods_on(&self.store, node).map(|(_, it)| it);
                is_leader(pod)
                    && pods.any(|it| group_of(it) == group_of(pod) && !is_terminating(it))
            }
            _ => node_name(pod) == Some(**node),
        })?;
        if pod["status"]["phase"] != "Running" {
            return None;
        }
        let delay = SignedDuration::from_secs(GPU_FAULT_SECONDS as i64);
        let (bound, ready) = (
            kubelet::bound_at(pod)?,
            kubelet::true_since(pod, CONTAINERS_READY),
        );
        match (fault, ready) {
            (GpuFault::PodExits | GpuFault::LeaderExits, _) if restarts(pod) == 0 => {
                Some(Effect::Due(Event::Restart, bound + delay))
            }
            (GpuFault::StartHangs, Some(since)) => Some(Effect::Due(Event::Flap, since)),
            // The pod first becomes ready, and gets its readiness gate.
            (GpuFault::HangsOnceReady, None) if !self.has_been_ready(pod) => None,
            (GpuFault::HangsOnceReady, Some(since)) => match kubelet::next(pod) {
                Some(_) => None,
                None => Some(Effect::Due(Event::Flap, since + delay)),
            },
            _ => Some(Effect::Stuck),
        }
    }

    /// Returns whether an unready pod became so only after its load.
    fn has_been_ready(&self, pod: &Value) -> bool {
        let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
        let condition = conditions.find(|it| it["type"] == CONTAINERS_READY);
        let since = condition.and_then(|it| it["lastTransitionTime"].as_str()?.parse().ok());
        since >= self.load_time(pod)
    }

    /// Adds the image of a running pod to the status of its node, where the scheduler finds it.
    pub(super) fn report_image(&mut self, pod: &Key) {
        let Some(pod) = self
            .store
            .get(pod)
            .filter(|it| it["status"]["phase"] == "Running")
        else {
            return;
        };
        let key = Key::new(Kind::Node, "", node_name(pod).unwrap_or_default());
        if let Some(node) = self.store.get(&key)
            && !placement::has_image(node, pod)
        {
            let mut images = node["status"]["images"]
                .as_array()
                .cloned()
                .unwrap_or_default();
            images.push(json!({"names": [pod["spec"]["containers"][0]["image"]]}));
            self.write(
                "kubelet",
                Write::Status(key, json!({"status": {"images": images}})),
            );
        }
    }
}

/// Returns whether `fault` makes `pod` crash while it loads.
fn crashes(pod: &Value, fault: ImageFault) -> bool {
    match fault {
        ImageFault::Unpullable | ImageFault::Hangs => false,
        ImageFault::Crashes => is_leader(pod),
        ImageFault::CrashesTimes(times) => {
            times > 0 && is_leader(pod) && matches!(label(pod, ds_label::ROLE), "" | "a")
        }
    }
}

//! Performs the writes of Kubernetes controllers, the kubelet and users.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use lws_admission::pod::labeled_lws;
use lws_api::names::label::NAME;
use lws_api::names::{ds_label, label as names};
use lws_policies::faulty_nodes::AvoidedNodes;
use serde_json::{Value, json};

use super::nodes::OutageKind;
use super::{NODES, World, wall_time};
use crate::actors::capacity::Capacity;
use crate::actors::kubelet::Event;
use crate::actors::scheduler::pods_on;
use crate::actors::user::UserAction;
use crate::actors::{Write, controller, kubelet, label, node_autoscaler, number, uid, user};
use crate::apiserver::{Cascade, Deletion, Key, Kind, api, str_at};
use crate::go_client;

impl World {
    /// Performs a write as the client named `by`.
    pub(super) fn write(&mut self, by: &'static str, write: Write) {
        let rejects_pods = self.active_faults.pods_rejected > self.now;
        if let Write::Create(key, body) | Write::Generate(key, body) = &write {
            self.store.avoided_nodes = self.avoided_nodes(key, body).unwrap_or_default();
        }
        match write {
            // Apart from ReplicaSets, only the StatefulSet controller creates objects by name.
            Write::Create(key, body) if key.kind != Kind::ReplicaSet => {
                let workload = workload_key(&key, &body);
                let body = self.add_queue_gate(body);
                let is_rejected =
                    key.kind == Kind::Pod && (rejects_pods || self.denies_pod(&key, &body));
                let is_created =
                    !is_rejected && api::create(&mut self.store, by, key.clone(), body).is_ok();
                if !is_created && !is_rejected {
                    self.record_name_conflict(&workload, &key);
                }
                self.update_backoff(workload, is_created);
            }
            Write::Generate(key, body) => {
                let workload = workload_key(&key, &body);
                let is_created = !rejects_pods
                    && !self.denies_pod(&key, &body)
                    && api::generate(&mut self.store, by, &key, body).is_ok();
                self.update_backoff(workload, is_created);
            }
            // A failed write is recomputed from the new state in a later step.
            write => drop(write.perform(&mut self.store, by)),
        }
    }

    /// Asks the webhook of a manager, whose cache may be stale.
    fn avoided_nodes(&self, key: &Key, pod: &Value) -> Option<AvoidedNodes> {
        let cache = self.processes.iter().flatten().next()?.runtime.cache();
        let lws = cache.lws(&labeled_lws(pod, &key.namespace)?)?;
        Some(AvoidedNodes::of(
            lws,
            label(pod, names::REVISION),
            cache,
            self.store.now(),
        ))
    }

    /// Resets or doubles a workload's backoff, like client-go's default rate limiter.
    fn update_backoff(&mut self, workload: Key, is_created: bool) {
        if is_created {
            self.failed_creates.remove(&workload);
            return;
        }
        let (attempts, until) = self.failed_creates.entry(workload).or_default();
        *attempts += 1;
        *until = self.now + Duration::from_millis(5 << (*attempts).min(17));
    }

    /// Returns whether a pod's workload is backing off after a failed create.
    pub(super) fn is_backing_off(&self, key: &Key, pod: &Value) -> bool {
        let mut backoffs = self.failed_creates.iter();
        backoffs
            .any(|(workload, (_, until))| *until > self.now && *workload == workload_key(key, pod))
    }

    /// Records that a worker StatefulSet could not create a pod because its name is taken.
    fn record_name_conflict(&mut self, workload: &Key, pod: &Key) {
        let is_avoidable = self.store.get(workload).is_some_and(|workload| {
            let exempt = &self.history.planned_from_stale_cache;
            !exempt.contains(uid(workload))
                && controller(workload).is_some_and(|owner| owner["kind"] == "Pod")
        });
        // The manager does not wait for pods without a controller to be deleted, so conflicts with
        // them are not counted.
        let existing = self.store.get(pod);
        if is_avoidable && existing.is_some_and(|pod| controller(pod).is_some()) {
            let (name, now) = (pod.name.to_string(), self.now.as_secs());
            let last_minute = self.history.failed_creates.entry(name).or_default();
            last_minute.retain(|second| second + 60 > now);
            last_minute.push(now);
        }
    }

    /// Adds a third-party scheduling gate, as Kueue would, if `Setup::gated_from` selects the pod.
    fn add_queue_gate(&self, mut pod: Value) -> Value {
        // A leader has no group index label before admission, so use its ordinal.
        let index = match label(&pod, names::GROUP_INDEX) {
            "" => label(&pod, "apps.kubernetes.io/pod-index"),
            index => index,
        };
        let index = index.parse::<i64>();
        let from = self.setup.gated_from.unwrap_or(i64::MAX);
        if index.is_ok_and(|index| index >= from) {
            pod["spec"]["schedulingGates"] = json!([{"name": "example.com/queue"}]);
        }
        pod
    }

    /// Returns the time at which a terminating pod's containers exit.
    pub(super) fn exit_time(&self, key: &Key) -> Option<Duration> {
        let pod = self.store.get(key)?;
        let removed: Timestamp = str_at(pod, "/metadata/deletionTimestamp")?.parse().ok()?;
        let grace = number(pod, "/metadata/deletionGracePeriodSeconds");
        let deleted = removed - SignedDuration::from_secs(grace);
        let since_start =
            Duration::try_from(deleted.duration_since(wall_time(Duration::ZERO))).ok()?;
        let mut seconds = self.setup.termination_seconds;
        if self.setup.enforces_grace_periods {
            seconds = seconds.min(grace.unsigned_abs());
        }
        Some(since_start + Duration::from_secs(seconds))
    }

    /// Returns the exit times of all terminating pods.
    pub(super) fn exit_times(&self) -> Vec<Duration> {
        if self.setup.termination_seconds == 0 {
            return Vec::new();
        }
        let pods = self.store.list(Kind::Pod);
        pods.filter_map(|(key, _)| self.exit_time(key)).collect()
    }

    /// Returns the time at which a bound pod has loaded, if that takes any time.
    pub(super) fn load_time(&self, pod: &Value) -> Option<Timestamp> {
        if self.setup.load_seconds == 0 {
            return None;
        }
        let seconds = match self.setup.warm_load_seconds {
            Some(seconds) if self.loaded.contains(&model_and_node(pod)) => seconds,
            Some(_) | None => self.setup.load_seconds,
        };
        Some(kubelet::bound_at(pod)? + SignedDuration::from_secs(seconds))
    }

    /// Returns the next time at which a container has loaded or crashes, or a ReplicaSet counts a
    /// pod as available.
    pub(super) fn next_pod_timer(&self) -> Option<Duration> {
        let pods = || self.store.list(Kind::Pod).map(|(_, pod)| &**pod);
        let available = self
            .store
            .list(Kind::ReplicaSet)
            .map(|(_, rs)| number(rs, "/spec/minReadySeconds"))
            .filter(|seconds| *seconds > 0)
            .flat_map(|seconds| pods().filter_map(move |pod| kubelet::available_at(pod, seconds)));
        let times = available
            .chain(pods().filter_map(|pod| self.load_time(pod)))
            .chain(pods().filter_map(|pod| self.failure_time(pod)))
            .chain(pods().filter_map(kubelet::crash_time));
        let next = times.filter(|time| *time > self.store.now()).min()?;
        Duration::try_from(next.duration_since(wall_time(Duration::ZERO))).ok()
    }

    pub(super) fn kubelet(&mut self, key: &Key, event: Event) {
        let node = self.rng.choose(&NODES);
        let node = self.select_node(key, node).unwrap_or(node);
        if event == Event::Restart
            && let Some(pod) = self.store.get(key).cloned()
        {
            self.count_crash(&pod);
        }
        let pod = self.store.get(key);
        if event == Event::Ready && self.setup.warm_load_seconds.is_some() {
            self.loaded.extend(pod.map(|pod| model_and_node(pod)));
        }
        match pod.and_then(|pod| kubelet::write(key.clone(), pod, event, node, self.store.now())) {
            Some(write) => self.write("kubelet", write),
            None => self.store.finish_termination("kubelet", key),
        }
        if event == Event::Start && self.setup.node_capacity.is_some() {
            self.report_image(key);
        }
    }

    /// Sets the load that the autoscaler observes, as the number of groups that it needs.
    pub(super) fn set_load(&mut self, groups: i64) {
        self.load = Some(groups);
        // Invalidate the cached actions, which changed without a write.
        self.cached_actions.0 = 0;
    }

    pub(super) fn user_action(&mut self, user_action: UserAction) {
        let now = self.now;
        let after = |seconds| now + Duration::from_secs(seconds);
        match user_action {
            UserAction::Apply(spec) => {
                api::create(&mut self.store, "user", user::demo(), spec.manifest())
                    .expect("the scenario's manifest is valid");
            }
            UserAction::Edit(spec) => self.user_patch(&user::demo(), &json!({"spec": spec})),
            UserAction::Patch(key, patch) => self.write("user", Write::Patch(key, patch)),
            UserAction::AdmittedPatch(key, patch) => self.user_patch(&key, &patch),
            UserAction::WriteBack(key) => {
                if let Some(set) = self.store.get(&key).cloned() {
                    let spec =
                        go_client::replacement(&set["spec"], &go_client::write_back(&set)["spec"]);
                    api::patch(&mut self.store, "user", &key, &json!({"spec": spec}))
                        .expect("an equivalent spec is valid");
                }
            }
            UserAction::EditChildren(edit) => {
                for (key, patch) in edit.patches(&self.store) {
                    self.user_patch(&key, &patch);
                }
            }
            UserAction::SetWebhook(webhook) => self.store.set_foreign_webhook(webhook),
            UserAction::Create(key, body) => drop(api::create(&mut self.store, "user", key, body)),
            UserAction::Delete(key, cascade, grace) => self.delete("user", &key, cascade, grace),
            UserAction::Wait(seconds) => self.wait_until = after(seconds),
            UserAction::StallWatch(kind, seconds) => {
                for manager in self.processes.iter_mut().flatten() {
                    manager.stalled.insert(kind, after(seconds));
                }
            }
            UserAction::Pod(key, event) => self.kubelet(&key, event),
            UserAction::DisruptPod(group, worker, fault) => self.disrupt_pod(group, worker, fault),
            UserAction::CrashServingGroup(group, worker) => self.crash_serving_group(group, worker),
            UserAction::CrashLoadingLeader => self.crash_loading_leader(),
            UserAction::DisruptPodOn(node, fault) => self.disrupt_pod_on(node, fault),
            UserAction::BindInOrder(nodes) => self.bind_in_order(&nodes),
            UserAction::LoseNode(node, seconds) => {
                self.start_outage(node, OutageKind::Partition, seconds)
            }
            UserAction::DeleteNode(node) => {
                self.start_outage(node, OutageKind::Deletion, u32::MAX.into())
            }
            UserAction::BreakGpu(node, fault) => {
                self.gpu_faults.insert(node, fault);
                // Invalidate the cached actions, which changed without a write.
                self.cached_actions.0 = 0;
            }
            UserAction::OnUsedNode(nodes, action) => {
                let is_first = |pod: &Value| matches!(label(pod, ds_label::ROLE), "" | "a");
                let is_used = |node: &&str| pods_on(&self.store, node).any(|it| is_first(it.1));
                if let Some(node) = nodes.into_iter().find(is_used) {
                    self.user_action(action(node));
                }
            }
            UserAction::OnNodeOf(nodes, is_selected, action) => {
                let has_pod = |node: &&str| pods_on(&self.store, node).any(|it| is_selected(it.1));
                if let Some(node) = nodes.into_iter().find(has_pod) {
                    self.user_action(action(node));
                }
            }
            UserAction::SetImageFault(image, fault) => {
                self.image_faults.insert(image, fault);
                self.cached_actions.0 = 0;
            }
            UserAction::HangInDriver(node) => {
                let pods = pods_on(&self.store, node);
                self.unkillable
                    .extend(pods.map(|(_, pod)| uid(pod).to_owned()));
                self.cached_actions.0 = 0;
            }
            UserAction::CrashManager => self.crash_active_manager(),
            UserAction::UpgradeFrom(release) => self.upgrade_from(release),
            UserAction::StopManager => self.shut_down_active_manager(),
            UserAction::StopAllManagers(seconds) => self.stop_managers_until(after(seconds)),
            UserAction::Drain(node) => self.start_drain(node),
            UserAction::UncordonAfterDrain(node, seconds) => {
                self.drains.plan_return(node, Duration::from_secs(seconds))
            }
            UserAction::UpgradeNodes(nodes, at_once, boot) => {
                self.drains
                    .plan_upgrade(&nodes, at_once, Duration::from_secs(boot))
            }
            UserAction::UpgradePool(upgrade) => self.pool_upgrade.start(upgrade),
            UserAction::CancelDrain(node) => self.cancel_drain(node),
            UserAction::Drift(node) => self.write("user", node_autoscaler::drift(node)),
            UserAction::RejectPods(seconds) => self.active_faults.pods_rejected = after(seconds),
            UserAction::FailRequests(seconds) => self.active_faults.requests_fail = after(seconds),
            UserAction::SetLoad(groups) => self.set_load(groups),
            UserAction::SetCapacity(pods) => super::gangs::set_capacity(&mut self.store, &pods),
            UserAction::SetQuota(pods) => {
                self.setup.capacity = Capacity::Quota(pods);
                // The quota changes without a write.
                self.deletion_history.reset();
            }
            UserAction::EditDs(edit) => {
                if let Some((key, patch)) = edit.patch(&self.store) {
                    self.user_patch(&key, &patch);
                }
            }
            UserAction::Settle
            | UserAction::Stop
            | UserAction::Until(_)
            | UserAction::UntilPoolUpgraded
            | UserAction::UntilAvailable
            | UserAction::UntilProtected
            | UserAction::UntilRolloutStep(_) => {}
        }
    }

    fn user_patch(&mut self, key: &Key, patch: &Value) {
        // Random edits are often invalid, so rejections are ignored.
        let _ = api::patch(&mut self.store, "user", key, patch);
    }

    pub(super) fn delete(
        &mut self,
        by: &'static str,
        key: &Key,
        cascade: Cascade,
        grace: Option<i64>,
    ) {
        let deletion = Deletion {
            cascade,
            grace,
            ..Deletion::default()
        };
        self.write(by, Write::Delete(key.clone(), deletion));
    }
}

/// Returns the key of the ReplicaSet or StatefulSet that controls an object.
fn workload_key(key: &Key, object: &Value) -> Key {
    let owner = controller(object).unwrap_or(&Value::Null);
    let kind = match owner["kind"].as_str() {
        Some("ReplicaSet") => Kind::ReplicaSet,
        _ => Kind::StatefulSet,
    };
    let name = owner["name"].as_str().unwrap_or_default();
    Key::new(kind, &key.namespace, name)
}

/// Returns the namespace of a pod, its role or else its set, and its node.
fn model_and_node(pod: &Value) -> [String; 3] {
    let labels = &pod["metadata"]["labels"];
    let model = labels.get(ds_label::ROLE).unwrap_or(&labels[NAME]);
    [
        &pod["metadata"]["namespace"],
        model,
        &pod["spec"]["nodeName"],
    ]
    .map(Value::to_string)
}

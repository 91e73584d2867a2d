//! A missing RBAC permission is logged and blocks only the work that needs it, until it is granted.

use anyhow::{Context, Result};
use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::rbac::v1::{ClusterRole, PolicyRule};
use kube::Api;
use kube::api::PostParams;
use lws_e2e::{DsBuilder, Kind, LwsBuilder, TestContext, on_own_cluster, wait_for};
use lws_testenv::MANAGER_USER;
use serde_json::{Value, json};

const ROLE: &str = "lws-manager-role";

struct Right {
    group: &'static str,
    /// The resource, or `resource/subresource`.
    resource: &'static str,
    verb: &'static str,
}

const fn right(group: &'static str, resource: &'static str, verb: &'static str) -> Right {
    Right {
        group,
        resource,
        verb,
    }
}

const SETS: &str = "leaderworkerset.x-k8s.io";
const ROLES: &str = "disaggregatedset.x-k8s.io";
const SCHEDULING: &str = "scheduling.k8s.io";
/// The permissions needed to bring up an Ordinal LeaderWorkerSet. The following lists add those for
/// Hash identity, gang scheduling and a DisaggregatedSet.
const ORDINAL: [Right; 4] = [
    right("apps", "controllerrevisions", "create"),
    right("apps", "statefulsets", "create"),
    right("", "services", "create"),
    right(SETS, "leaderworkersets/status", "patch"),
];
const HASH: [Right; 3] = [
    right("apps", "deployments", "create"),
    right("", "pods", "patch"),
    right("", "pods/status", "patch"),
];
const GANG: [Right; 2] = [
    right(SCHEDULING, "workloads", "create"),
    right(SCHEDULING, "podgroups", "create"),
];
const DISAGGREGATED: [Right; 3] = [
    right(ROLES, "disaggregatedsetrolescalers", "create"),
    right(SETS, "leaderworkersets", "create"),
    right(ROLES, "disaggregatedsets/status", "patch"),
];

impl Right {
    fn is_in(&self, rule: &PolicyRule) -> bool {
        let has = |list: &Option<Vec<String>>, entry: &str| {
            list.iter().flatten().any(|found| found == entry)
        };
        has(&rule.api_groups, self.group)
            && has(&rule.resources, self.resource)
            && rule.verbs.iter().any(|verb| verb == self.verb)
    }

    /// Returns `rules` with only this permission removed.
    fn taken_from(&self, rules: &[PolicyRule]) -> Vec<PolicyRule> {
        let (with, mut left): (Vec<_>, Vec<_>) =
            rules.iter().cloned().partition(|rule| self.is_in(rule));
        for rule in with {
            let (this, others): (Vec<_>, Vec<_>) = rule
                .resources
                .iter()
                .flatten()
                .cloned()
                .partition(|resource| resource == self.resource);
            let mut verbs = rule.verbs.clone();
            verbs.retain(|verb| verb != self.verb);
            left.push(PolicyRule {
                resources: Some(this),
                verbs,
                ..rule.clone()
            });
            left.push(PolicyRule {
                resources: Some(others),
                ..rule
            });
        }
        left.retain(|rule| rule.resources.as_ref().is_none_or(|some| !some.is_empty()));
        left
    }

    /// Returns the API server's Forbidden message, escaped as in the manager's log.
    fn refusal(&self) -> String {
        format!(r#"cannot {} resource \"{}\""#, self.verb, self.resource)
    }

    async fn is_held(&self, ctx: &TestContext) -> Result<bool> {
        let (resource, subresource) = self.resource.split_once('/').unwrap_or((self.resource, ""));
        let attributes = json!({
            "namespace": ctx.namespace(), "group": self.group, "resource": resource,
            "subresource": subresource, "verb": self.verb,
        });
        let review = json!({
            "metadata": {}, "spec": {"user": MANAGER_USER, "resourceAttributes": attributes},
        });
        let reviews: Api<SubjectAccessReview> = Api::all(ctx.client());
        let review = reviews
            .create(&PostParams::default(), &serde_json::from_value(review)?)
            .await?;
        Ok(review.status.context("the review has no status")?.allowed)
    }
}

/// Replaces the rules of the manager's ClusterRole.
async fn allow(ctx: &TestContext, rules: &[PolicyRule]) -> Result<()> {
    let roles: Api<ClusterRole> = Api::all(ctx.client());
    let mut role = roles.get(ROLE).await?;
    role.rules = Some(rules.to_vec());
    roles.replace(ROLE, &PostParams::default(), &role).await?;
    Ok(())
}

/// Revokes a permission and returns the previous rules.
async fn take_away(ctx: &TestContext, lost: &Right) -> Result<Vec<PolicyRule>> {
    let roles: Api<ClusterRole> = Api::all(ctx.client());
    let rules = roles.get(ROLE).await?.rules.context("rules")?;
    allow(ctx, &lost.taken_from(&rules)).await?;
    wait_for("the permission is revoked", async || {
        Ok(!lost.is_held(ctx).await?)
    })
    .await?;
    Ok(rules)
}

/// Creates `object` while a permission is revoked, waits for the logged error, and restores it.
async fn lacking(ctx: &TestContext, lost: &Right, object: Value) -> Result<()> {
    let rules = take_away(ctx, lost).await?;
    let what = lost.refusal();
    let told = ctx.manager_log().len();
    ctx.create(object).await?;
    wait_for(&format!("the manager logs: {what}"), async || {
        let log = ctx.manager_log();
        Ok(log.iter().skip(told).any(|line| line.contains(&what)))
    })
    .await?;
    assert!(
        ctx.state().is_available("before"),
        "{what}: an unrelated object became unavailable"
    );
    allow(ctx, &rules).await
}

#[tokio::test]
async fn missing_permission_is_logged_and_affects_nothing_else() -> Result<()> {
    on_own_cluster("rbac", async |ctx| {
        ctx.create_and_wait(LwsBuilder::new("before", 1, 2)).await?;
        let before = ctx.state().all_uids("before");
        for (number, lost) in ORDINAL.iter().enumerate() {
            let name = format!("ordinal-{number}");
            lacking(ctx, lost, LwsBuilder::new(&name, 1, 2).json()).await?;
            ctx.wait_for_available(&name).await?;
        }
        for (number, lost) in HASH.iter().enumerate() {
            let name = format!("hash-{number}");
            let set = LwsBuilder::new(&name, 1, 2).spec(json!({"groupIdentity": "Hash"}));
            lacking(ctx, lost, set.json()).await?;
            ctx.wait_for_available(&name).await?;
        }
        for (number, lost) in GANG.iter().enumerate() {
            let name = format!("gang-{number}");
            let set = LwsBuilder::new(&name, 1, 2).spec(json!({"scheduling": {}}));
            lacking(ctx, lost, set.json()).await?;
            ctx.wait_for_available(&name).await?;
        }
        for (number, lost) in DISAGGREGATED.iter().enumerate() {
            let name = format!("roles-{number}");
            let external = json!({"scaling": {"mode": "External"}, "spec": {"replicas": null}});
            let roles = DsBuilder::new(&name, &[("prefill", 1), ("decode", 1)]);
            let roles = roles.role("prefill", external);
            lacking(ctx, lost, roles.into()).await?;
            let what = format!("{name} is available");
            ctx.wait_for(&what, |state| state.is_ds_available(&name))
                .await?;
        }
        assert_eq!(ctx.state().all_uids("before"), before);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn blocked_work_resumes_when_the_permission_is_granted() -> Result<()> {
    on_own_cluster("late-rbac", async |ctx| {
        a_failed_group_is_made_anew(ctx).await?;
        manager_is_unready_until_it_may_list(ctx).await
    })
    .await
}

async fn a_failed_group_is_made_anew(ctx: &TestContext) -> Result<()> {
    let lost = right("", "pods", "delete");
    ctx.create_and_wait(LwsBuilder::new("demo", 1, 2)).await?;
    let old = ctx.state().uids("demo", 0);
    let rules = take_away(ctx, &lost).await?;
    ctx.delete(Kind::Pod, "demo-0-1").await?;
    wait_for("the denial is logged", async || {
        let what = lost.refusal();
        Ok(ctx.manager_log().iter().any(|line| line.contains(&what)))
    })
    .await?;
    allow(ctx, &rules).await?;
    ctx.wait_for("the group is recreated", |state| {
        state.is_replaced("demo", 0, &old)
    })
    .await?;
    ctx.wait_for_available("demo").await
}

async fn manager_is_unready_until_it_may_list(ctx: &TestContext) -> Result<()> {
    let lost = right("apps", "replicasets", "list");
    let rules = take_away(ctx, &lost).await?;
    ctx.env().terminate_manager()?;
    let manager = ctx.env().spawn_manager()?;
    wait_for("the denial is logged", async || {
        Ok(ctx.env().manager_log().contains(&lost.refusal()))
    })
    .await?;
    assert!(manager.is_running() && !manager.is_ready());
    allow(ctx, &rules).await?;
    wait_for("the manager is ready", async || Ok(manager.is_ready())).await
}

#[tokio::test]
async fn manager_can_update_only_its_own_lease_and_webhook_configurations() -> Result<()> {
    on_own_cluster("named-rbac", async |ctx| {
        let admission = "admissionregistration.k8s.io";
        let reviews: Api<SubjectAccessReview> = Api::all(ctx.client());
        for (group, resource, namespace, own) in [
            (
                admission,
                "mutatingwebhookconfigurations",
                "",
                "lws-mutating-webhook-configuration",
            ),
            (
                admission,
                "validatingwebhookconfigurations",
                "",
                "lws-validating-webhook-configuration",
            ),
            (
                "coordination.k8s.io",
                "leases",
                "lws-system",
                "b8b2488c.x-k8s.io",
            ),
        ] {
            for name in [own, "other"] {
                let review = json!({"spec": {"user": MANAGER_USER, "resourceAttributes": {
                    "verb": "update", "group": group, "resource": resource,
                    "namespace": namespace, "name": name,
                }}});
                let review = reviews
                    .create(&PostParams::default(), &serde_json::from_value(review)?)
                    .await?;
                let status = review.status.context("the review has no status")?;
                assert_eq!(status.allowed, name == own, "{resource}/{name}");
            }
        }
        Ok(())
    })
    .await
}

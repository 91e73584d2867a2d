//! Recovery after the API server temporarily rejects the controller's writes.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::time::Duration;

use anyhow::Result;
use lws_e2e::{Kind, LwsBuilder, TestContext, on_shared_cluster, wait_for};
use lws_testenv::MANAGER_USER;
use serde_json::{Value, json};

/// The time for which the creates are denied.
const DENIAL_PERIOD: Duration = Duration::from_secs(10);

/// Installs an admission policy that denies the manager's creates of `resource` in the namespace.
/// It also denies a ConfigMap named `probe`, which shows when the policy has taken effect.
async fn deny_creates(ctx: &TestContext, group: &str, resource: &str) -> Result<()> {
    let name = ctx.namespace();
    let object = |kind: &str, spec: Value| {
        let version = "admissionregistration.k8s.io/v1";
        json!({"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec})
    };
    let rules = [(group, resource), ("", "configmaps")].map(|(group, resource)| {
        json!({
            "apiGroups": [group], "apiVersions": ["*"], "operations": ["CREATE"],
            "resources": [resource],
        })
    });
    let is_other_user = format!("request.userInfo.username != '{MANAGER_USER}'");
    let policy = json!({
        "failurePolicy": "Fail",
        "matchConstraints": {"resourceRules": rules},
        "validations": [
            {"expression": is_other_user, "message": "blocked by the test"},
            {"expression": "object.metadata.name != 'probe'"},
        ],
    });
    let namespace = json!({"matchLabels": {"kubernetes.io/metadata.name": name}});
    let binding = json!({
        "policyName": name,
        "validationActions": ["Deny"],
        "matchResources": {"namespaceSelector": namespace},
    });
    ctx.env().target().apply(&[
        object("ValidatingAdmissionPolicy", policy),
        object("ValidatingAdmissionPolicyBinding", binding),
    ])?;
    let probe = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "probe"}});
    wait_for("the API server has loaded the policy", async || {
        Ok(ctx.expect_create_denied(probe.clone()).await.is_ok())
    })
    .await
}

/// Checks that the controller backs off and reports the error while creates of `resource` are
/// denied, and converges once they are allowed.
async fn check_recovery(group: &str, resource: &str) -> Result<()> {
    on_shared_cluster(async |ctx| {
        deny_creates(ctx, group, resource).await?;
        let log = ctx.env().audit_log();
        let position = log.position()?;
        ctx.create(LwsBuilder::new("demo", 2, 2)).await?;
        tokio::time::sleep(DENIAL_PERIOD).await;
        let rejected = log
            .since(position)?
            .into_iter()
            .filter(|request| request.namespace == ctx.namespace())
            .filter(|request| request.is_from_manager() && request.resource == resource)
            .filter(|request| request.code >= 400)
            .count();
        assert!(
            (1..30).contains(&rejected),
            "{rejected} attempts in {DENIAL_PERIOD:?}"
        );
        assert_eq!(
            ctx.state().lws("demo").true_conditions(),
            ["Progressing", "Reconciling", "ReplicaFailure"]
        );
        let has_event = ctx
            .state()
            .has_event("Warning", "FailedCreate", "blocked by the test");
        let kinds = "validatingadmissionpolicybinding,validatingadmissionpolicy";
        ctx.kubectl(&["delete", kinds, ctx.namespace()]).await?;
        assert!(has_event, "no event reports the rejected {resource}");
        ctx.wait_for_available("demo").await?;
        ctx.wait_for_steady_state().await?;
        let state = ctx.state();
        assert_eq!(state.revisions_of("demo").len(), 1);
        assert_eq!(state.pods_of("demo").count(), 4);
        assert!(state.has(Kind::Service, "demo"));
        Ok(())
    })
    .await
}

#[tokio::test]
async fn recovers_from_rejected_revisions() -> Result<()> {
    check_recovery("apps", "controllerrevisions").await
}

#[tokio::test]
async fn recovers_from_rejected_services() -> Result<()> {
    check_recovery("", "services").await
}

#[tokio::test]
async fn recovers_from_rejected_stateful_sets() -> Result<()> {
    check_recovery("apps", "statefulsets").await
}

//! Recovery after the API server temporarily rejects the controller's writes.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::time::Duration;

use anyhow::Result;
use k8s_openapi::api::admissionregistration::v1::{
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding,
};
use kube::api::{Api, DeleteParams, Patch, PatchParams};
use lws_e2e::{Kind, LwsBuilder, TestContext, on_shared_cluster, wait_for};
use serde_json::json;

const BLOCKED: Duration = Duration::from_secs(10);

/// An admission policy that denies the manager's creates of one resource in the test namespace.
struct DenyPolicy<'a> {
    ctx: &'a TestContext,
    policies: Api<ValidatingAdmissionPolicy>,
    bindings: Api<ValidatingAdmissionPolicyBinding>,
}

impl<'a> DenyPolicy<'a> {
    async fn install(ctx: &'a TestContext, group: &str, resource: &str) -> Result<Self> {
        let block = Self {
            ctx,
            policies: Api::all(ctx.client()),
            bindings: Api::all(ctx.client()),
        };
        let name = ctx.namespace();
        let force = PatchParams::apply("e2e").force();
        let policy = json!({
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingAdmissionPolicy",
            "metadata": {"name": name},
            "spec": {
                "failurePolicy": "Fail",
                "matchConstraints": {"resourceRules": [{
                    "apiGroups": [group],
                    "apiVersions": ["*"],
                    "operations": ["CREATE"],
                    "resources": [resource],
                }, {
                    "apiGroups": [""],
                    "apiVersions": ["v1"],
                    "operations": ["CREATE"],
                    "resources": ["configmaps"],
                }]},
                "validations": [{
                    "expression": "request.userInfo.username != 'system:serviceaccount:lws-system:lws-controller-manager'",
                    "message": "blocked by the test",
                }, {
                    "expression": "object.metadata.name != 'probe'",
                }],
            },
        });
        block
            .policies
            .patch(name, &force, &Patch::Apply(policy))
            .await?;
        let binding = json!({
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingAdmissionPolicyBinding",
            "metadata": {"name": name},
            "spec": {
                "policyName": name,
                "validationActions": ["Deny"],
                "matchResources": {"namespaceSelector": {
                    "matchLabels": {"kubernetes.io/metadata.name": name},
                }},
            },
        });
        block
            .bindings
            .patch(name, &force, &Patch::Apply(binding))
            .await?;
        let probe = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "probe"}});
        wait_for("the API server has loaded the policy", async || {
            Ok(ctx.expect_create_denied(probe.clone()).await.is_ok())
        })
        .await?;
        Ok(block)
    }

    async fn remove(self) -> Result<()> {
        let now = DeleteParams::default();
        self.bindings.delete(self.ctx.namespace(), &now).await?;
        self.policies.delete(self.ctx.namespace(), &now).await?;
        Ok(())
    }
}

/// Checks that the controller backs off and reports the error while creates of `resource` are
/// denied, and converges once they are allowed.
async fn check_recovery(group: &str, resource: &str) -> Result<()> {
    on_shared_cluster(async |ctx| {
        let block = DenyPolicy::install(ctx, group, resource).await?;
        let log = ctx.env().audit_log();
        let position = log.position()?;
        ctx.create(LwsBuilder::new("demo", 2, 2)).await?;
        ctx.sleep(BLOCKED).await;
        let rejected = log
            .since(position)?
            .into_iter()
            .filter(|request| request.namespace == ctx.namespace())
            .filter(|request| request.is_from_manager() && request.resource == resource)
            .filter(|request| request.code >= 400)
            .count();
        assert!(
            (1..30).contains(&rejected),
            "{rejected} attempts in {BLOCKED:?}"
        );
        assert_eq!(
            ctx.state().lws("demo").true_conditions(),
            ["Progressing", "Reconciling", "ReplicaFailure"]
        );
        let has_event = ctx
            .state()
            .has_event("Warning", "FailedCreate", "blocked by the test");
        block.remove().await?;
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

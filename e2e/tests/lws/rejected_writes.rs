//! An API server that refuses the controller's writes for a while.

use std::time::Duration;

use anyhow::Result;
use k8s_openapi::api::admissionregistration::v1::{
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding,
};
use kube::api::{Api, DeleteParams, Patch, PatchParams};
use lws_e2e::{Kind, LwsBuilder, TestContext, on_shared_cluster};
use serde_json::json;

const BLOCKED: Duration = Duration::from_secs(10);

/// Refuses creates of a resource by the manager in the test's namespace.
struct Block<'a> {
    ctx: &'a TestContext,
    policies: Api<ValidatingAdmissionPolicy>,
    bindings: Api<ValidatingAdmissionPolicyBinding>,
}

impl<'a> Block<'a> {
    async fn of(ctx: &'a TestContext, group: &str, resource: &str) -> Result<Self> {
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
                }]},
                "validations": [{
                    "expression": "request.userInfo.username != 'system:serviceaccount:lws-system:lws-controller-manager'",
                    "message": "blocked by the test",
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
        // The API server takes a policy up within a second or so.
        ctx.sleep(Duration::from_secs(3)).await;
        Ok(block)
    }

    async fn lift(self) -> Result<()> {
        let now = DeleteParams::default();
        self.bindings.delete(self.ctx.namespace(), &now).await?;
        self.policies.delete(self.ctx.namespace(), &now).await?;
        Ok(())
    }
}

/// What must be true at the end of every run of C27.
fn assert_complete(ctx: &TestContext, set: &str) {
    let state = ctx.state();
    assert_eq!(state.revisions_of(set).len(), 1, "{set}");
    assert_eq!(state.pods_of(set).count(), 4, "{set}");
    assert!(state.has(Kind::Service, set), "{set}");
}

/// Creates a set while a resource is refused, looks at it, and lets it heal.
async fn heals(group: &str, resource: &str, noun: &str) -> Result<()> {
    on_shared_cluster(async |ctx| {
        let block = Block::of(ctx, group, resource).await?;
        let log = ctx.env().audit_log();
        let position = log.position()?;
        ctx.create(LwsBuilder::new("demo", 2, 2)).await?;
        ctx.sleep(BLOCKED).await;
        let refused = log
            .since(position)?
            .into_iter()
            .filter(|request| request.namespace == ctx.namespace())
            .filter(|request| request.is_from_manager() && request.resource == resource)
            .filter(|request| request.code >= 400)
            .count();
        assert!(
            (1..30).contains(&refused),
            "{refused} attempts in {BLOCKED:?}"
        );
        assert_eq!(
            ctx.state().lws("demo").true_conditions(),
            ["Progressing", "Reconciling", "ReplicaFailure"]
        );
        let told = ctx
            .state()
            .has_event("Warning", "FailedCreate", "blocked by the test");
        block.lift().await?;
        assert!(told, "refusals of a {noun} are told");
        ctx.wait_for_available("demo").await?;
        ctx.wait_for_steady_state().await?;
        assert_complete(ctx, "demo");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn c27_refused_revisions_heal() -> Result<()> {
    heals("apps", "controllerrevisions", "revision").await
}

#[tokio::test]
async fn c27_refused_services_heal() -> Result<()> {
    heals("", "services", "service").await
}

#[tokio::test]
async fn c27_refused_statefulsets_heal() -> Result<()> {
    heals("apps", "statefulsets", "statefulset").await
}

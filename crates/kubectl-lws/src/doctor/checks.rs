//! Evaluates the state of an installation, without I/O.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::admissionregistration::v1::WebhookClientConfig;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::ResourceExt;
use lws_model::Cause;
use lws_plan::denial::{WebhookCallError, WebhookFailure, is_by_metadata_protection};
use x509_parser::pem::Pem;

use super::installation::{CRDS, DryRunResult, Installation, MUTATING, VALIDATING};
use super::outcome::{Check, CheckStatus};
use super::permissions::Permission;
use super::{compute_domains, gang, webhook_rules};
use crate::cluster::NEEDS_MANAGE_METADATA;
use crate::manager::{Lookup, is_held, renewed};
use crate::objects::as_cached;

/// The webhook configurations of an installation, each with the webhooks that every set requires.
const WEBHOOKS: [(&str, &[&str]); 2] = [
    (MUTATING, &["mleaderworkerset.kb.io", "mpod.kb.io"]),
    (
        VALIDATING,
        &["vleaderworkerset.kb.io", "vdisaggregatedset.kb.io"],
    ),
];
/// The supported range of Kubernetes minor versions.
const MIN_MINOR: u32 = 34;
const MAX_MINOR: u32 = 38;
/// Remaining certificate lifetime below which a warning is shown.
const EXPIRY_WARNING: SignedDuration = SignedDuration::from_hours(14 * 24);

/// Runs all checks.
pub fn checks(installation: &Installation) -> Vec<Check> {
    let mut checks = vec![version(installation)];
    for (name, lookup) in CRDS.iter().zip(&installation.crds) {
        checks.push(crd(name, lookup));
        checks.extend(helm_ownership(name, lookup));
    }
    checks.extend(webhooks(installation));
    // The switch brings the webhooks and permissions of lws, so upstream need not have them.
    let is_upstream = installation.is_upstream();
    if !is_upstream {
        checks.push(webhook_rules::check(installation));
    }
    checks.push(check_dry_run("LWS webhook", &installation.lws_dry_run));
    checks.push(check_dry_run("pod webhook", &installation.pod_dry_run));
    checks.push(secret(installation));
    checks.push(manager(installation));
    checks.push(lease(installation));
    checks.push(duplicate_installations(installation));
    checks.push(gang::check(installation));
    checks.extend(compute_domains::check(installation));
    if !is_upstream {
        checks.push(permissions(installation));
    }
    checks
}

fn version(installation: &Installation) -> Check {
    let area = "Kubernetes version";
    let text = match &installation.version {
        Ok(text) => text,
        // Every user may read the version, so an error means that the API server is unreachable.
        Err(message) => {
            return Check::broken(area, format!("cannot be read: {message}"))
                .advise("check the kubeconfig and the connection to the API server");
        }
    };
    let minor = text
        .trim_start_matches('v')
        .split('.')
        .nth(1)
        .and_then(|minor| minor.parse::<u32>().ok());
    match minor {
        Some(minor) if minor < MIN_MINOR => Check::broken(area, text).advise(format!(
            "1.{MIN_MINOR} is the oldest supported version; upgrade the cluster"
        )),
        Some(minor) if minor > MAX_MINOR => {
            Check::warning(area, text).advise(format!("the newest tested version is 1.{MAX_MINOR}"))
        }
        Some(_) => Check::good(area, text),
        None => Check::unknown(area, text),
    }
}

fn crd(name: &str, lookup: &Lookup<CustomResourceDefinition>) -> Check {
    let area = "CRD";
    let crd = match lookup {
        Err(message) => return Check::unreadable(area, message),
        Ok(None) => {
            // Only the LeaderWorkerSet CRD is required. Older upstream releases lack the other
            // CRDs, which are added when switching to lws.
            let status = if name == CRDS[0] {
                Check::broken
            } else {
                Check::warning
            };
            return status(area, format!("{name} is missing"))
                .advise("kubectl apply --server-side -k crds/");
        }
        Ok(Some(crd)) => crd,
    };
    let conditions = crd
        .status
        .as_ref()
        .and_then(|status| status.conditions.as_deref());
    let is_established = conditions
        .unwrap_or_default()
        .iter()
        .any(|condition| condition.type_ == "Established" && condition.status == "True");
    let serves_v1 = crd
        .spec
        .versions
        .iter()
        .any(|version| version.name == "v1" && version.served);
    if is_established && serves_v1 {
        return Check::good(area, name);
    }
    Check::broken(area, format!("{name} does not serve v1"))
        .advise(format!("kubectl describe crd {name}"))
}

/// Warns if a Helm release owns the CRD, as with upstream's chart v0.7.0. A Helm upgrade would
/// delete that CRD and all its objects.
fn helm_ownership(name: &str, lookup: &Lookup<CustomResourceDefinition>) -> Option<Check> {
    let annotations = lookup.as_ref().ok()?.as_ref()?.annotations();
    let policy = annotations.get("helm.sh/resource-policy");
    if !annotations.contains_key("meta.helm.sh/release-name")
        || policy.is_some_and(|it| it == "keep")
    {
        return None;
    }
    let found = format!("Helm owns {name}, so an upgrade would delete it and all its objects");
    let advice = format!("kubectl annotate crd {name} helm.sh/resource-policy=keep");
    Some(Check::warning("CRD", found).advise(advice))
}

fn webhooks(installation: &Installation) -> Vec<Check> {
    let mutating = installation.mutating.as_ref().map(|found| {
        let hooks = found.as_ref()?.webhooks.iter().flatten();
        Some(
            hooks
                .map(|hook| (hook.name.as_str(), &hook.client_config))
                .collect::<Hooks<'_>>(),
        )
    });
    let validating = installation.validating.as_ref().map(|found| {
        let hooks = found.as_ref()?.webhooks.iter().flatten();
        Some(
            hooks
                .map(|hook| (hook.name.as_str(), &hook.client_config))
                .collect::<Hooks<'_>>(),
        )
    });
    // By default, the chart of upstream v1.0.0 has no webhook for DisaggregatedSets.
    let is_needed = |hook: &&str| !installation.is_upstream() || *hook != "vdisaggregatedset.kb.io";
    WEBHOOKS
        .iter()
        .zip([mutating, validating])
        .map(|((name, hooks), found)| {
            let hooks = Vec::from_iter(hooks.iter().copied().filter(is_needed));
            webhook_configuration(name, &hooks, found, installation.now)
        })
        .collect()
}

/// The name and client configuration of each webhook.
type Hooks<'a> = Vec<(&'a str, &'a WebhookClientConfig)>;

fn webhook_configuration(
    name: &str,
    expected: &[&str],
    found: Result<Option<Hooks<'_>>, &String>,
    now: Timestamp,
) -> Check {
    let area = "webhook configuration";
    let hooks = match found {
        Err(message) => return Check::unreadable(area, message),
        Ok(None) => {
            return Check::broken(area, format!("{name} is missing")).advise(
                "pods need the webhooks to join their groups; see docs/getting-started/install.md",
            );
        }
        Ok(Some(hooks)) => hooks,
    };
    for expected in expected {
        let Some((_, client)) = hooks.iter().find(|(name, _)| name == expected) else {
            return Check::broken(area, format!("{name} lacks {expected}"))
                .advise("reapply the manifests of this release");
        };
        let name = format!("{name}, {expected}");
        let Some(bundle) = client.ca_bundle.as_ref().filter(|pem| !pem.0.is_empty()) else {
            return Check::broken(area, format!("{name} has no caBundle")).advise(
                "the manager injects it at startup; with cert-manager, check the \
                 cert-manager.io/inject-ca-from annotation",
            );
        };
        let check = expiry_check(area, &name, &bundle.0, now);
        if check.status != CheckStatus::Good {
            return check;
        }
    }
    Check::good(area, name)
}

fn expiry_check(area: &'static str, name: &str, pem: &[u8], now: Timestamp) -> Check {
    let Some(not_after) = expiry(pem) else {
        return Check::broken(area, format!("{name}: not a certificate"))
            .advise("clear the value so that it is regenerated");
    };
    let left = not_after.duration_since(now);
    if left.is_negative() {
        Check::broken(area, format!("{name}: expired at {not_after}"))
            .advise("restart the manager, or renew the certificate with its issuer")
    } else if left < EXPIRY_WARNING {
        Check::warning(area, format!("{name}: expires at {not_after}"))
            .advise("check that certificate renewal is working")
    } else {
        Check::good(area, format!("{name}: valid until {not_after}"))
    }
}

/// Returns the expiry of the first certificate in a PEM chain.
fn expiry(pem: &[u8]) -> Option<Timestamp> {
    let pem = Pem::iter_from_buffer(pem).next()?.ok()?;
    let certificate = pem.parse_x509().ok()?;
    Timestamp::from_second(certificate.validity().not_after.timestamp()).ok()
}

fn check_dry_run(area: &'static str, result: &DryRunResult) -> Check {
    match result {
        DryRunResult::Mutated => Check::good(area, "responds and mutates objects"),
        DryRunResult::Unchanged => Check::broken(area, "was not called")
            .advise("check the rules and selectors of the webhook configurations"),
        DryRunResult::Rejected(message) if is_by_metadata_protection(message) => {
            Check::unknown(area, NEEDS_MANAGE_METADATA)
        }
        DryRunResult::Rejected(message) => match WebhookFailure::from_message(message) {
            Some(WebhookFailure::CallFailed(error)) => {
                Check::broken(area, message.as_str()).advise(webhook_advice(error))
            }
            // A denial shows that the webhook is reachable.
            Some(WebhookFailure::Denied) => Check::good(area, "responds"),
            None => Check::unknown(area, message.as_str()),
        },
    }
}

fn webhook_advice(error: WebhookCallError) -> &'static str {
    match error {
        WebhookCallError::Certificate => {
            "the API server does not trust the certificate; compare caBundle with the manager's Secret"
        }
        WebhookCallError::NoServer => "no manager is ready; check its pods and logs",
        WebhookCallError::Timeout => {
            "the API server cannot reach the manager; check network policies and firewalls for port 9443"
        }
        WebhookCallError::Other => "check the manager's logs",
    }
}

fn secret(installation: &Installation) -> Check {
    let area = "serving certificate";
    let secret = match &installation.secret {
        Err(message) => return Check::unreadable(area, message),
        Ok(None) => {
            return Check::unknown(
                area,
                "Secret lws-webhook-server-cert not found; the certificate may be managed externally",
            );
        }
        Ok(Some(secret)) => secret,
    };
    let data = secret.data.as_ref().and_then(|data| data.get("tls.crt"));
    match data.filter(|pem| !pem.0.is_empty()) {
        Some(pem) => expiry_check(area, "tls.crt", &pem.0, installation.now),
        None => Check::broken(area, "the Secret has no certificate")
            .advise("the manager generates it at startup; check its logs"),
    }
}

/// Checks that every manager replica is up to date and available. After a failed upgrade, the old
/// managers keep running and would pass all other checks.
fn manager(installation: &Installation) -> Check {
    let area = "manager";
    let namespace = &installation.namespace;
    let manager = match &installation.manager {
        Err(message) => return Check::unreadable(area, message),
        Ok(None) => {
            return Check::unknown(area, format!("no Deployment of the manager in {namespace}"))
                .advise("if it runs in another namespace, pass --system-namespace");
        }
        Ok(Some(manager)) => manager,
    };
    let status = manager.status.clone().unwrap_or_default();
    let desired = manager.spec.replicas.unwrap_or(1);
    let available = status.available_replicas.unwrap_or(0);
    let updated = status.updated_replicas.unwrap_or(0);
    let old = status.replicas.unwrap_or(0) - updated;
    let mut found = format!("{available} of {desired} replicas are available");
    if status.observed_generation < manager.metadata.generation {
        found = "the rollout has not started".to_owned();
    } else if old > 0 {
        found = format!("the rollout is incomplete (replicas: {old} old, {updated} new)");
    } else if available >= desired.max(1) {
        return Check::good(area, found);
    }
    let mut object = format!("deployment {}", manager.name_any());
    let mut conditions = status.conditions.into_iter().flatten();
    let failure = conditions.find(|it| it.type_.as_deref() == Some("ReplicaFailure"));
    if let Some(message) = failure.and_then(|it| it.message) {
        found = format!("{found}. Pods cannot be created: {message}");
    } else if let Some((name, cause)) = unready_manager(installation) {
        found = format!("{found}. {cause}");
        object = format!("pod {name}; kubectl -n {namespace} logs {name}");
    }
    Check::broken(area, found).advise(format!("kubectl -n {namespace} describe {object}"))
}

/// Returns the name of an unready pod of the manager, and why it is not ready.
fn unready_manager(installation: &Installation) -> Option<(String, String)> {
    let pods = installation.manager_pods.as_ref()?.iter();
    let pod = pods
        .filter_map(as_cached)
        .filter(|pod| !pod.ready && !pod.is_terminal() && !pod.meta.is_terminating())
        .max_by_key(Cause::of)?;
    let name = pod.key().name.to_string();
    let cause = match Cause::of(&pod) {
        Some(cause) => cause.describe(&pod),
        None if pod.has_restarted() => format!("Pod {name} has restarted and is not ready"),
        None => format!("Pod {name} is not ready"),
    };
    Some((name, cause))
}

fn lease(installation: &Installation) -> Check {
    let area = "leader election";
    let spec = match &installation.lease {
        Err(message) => return Check::unreadable(area, message),
        Ok(None) => {
            return Check::unknown(
                area,
                "Lease not found; leader election is disabled or no manager has started",
            );
        }
        Ok(Some(lease)) => lease.spec.clone().unwrap_or_default(),
    };
    let holder = spec.holder_identity.as_deref().unwrap_or_default();
    if holder.is_empty() {
        return Check::broken(area, "the Lease has no holder")
            .advise("start a manager and check its logs");
    }
    match renewed(&spec, installation.now) {
        Some((_, true)) => Check::good(area, format!("held by {holder}")),
        Some((age, false)) => Check::broken(
            area,
            format!("{holder} has not renewed the Lease for {age}s"),
        )
        .advise("the manager is down or cannot reach the API server; check its logs"),
        None => Check::unknown(area, format!("held by {holder}")),
    }
}

/// Detects managers in several namespaces. Each would hold its own Lease, so leader election does
/// not keep them from reconciling the same objects.
fn duplicate_installations(installation: &Installation) -> Check {
    let area = "installations";
    let leases = match &installation.leases {
        Err(message) => return Check::unreadable(area, message),
        Ok(leases) => leases,
    };
    let namespaces: Vec<_> = leases
        .iter()
        .filter(|lease| is_held(lease, installation.now))
        .filter_map(|lease| lease.metadata.namespace.as_deref())
        .collect();
    match namespaces.as_slice() {
        [] => Check::unknown(area, "no active manager in any namespace"),
        [one] => Check::good(area, format!("one, in {one}")),
        _ => Check::broken(
            area,
            format!("active managers in {}", namespaces.join(" and ")),
        )
        .advise(
            "they reconcile the same objects; delete only the Deployment of one, then reapply the \
             manifests of the other. Keep the CRDs: deleting them deletes every set",
        ),
    }
}

fn permissions(installation: &Installation) -> Check {
    let area = "permissions";
    let missing = match &installation.missing_permissions {
        Err(message) => return Check::unreadable(area, message),
        Ok(None) => {
            return Check::unknown(
                area,
                "skipped because the manager's ServiceAccount is unknown",
            );
        }
        Ok(Some(missing)) => missing,
    };
    if missing.is_empty() {
        return Check::good(area, "the manager has the required permissions");
    }
    let missing: Vec<String> = missing.iter().map(Permission::to_string).collect();
    Check::broken(area, format!("the manager cannot {}", missing.join(", "))).advise(
        "reapply the ClusterRoles of this release; for workloads and podgroups, omit the kustomize \
         component no-gang-scheduling; for manage-metadata, include the component metadata-protection",
    )
}

//! Evaluates the state of an installation, without I/O.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::ByteString;
use k8s_openapi::api::admissionregistration::v1::WebhookClientConfig;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use lws_api::names::{DS_GROUP, GROUP};
use serde::Serialize;
use x509_parser::pem::Pem;

use super::facts::{Facts, MUTATING, Trial, VALIDATING};
use super::gang;

/// The CRDs of an installation.
pub const CRDS: [&str; 3] = [
    "leaderworkersets.leaderworkerset.x-k8s.io",
    "disaggregatedsets.disaggregatedset.x-k8s.io",
    "disaggregatedsetrolescalers.disaggregatedset.x-k8s.io",
];
/// The webhooks of an installation.
const WEBHOOKS: [(&str, &[&str]); 2] = [
    (MUTATING, &["mleaderworkerset.kb.io", "mpod.kb.io"]),
    (
        VALIDATING,
        &["vleaderworkerset.kb.io", "vdisaggregatedset.kb.io"],
    ),
];
/// The supported range of Kubernetes minor versions.
const OLDEST: u32 = 34;
const NEWEST: u32 = 37;
/// Remaining certificate lifetime below which a warning is shown.
const SOON: SignedDuration = SignedDuration::from_hours(14 * 24);
/// Number of lease durations without renewal after which a Lease counts as abandoned.
const STALE: i64 = 2;

/// An RBAC permission.
pub struct Permission {
    pub group: &'static str,
    pub resource: &'static str,
    /// Empty for the main resource.
    pub subresource: &'static str,
    pub verb: &'static str,
}

const fn may(
    group: &'static str,
    resource: &'static str,
    subresource: &'static str,
    verb: &'static str,
) -> Permission {
    Permission {
        group,
        resource,
        subresource,
        verb,
    }
}

/// The permissions that the manager cannot work without.
pub const NEEDED: &[Permission] = &[
    may("", "pods", "", "watch"),
    may("", "pods", "", "patch"),
    may("", "pods", "", "delete"),
    may("", "pods", "status", "patch"),
    may("", "pods", "finalizers", "update"),
    may("", "namespaces", "", "watch"),
    may("", "nodes", "", "watch"),
    may("", "services", "", "create"),
    may("", "persistentvolumeclaims", "", "watch"),
    may("", "persistentvolumeclaims", "", "patch"),
    may("", "persistentvolumeclaims", "", "delete"),
    may("events.k8s.io", "events", "", "create"),
    may("apps", "statefulsets", "", "create"),
    may("apps", "statefulsets", "", "patch"),
    may("apps", "statefulsets", "", "delete"),
    may("apps", "controllerrevisions", "", "create"),
    may("apps", "controllerrevisions", "", "delete"),
    may("apps", "deployments", "", "patch"),
    may("apps", "replicasets", "", "watch"),
    may(GROUP, "leaderworkersets", "", "watch"),
    may(GROUP, "leaderworkersets", "", "create"),
    may(GROUP, "leaderworkersets", "status", "patch"),
    may(DS_GROUP, "disaggregatedsets", "", "watch"),
    may(DS_GROUP, "disaggregatedsets", "status", "patch"),
    may(DS_GROUP, "disaggregatedsetrolescalers", "", "create"),
    may("", "pods", "", "list"),
    may("", "services", "", "list"),
    may("", "services", "", "watch"),
    may("", "nodes", "", "list"),
    may("", "namespaces", "", "list"),
    may("", "persistentvolumeclaims", "", "list"),
    may("apps", "statefulsets", "", "list"),
    may("apps", "statefulsets", "", "watch"),
    may("apps", "deployments", "", "list"),
    may("apps", "deployments", "", "watch"),
    may("apps", "replicasets", "", "list"),
    may("apps", "controllerrevisions", "", "list"),
    may("apps", "controllerrevisions", "", "watch"),
    may(GROUP, "leaderworkersets", "", "list"),
    may(DS_GROUP, "disaggregatedsets", "", "list"),
    may(DS_GROUP, "disaggregatedsetrolescalers", "", "list"),
    may(DS_GROUP, "disaggregatedsetrolescalers", "", "watch"),
];

/// The outcome of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, strum::Display)]
#[strum(serialize_all = "camelCase")]
#[serde(rename_all = "camelCase")]
pub enum Verdict {
    Good,
    /// Works, but needs attention.
    Doubtful,
    /// Does not work. The command exits with 1.
    Broken,
    /// Could not be checked, or does not apply.
    Unknown,
}

/// One row of the report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Check {
    /// The checked component.
    pub area: &'static str,
    pub verdict: Verdict,
    /// The observed state.
    pub found: String,
    /// The suggested fix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
}

impl Check {
    pub fn new(area: &'static str, verdict: Verdict, found: impl Into<String>) -> Self {
        let found = found.into();
        Self {
            area,
            verdict,
            found,
            advice: None,
        }
    }

    pub fn advise(self, advice: impl Into<String>) -> Self {
        let advice = Some(advice.into());
        Self { advice, ..self }
    }

    /// Creates an inconclusive check for an object that could not be read.
    pub fn unreadable(area: &'static str, words: &str) -> Self {
        Self::new(area, Verdict::Unknown, format!("cannot be read: {words}"))
    }
}

/// Runs all checks.
pub fn checks(facts: &Facts) -> Vec<Check> {
    let mut checks = vec![version(facts)];
    checks.extend(crds(facts));
    checks.extend(webhooks(facts));
    checks.push(trial("LWS webhook", &facts.set_trial));
    checks.push(trial("pod webhook", &facts.pod_trial));
    checks.push(secret(facts));
    checks.push(manager(facts));
    checks.push(lease(facts));
    checks.push(installations(facts));
    checks.push(gang::check(facts));
    checks.push(access(facts));
    checks
}

fn version(facts: &Facts) -> Check {
    let area = "Kubernetes version";
    let text = match &facts.version {
        Ok(text) => text,
        Err(words) => return Check::unreadable(area, words),
    };
    let minor = text
        .trim_start_matches('v')
        .split('.')
        .nth(1)
        .and_then(|minor| minor.parse::<u32>().ok());
    match minor {
        Some(minor) if minor < OLDEST => Check::new(area, Verdict::Broken, text).advise(format!(
            "1.{OLDEST} is the oldest supported version; upgrade the cluster"
        )),
        Some(minor) if minor > NEWEST => Check::new(area, Verdict::Doubtful, text)
            .advise(format!("the newest tested version is 1.{NEWEST}")),
        Some(_) => Check::new(area, Verdict::Good, text),
        None => Check::new(area, Verdict::Unknown, text),
    }
}

fn crds(facts: &Facts) -> Vec<Check> {
    let area = "CRD";
    let found = CRDS
        .iter()
        .zip(&facts.crds)
        .map(|(name, looked)| match looked {
            Err(words) => Check::unreadable(area, words),
            Ok(None) => Check::new(area, Verdict::Broken, format!("{name} is missing"))
                .advise("kubectl apply --server-side -k crds/"),
            Ok(Some(crd)) => {
                let conditions = crd
                    .status
                    .iter()
                    .flat_map(|status| status.conditions.iter().flatten());
                let is_established = conditions
                    .into_iter()
                    .any(|c| c.type_ == "Established" && c.status == "True");
                let serves = crd
                    .spec
                    .versions
                    .iter()
                    .any(|version| version.name == "v1" && version.served);
                if is_established && serves {
                    Check::new(area, Verdict::Good, *name)
                } else {
                    Check::new(area, Verdict::Broken, format!("{name} does not serve v1"))
                        .advise(format!("kubectl describe crd {name}"))
                }
            }
        });
    found.collect()
}

fn webhooks(facts: &Facts) -> Vec<Check> {
    let mutating = facts.mutating.as_ref().map(|found| {
        let hooks = found.as_ref().map(|found| found.webhooks.iter().flatten());
        hooks.map(|hooks| {
            hooks
                .map(|hook| (hook.name.as_str(), &hook.client_config))
                .collect()
        })
    });
    let validating = facts.validating.as_ref().map(|found| {
        let hooks = found.as_ref().map(|found| found.webhooks.iter().flatten());
        hooks.map(|hooks| {
            hooks
                .map(|hook| (hook.name.as_str(), &hook.client_config))
                .collect()
        })
    });
    let found = WEBHOOKS.iter().zip([mutating, validating]);
    found
        .map(|((name, hooks), found)| configuration(name, hooks, found, facts.now))
        .collect()
}

type Hooks<'a> = Vec<(&'a str, &'a WebhookClientConfig)>;

fn configuration(
    name: &str,
    wanted: &[&str],
    found: Result<Option<Hooks<'_>>, &String>,
    now: Timestamp,
) -> Check {
    let area = "webhook configuration";
    let hooks = match found {
        Err(words) => return Check::unreadable(area, words),
        Ok(None) => {
            return Check::new(area, Verdict::Broken, format!("{name} is missing")).advise(
                "pods need the webhooks to join their groups; see docs/getting-started/install.md",
            );
        }
        Ok(Some(hooks)) => hooks,
    };
    for wanted in wanted {
        let Some((_, client)) = hooks.iter().find(|(name, _)| name == wanted) else {
            return Check::new(area, Verdict::Broken, format!("{name} lacks {wanted}"))
                .advise("reapply the manifests of this release");
        };
        if let Some(check) = bundle(
            area,
            &format!("{name}, {wanted}"),
            client.ca_bundle.as_ref(),
            now,
        ) {
            return check;
        }
    }
    Check::new(area, Verdict::Good, name)
}

/// Returns a failed check if a `caBundle` is missing, invalid or about to expire.
fn bundle(
    area: &'static str,
    name: &str,
    bundle: Option<&ByteString>,
    now: Timestamp,
) -> Option<Check> {
    let bundle = bundle.map(|bundle| bundle.0.as_slice()).unwrap_or_default();
    if bundle.is_empty() {
        let check = Check::new(area, Verdict::Broken, format!("{name} has no caBundle"));
        return Some(check.advise("the manager injects it at startup; with cert-manager, check the cert-manager.io/inject-ca-from annotation"));
    }
    expiry_check(area, name, bundle, now).filter(|check| check.verdict != Verdict::Good)
}

fn expiry_check(area: &'static str, name: &str, pem: &[u8], now: Timestamp) -> Option<Check> {
    let Some(end) = expiry(pem) else {
        return Some(
            Check::new(area, Verdict::Broken, format!("{name}: not a certificate"))
                .advise("clear the value so that it is regenerated"),
        );
    };
    let left = end.duration_since(now);
    Some(if left.is_negative() {
        Check::new(area, Verdict::Broken, format!("{name}: expired at {end}"))
            .advise("restart the manager, or renew the certificate with its issuer")
    } else if left < SOON {
        Check::new(area, Verdict::Doubtful, format!("{name}: expires at {end}"))
            .advise("check that certificate renewal is working")
    } else {
        Check::new(area, Verdict::Good, format!("{name}: valid until {end}"))
    })
}

/// Returns the expiry of the first certificate in a PEM chain.
fn expiry(pem: &[u8]) -> Option<Timestamp> {
    let pem = Pem::iter_from_buffer(pem).next()?.ok()?;
    let certificate = pem.parse_x509().ok()?;
    Timestamp::from_second(certificate.validity().not_after.timestamp()).ok()
}

fn trial(area: &'static str, trial: &Trial) -> Check {
    match trial {
        Trial::Completed => Check::new(area, Verdict::Good, "responds and mutates objects"),
        Trial::Untouched => Check::new(area, Verdict::Broken, "was not called")
            .advise("check the rules and selectors of the webhook configurations"),
        Trial::Refused(words) if words.contains("failed calling webhook") => {
            Check::new(area, Verdict::Broken, words.as_str()).advise(why_it_fails(words))
        }
        // A denial shows that the webhook is reachable.
        Trial::Refused(words) if words.contains("denied the request") => {
            Check::new(area, Verdict::Good, "responds")
        }
        Trial::Refused(words) => Check::new(area, Verdict::Unknown, words.as_str()),
    }
}

fn why_it_fails(words: &str) -> &'static str {
    if words.contains("x509") || words.contains("certificate") {
        "the API server does not trust the certificate; compare caBundle with the manager's Secret"
    } else if words.contains("no endpoints") || words.contains("connection refused") {
        "no manager is ready; check its pods and logs"
    } else if words.contains("deadline") || words.contains("timeout") {
        "the API server cannot reach the manager; check network policies and firewalls for port 9443"
    } else {
        "check the manager's logs"
    }
}

fn secret(facts: &Facts) -> Check {
    let area = "serving certificate";
    let secret = match &facts.secret {
        Err(words) => return Check::unreadable(area, words),
        Ok(None) => {
            return Check::new(
                area,
                Verdict::Unknown,
                "Secret lws-webhook-server-cert not found; the certificate may be managed externally",
            );
        }
        Ok(Some(secret)) => secret,
    };
    let data = secret.data.as_ref().and_then(|data| data.get("tls.crt"));
    let pem = data
        .map(|data| data.0.as_slice())
        .filter(|pem| !pem.is_empty());
    let check = pem.and_then(|pem| expiry_check(area, "tls.crt", pem, facts.now));
    check.unwrap_or_else(|| {
        Check::new(area, Verdict::Broken, "the Secret has no certificate")
            .advise("the manager generates it at startup; check its logs")
    })
}

fn manager(facts: &Facts) -> Check {
    let area = "manager";
    let namespace = &facts.namespace;
    let manager = match &facts.manager {
        Err(words) => return Check::unreadable(area, words),
        Ok(None) => {
            return Check::new(
                area,
                Verdict::Unknown,
                format!("no Deployment lws-controller-manager in {namespace}"),
            )
            .advise("if it runs in another namespace, pass --system-namespace");
        }
        Ok(Some(manager)) => manager,
    };
    let available = manager
        .status
        .as_ref()
        .and_then(|status| status.available_replicas)
        .unwrap_or_default();
    let wanted = manager.spec.replicas.unwrap_or(1);
    let found = format!("{available} of {wanted} replicas are available");
    match available {
        0 => Check::new(area, Verdict::Broken, found).advise(format!(
            "kubectl -n {namespace} describe deployment lws-controller-manager"
        )),
        some if some < wanted => Check::new(area, Verdict::Doubtful, found),
        _ => Check::new(area, Verdict::Good, found),
    }
}

fn lease(facts: &Facts) -> Check {
    let area = "leader election";
    let spec = match &facts.lease {
        Err(words) => return Check::unreadable(area, words),
        Ok(None) => {
            return Check::new(
                area,
                Verdict::Unknown,
                "Lease not found; leader election is disabled or no manager has started",
            );
        }
        Ok(Some(lease)) => lease.spec.clone().unwrap_or_default(),
    };
    let holder = spec.holder_identity.as_deref().unwrap_or_default();
    if holder.is_empty() {
        return Check::new(area, Verdict::Broken, "the Lease has no holder")
            .advise("start a manager and check its logs");
    }
    match renewed(&spec, facts.now) {
        Some((_, true)) => Check::new(area, Verdict::Good, format!("held by {holder}")),
        Some((age, false)) => Check::new(
            area,
            Verdict::Broken,
            format!("{holder} has not renewed the Lease for {age}s"),
        )
        .advise("the manager is down or cannot reach the API server; check its logs"),
        None => Check::new(area, Verdict::Unknown, format!("held by {holder}")),
    }
}

/// Returns the seconds since the last renewal, if any, and whether that is recent.
fn renewed(spec: &LeaseSpec, now: Timestamp) -> Option<(i64, bool)> {
    let age = now.duration_since(spec.renew_time.as_ref()?.0).as_secs();
    let limit = STALE * i64::from(spec.lease_duration_seconds.unwrap_or(15));
    Some((age, age <= limit))
}

/// Detects duplicate installations. Leases in different namespaces do not exclude each other.
fn installations(facts: &Facts) -> Check {
    let area = "installations";
    let leases = match &facts.leases {
        Err(words) => return Check::unreadable(area, words),
        Ok(leases) => leases,
    };
    let led: Vec<_> = leases
        .iter()
        .filter(|lease| is_held(lease, facts.now))
        .filter_map(|lease| lease.metadata.namespace.as_deref())
        .collect();
    match led.as_slice() {
        [] => Check::new(area, Verdict::Unknown, "no active manager in any namespace"),
        [one] => Check::new(area, Verdict::Good, format!("one, in {one}")),
        _ => Check::new(
            area,
            Verdict::Broken,
            format!("active managers in {}", led.join(" and ")),
        )
        .advise("they reconcile the same objects; uninstall one, then reapply the manifests of the other"),
    }
}

fn is_held(lease: &Lease, now: Timestamp) -> bool {
    let Some(spec) = &lease.spec else {
        return false;
    };
    let holder = spec.holder_identity.as_deref().unwrap_or_default();
    !holder.is_empty() && renewed(spec, now).is_some_and(|(_, is_recent)| is_recent)
}

fn access(facts: &Facts) -> Check {
    let area = "permissions";
    if facts.access.is_empty() {
        return Check::new(
            area,
            Verdict::Unknown,
            "skipped because the manager's ServiceAccount is unknown",
        );
    }
    let mut missing = Vec::new();
    for (permission, answer) in NEEDED.iter().zip(&facts.access) {
        match answer {
            Err(words) => return Check::unreadable(area, words),
            Ok(true) => {}
            Ok(false) => missing.push(permission.to_string()),
        }
    }
    if missing.is_empty() {
        return Check::new(
            area,
            Verdict::Good,
            "the manager has the required permissions",
        );
    }
    Check::new(
        area,
        Verdict::Broken,
        format!("the manager cannot {}", missing.join(", ")),
    )
    .advise("reapply the ClusterRole of this release")
}

impl std::fmt::Display for Permission {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self {
            group,
            resource,
            subresource,
            verb,
        } = self;
        write!(to, "{verb} {resource}")?;
        if !subresource.is_empty() {
            write!(to, "/{subresource}")?;
        }
        if !group.is_empty() {
            write!(to, " in {group}")?;
        }
        Ok(())
    }
}

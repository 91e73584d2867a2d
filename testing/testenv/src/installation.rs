//! Installs `manifests.yaml` for a manager that runs outside the cluster.
//!
//! CRDs, RBAC and webhook rules are the ones that users install. The Deployment is omitted, and the
//! webhook configurations are redirected to this machine.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use base64::prelude::{BASE64_STANDARD, Engine};
use json_patch::merge;
use serde_json::{Value, json};

use crate::interrupt::Interrupt;
use crate::pki::CertificateAuthority;
use crate::target::Target;
use crate::workspace::workspace_root;
use crate::{files, ports};

/// The manager's user name in a local cluster.
pub const MANAGER_USER: &str = "system:serviceaccount:lws-system:lws-controller-manager";
/// The environment variable that selects `config/minimal` instead of `manifests.yaml`.
pub const MINIMAL_VARIABLE: &str = "LWS_MINIMAL";

const NAMESPACE: &str = "lws-system";
/// The label on every installed object. Objects without it are never modified or deleted.
const LABEL: &str = "lws-testenv";
const WEBHOOK_KINDS: &str = "mutatingwebhookconfigurations,validatingwebhookconfigurations";
/// The other cluster-scoped kinds. Namespaced objects are deleted with the namespace.
const CLUSTER_KINDS: &str = "crd,namespaces,clusterroles,clusterrolebindings,\
    validatingadmissionpolicies,validatingadmissionpolicybindings";
const RBAC_TIMEOUT: Duration = Duration::from_secs(30);

/// The source of the manager's serving certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certificates {
    /// Files that the installation generates. The API server calls the webhooks by URL.
    Files,
    /// A Secret that the manager populates, as in production. The API server calls the webhooks
    /// through an ExternalName Service.
    Secret,
}

/// Options for [`Installation::install`].
#[derive(Clone, Debug)]
pub struct InstallationOptions {
    /// The host name or address at which the API server reaches this machine.
    pub webhook_host: String,
    /// The source of the serving certificate.
    pub certificates: Certificates,
}

impl Default for InstallationOptions {
    fn default() -> Self {
        Self {
            webhook_host: "127.0.0.1".to_owned(),
            certificates: Certificates::Files,
        }
    }
}

/// An installation of lws in a cluster.
#[derive(Clone, Debug)]
pub struct Installation {
    target: Target,
    options: InstallationOptions,
    port: u16,
    webhook_configurations: Vec<Value>,
}

impl Installation {
    /// Installs the CRDs, the webhook configurations and, in a local cluster, RBAC and metadata
    /// protection. Admission fails until a manager is running. Reinstalling keeps the port and the
    /// certificates.
    ///
    /// Fails without changing anything if lws is already installed by other means.
    pub fn install(target: &Target, options: &InstallationOptions) -> Result<Self> {
        let (mut objects, mut webhook_configurations) = (Vec::new(), Vec::new());
        let source = match std::env::var_os(MINIMAL_VARIABLE) {
            Some(_) => "config/minimal",
            None => "manifests.yaml",
        };
        for object in target.render(&workspace_root().join(source))? {
            match field(&object, "/kind") {
                "Namespace" | "CustomResourceDefinition" => objects.push(object),
                "ServiceAccount"
                | "Role"
                | "RoleBinding"
                | "ClusterRole"
                | "ClusterRoleBinding"
                | "ValidatingAdmissionPolicy"
                | "ValidatingAdmissionPolicyBinding"
                    if target.is_local() =>
                {
                    objects.push(object)
                }
                "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration" => {
                    webhook_configurations.push(object)
                }
                _ => {}
            }
        }
        let kinds = format!("{CLUSTER_KINDS},{WEBHOOK_KINDS}");
        let format = r#"-ojsonpath={range .items[*]}{.kind}/{.metadata.name}{"\n"}{end}"#;
        let existing = target.kubectl(&["get", &kinds, "-l", &format!("!{LABEL}"), format])?;
        let mut objects = objects_to_install(&existing, objects)?;
        let webhook_configurations = objects_to_install(&existing, webhook_configurations)?;

        let installation = Self {
            target: target.clone(),
            options: options.clone(),
            port: prepare_endpoint(target, &options.webhook_host)?,
            webhook_configurations,
        };
        if options.certificates == Certificates::Secret {
            objects.extend(service_and_secret(&options.webhook_host));
        }
        installation.apply(objects)?;
        let established = "--for=condition=Established";
        target.kubectl(&["wait", established, "--timeout=60s", "crd", "-l", LABEL])?;
        installation.add_webhooks()?;
        if target.is_local() {
            wait_for_rbac(target)?;
        }
        Ok(installation)
    }

    /// Returns a handle for an installation that the caller makes itself, for example with Helm.
    /// The caller must also route the webhook Service to [`Installation::webhook_port`].
    pub fn unmanaged(target: &Target) -> Result<Self> {
        let options = InstallationOptions {
            certificates: Certificates::Secret,
            ..InstallationOptions::default()
        };
        Ok(Self {
            target: target.clone(),
            port: prepare_endpoint(target, &options.webhook_host)?,
            options,
            webhook_configurations: Vec::new(),
        })
    }

    /// Creates the webhook configurations, or reverts changes to them.
    pub fn add_webhooks(&self) -> Result<()> {
        let ca = files::read(&cert_dir(&self.target).join("ca.crt"))?;
        let mut configurations = self.webhook_configurations.clone();
        let lists = configurations
            .iter_mut()
            .filter_map(|configuration| configuration.get_mut("webhooks")?.as_array_mut());
        for webhook in lists.flatten() {
            let client_config = match self.options.certificates {
                Certificates::Files => json!({
                    "service": null,
                    "url": self.webhook_url() + field(webhook, "/clientConfig/service/path"),
                    "caBundle": BASE64_STANDARD.encode(&ca),
                }),
                // The manager injects the caBundle.
                Certificates::Secret => json!({"service": {"port": self.port}}),
            };
            merge(webhook, &json!({"clientConfig": client_config}));
        }
        self.apply(configurations)
    }

    /// Deletes the webhook configurations.
    pub fn remove_webhooks(&self) -> Result<()> {
        delete_installed(&self.target, WEBHOOK_KINDS)
    }

    /// Returns whether the cluster has objects that [`Installation::install`] created.
    pub fn exists_in(target: &Target) -> Result<bool> {
        let names = target.kubectl(&["get", CLUSTER_KINDS, "-l", LABEL, "-oname"])?;
        Ok(!names.trim().is_empty())
    }

    /// Deletes everything that [`Installation::install`] created. Deleting the CRDs also deletes
    /// their custom resources.
    pub fn remove_from(target: &Target) -> Result<()> {
        delete_installed(target, WEBHOOK_KINDS)?;
        delete_installed(target, CLUSTER_KINDS)?;
        files::remove(&cert_dir(target))
    }

    /// Verifies with a dry run that the API server can call the webhooks.
    pub fn check_webhooks(&self) -> Result<()> {
        let pod = json!({"spec": {"containers": [{"name": "c", "image": "nginx:1.27"}]}});
        let lws = json!({
            "apiVersion": "leaderworkerset.x-k8s.io/v1",
            "kind": "LeaderWorkerSet",
            "metadata": {"name": "webhook-probe", "namespace": "default"},
            "spec": {"leaderWorkerTemplate": {"workerTemplate": pod}},
        });
        let url = self.webhook_url();
        self.target
            .kubectl_with(&["create", "--dry-run=server", "-f", "-"], &lws.to_string())
            .with_context(|| format!("the API server cannot reach the webhooks at {url}"))?;
        Ok(())
    }

    /// Returns the path of a kubeconfig for the named manager.
    ///
    /// In a local cluster, each call issues a new ServiceAccount token, which identifies that
    /// manager in the audit log. In a cluster that the user provides, the manager uses the user's
    /// credentials.
    pub fn manager_kubeconfig(&self, name: &str) -> Result<PathBuf> {
        let target = &self.target;
        if !target.is_local() {
            return Ok(target.kubeconfig().to_owned());
        }
        let (account, ttl) = ("lws-controller-manager", "--duration=8760h");
        let token = target.kubectl(&["create", "token", account, "-n", NAMESPACE, ttl])?;
        let mut kubeconfig: Value = serde_json::from_str(&files::read(target.kubeconfig())?)?;
        let user = kubeconfig.pointer_mut("/users/0/user");
        *user.context("the kubeconfig has no user")? = json!({"token": token.trim()});
        let path = target.layout.kubeconfig(&format!("manager-{name}"));
        files::write_secret(&path, &kubeconfig.to_string())?;
        Ok(path)
    }

    /// Returns the cluster.
    pub fn target(&self) -> &Target {
        &self.target
    }

    /// Returns the directory with `ca.crt`, and with `tls.crt` and `tls.key` for a server on
    /// loopback.
    pub fn cert_dir(&self) -> PathBuf {
        cert_dir(&self.target)
    }

    /// Returns the port in the webhook configurations.
    pub fn webhook_port(&self) -> u16 {
        self.port
    }

    /// Returns the webhook and certificate settings for the manager's configuration file.
    pub(crate) fn manager_config(&self) -> Value {
        let host = match self.options.webhook_host.as_str() {
            "127.0.0.1" | "localhost" | "::1" => "127.0.0.1",
            // The API server is on another machine, so listen on all interfaces.
            _ => "",
        };
        let uses_files = self.options.certificates == Certificates::Files;
        json!({
            "webhook": {"host": host, "certDir": uses_files.then(|| cert_dir(&self.target))},
            "internalCertManagement": {"enable": !uses_files},
        })
    }

    fn apply(&self, mut objects: Vec<Value>) -> Result<()> {
        for object in &mut objects {
            merge(object, &json!({"metadata": {"labels": {LABEL: "true"}}}));
        }
        self.target.apply(&objects)
    }

    fn webhook_url(&self) -> String {
        format!("https://{}:{}", self.options.webhook_host, self.port)
    }
}

fn field<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object
        .pointer(pointer)
        .and_then(Value::as_str)
        .unwrap_or_default()
}

/// Returns the objects to install, or fails if one belongs to another installation. `existing`
/// lists the objects that this crate did not install, as one `Kind/name` per line.
///
/// `helm uninstall` leaves the namespace. It is used as it is, and so never labeled or deleted.
// Test: `existing_namespace_is_used_but_not_taken_over`.
fn objects_to_install(existing: &str, objects: Vec<Value>) -> Result<Vec<Value>> {
    let mut missing = Vec::new();
    for object in objects {
        let key = [field(&object, "/kind"), field(&object, "/metadata/name")].join("/");
        if !existing.lines().any(|line| line == key) {
            missing.push(object);
        } else if field(&object, "/kind") != "Namespace" {
            bail!(
                "{key} already exists and belongs to another installation; nothing was changed. \
                 To remove that installation, see docs/getting-started/install.md#uninstall"
            );
        }
    }
    Ok(missing)
}

fn cert_dir(target: &Target) -> PathBuf {
    target.dir().join("webhooks")
}

/// Returns the webhook port. The first call for a cluster picks it and generates the certificates.
fn prepare_endpoint(target: &Target, host: &str) -> Result<u16> {
    let dir = cert_dir(target);
    if let Some(port) = files::read_json(&dir.join("port"))? {
        return Ok(port);
    }
    let ca = CertificateAuthority::new("lws-webhooks")?;
    ca.server("lws-webhooks", &[host, "127.0.0.1"])?
        .write(&dir, "tls")?;
    files::write(&dir.join("ca.crt"), ca.certificate())?;
    let port = ports::free_port()?;
    files::write_json(&dir.join("port"), &port)?;
    Ok(port)
}

fn service_and_secret(host: &str) -> [Value; 2] {
    let metadata = |name| json!({"name": name, "namespace": NAMESPACE});
    let service = json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": metadata("lws-webhook-service"),
        "spec": {"type": "ExternalName", "externalName": host},
    });
    let metadata = metadata("lws-webhook-server-cert");
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata});
    [service, secret]
}

/// Waits until the authorizer has observed both the ClusterRoleBinding and the RoleBinding.
fn wait_for_rbac(target: &Target) -> Result<()> {
    let can = |verb, resource, scope| {
        let arguments = ["auth", "can-i", verb, resource, scope, "--as", MANAGER_USER];
        target.kubectl(&arguments).is_ok()
    };
    Interrupt::default().wait_until("the manager's roles take effect", RBAC_TIMEOUT, || {
        Ok(can("list", "pods", "-A") && can("create", "leases", "--namespace=lws-system"))
    })
}

fn delete_installed(target: &Target, kinds: &str) -> Result<()> {
    target.kubectl(&["delete", kinds, "-l", LABEL]).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_existing_objects_with_the_same_kind_and_name_conflict() {
        let objects = vec![json!({"kind": "ClusterRole", "metadata": {"name": "a"}})];
        assert!(objects_to_install("Namespace/a\nClusterRole/ab\n", objects.clone()).is_ok());
        assert!(objects_to_install("ClusterRole/b\nClusterRole/a\n", objects).is_err());
    }

    #[test]
    fn existing_namespace_is_used_but_not_taken_over() {
        let objects = vec![json!({"kind": "Namespace", "metadata": {"name": "a"}})];
        assert_eq!(objects_to_install("", objects.clone()).unwrap(), objects);
        let installed = objects_to_install("Namespace/a\n", objects).unwrap();
        assert!(installed.is_empty());
    }
}

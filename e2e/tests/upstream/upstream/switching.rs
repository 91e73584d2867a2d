//! Follows the guides for switching, and checks which pods are deleted meanwhile.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use lws_e2e::fixtures::guides::guide;
use lws_e2e::{Kind, Object};
use serde_json::Value;

use super::testbed::{Controller, Testbed, namespace_of};

pub const INSTALL_LWS: &str = "kubectl apply --server-side -f manifests.yaml";

/// A way to install upstream.
#[derive(Clone, Copy)]
pub struct Method {
    pub install: &'static str,
    /// The heading of the guides' section for it.
    heading: &'static str,
}

pub const MANIFESTS: Method = Method {
    install: "kubectl apply --server-side -f upstream/manifests.yaml",
    heading: "With manifests",
};
/// Helm stores the given values, so the switch passes all of upstream's defaults to our chart.
pub const HELM: Method = Method {
    install: "helm install lws upstream/lws -n lws-system --create-namespace \
        -f upstream/lws/values.yaml",
    heading: "With Helm",
};

/// The pods that existed at one time and were not terminating.
pub struct Pods(Vec<Object>);

impl Pods {
    pub async fn list(testbed: &Testbed) -> Result<Self> {
        let mut pods = testbed.list(Kind::Pod).await?;
        pods.retain(|pod| !pod.is_terminating());
        Ok(Self(pods))
    }

    /// Returns the names of the pods that have been deleted since, by namespace.
    pub async fn deleted(&self, testbed: &Testbed) -> Result<BTreeMap<&str, Vec<&str>>> {
        let now = Self::list(testbed).await?;
        let remaining = BTreeSet::from_iter(now.0.iter().map(Object::uid));
        let mut deleted: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for pod in self.0.iter().filter(|pod| !remaining.contains(pod.uid())) {
            deleted
                .entry(namespace_of(pod.json()))
                .or_default()
                .push(pod.name());
        }
        Ok(deleted)
    }
}

/// Switches a settled cluster to lws. Fails if that deletes a pod.
pub async fn switch(testbed: &mut Testbed, method: Method) -> Result<()> {
    let pods = Pods::list(testbed).await?;
    println!("switching {} pods to lws", pods.0.len());
    let [steps, verify] = guide("migration.md", method.heading)?;
    doctor(testbed, "").await?;
    testbed.shell.follow(&steps).await?;
    // Upstream keeps running with our CRDs while the nodes pull the image of lws.
    testbed.settle().await?;
    testbed.start_manager(Controller::Lws).await?;
    testbed.shell.follow(&verify).await?;
    testbed.settle().await?;
    let deleted = pods.deleted(testbed).await?;
    ensure!(deleted.is_empty(), "the switch deleted {deleted:#?}");
    doctor(testbed, "").await.map(drop)
}

/// Switches a settled cluster to upstream. Fails unless the deleted pods are as `doctor` predicted.
pub async fn switch_back(testbed: &mut Testbed, method: Method) -> Result<()> {
    let pods = Pods::list(testbed).await?;
    println!(
        "switching {} pods back to {}",
        pods.0.len(),
        testbed.release.version
    );
    let flag = format!("--switch-back {}", testbed.release.version);
    let checks = doctor(testbed, &flag).await?;
    let [steps, verify] = guide("switch-back.md", method.heading)?;
    testbed.stop_manager()?;
    testbed.shell.follow(&steps).await?;
    testbed.start_manager(Controller::Upstream).await?;
    testbed.shell.follow(&verify).await?;
    testbed.settle().await?;

    let deleted = pods.deleted(testbed).await?;
    let mut wrong = Vec::new();
    for namespace in BTreeSet::from_iter(pods.0.iter().map(|pod| namespace_of(pod.json()))) {
        let findings = checks.iter().filter_map(|check| check["found"].as_str());
        let findings = Vec::from_iter(findings.filter(|it| it.contains(&format!(" {namespace}/"))));
        let says = |text| findings.iter().any(|finding| finding.contains(text));
        let is_right = match deleted.get(namespace) {
            Some(_) => !findings.is_empty() && !says("keeps its pods"),
            None => !says("replaces its pods"),
        };
        if !is_right {
            wrong.push((findings, deleted.get(namespace)));
        }
    }
    ensure!(
        wrong.is_empty(),
        "doctor's findings, and the deleted pods: {wrong:#?}"
    );
    Ok(())
}

/// Runs `kubectl lws doctor`, which must pass, and returns its checks.
async fn doctor(testbed: &Testbed, flags: &str) -> Result<Vec<Value>> {
    let checks = doctor_checks(testbed, flags).await?;
    let broken = Vec::from_iter(checks.iter().filter(|it| it["status"] == "broken"));
    ensure!(broken.is_empty(), "doctor fails: {broken:#?}");
    Ok(checks)
}

pub async fn doctor_checks(testbed: &Testbed, flags: &str) -> Result<Vec<Value>> {
    let command = format!("kubectl lws doctor -o json {flags} || [ $? = 1 ]");
    Ok(serde_json::from_str(&testbed.shell.run(&command).await?)?)
}

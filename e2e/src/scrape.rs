//! Scrapes the manager's metrics endpoint.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use kube::client::Body;
use kube::{Client, Config};
use lws_testenv::Target;

/// Returns the sorted label names of each metric in `docs/reference/metrics.md`. A histogram is
/// listed as its `_count`, `_sum` and `_bucket` series.
pub fn documented_metrics() -> BTreeMap<String, Vec<&'static str>> {
    let page = include_str!("../../docs/reference/metrics.md");
    let mut metrics = BTreeMap::new();
    for row in page.lines().filter(|line| line.starts_with("| `")) {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let (name, metric_type) = (cells[1].trim_matches('`'), cells[2]);
        let mut labels: Vec<&str> = cells[3].split('`').skip(1).step_by(2).collect();
        if metric_type == "histogram" {
            metrics.insert(format!("{name}_count"), labels.clone());
            metrics.insert(format!("{name}_sum"), labels.clone());
            labels.push("le");
            labels.sort_unstable();
            metrics.insert(format!("{name}_bucket"), labels);
        } else {
            metrics.insert(name.to_owned(), labels);
        }
    }
    // Users' dashboards depend on every series, so their number must not drop.
    assert!(metrics.len() >= 67, "a metric was removed");
    metrics
}

/// A ServiceAccount that scrapes metrics.
#[derive(Clone, Debug)]
pub struct Scraper {
    token: String,
}

impl Scraper {
    /// Creates a ServiceAccount that is bound to a role for reading metrics.
    pub fn authorized(target: &Target) -> Result<Self> {
        let scraper = Self::unauthorized(target, "scraper")?;
        for line in [
            "create clusterrole e2e-metrics-reader --verb=get --non-resource-url=/metrics",
            "create clusterrolebinding e2e-metrics-reader --clusterrole=e2e-metrics-reader \
             --serviceaccount=default:scraper",
        ] {
            target.kubectl(&line.split(' ').collect::<Vec<_>>())?;
        }
        Ok(scraper)
    }

    /// Creates a ServiceAccount without permissions.
    pub fn unauthorized(target: &Target, name: &str) -> Result<Self> {
        target.kubectl(&["-n", "default", "create", "serviceaccount", name])?;
        let token = target.kubectl(&["-n", "default", "create", "token", name])?;
        Ok(Self {
            token: token.trim().to_owned(),
        })
    }

    /// Returns the samples, keyed by `name{labels}` as in the exposition format.
    pub async fn samples(&self, port: u16) -> Result<BTreeMap<String, f64>> {
        let (code, text) = scrape(port, Some(self)).await?;
        ensure!(code == 200, "{code} {text}");
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        lines
            .map(|line| {
                let (name, value) = line.rsplit_once(' ').context("sample has no value")?;
                Ok((name.to_owned(), value.parse()?))
            })
            .collect()
    }
}

/// Requests `/metrics` on a loopback port, and returns the status code and the body.
pub async fn scrape(port: u16, scraper: Option<&Scraper>) -> Result<(u16, String)> {
    let mut config = Config::new(format!("https://127.0.0.1:{port}").parse()?);
    config.root_cert = Some(Vec::new());
    config.accept_invalid_certs = true;
    config.default_retry = false;
    config.auth_info.token = scraper.map(|scraper| scraper.token.clone().into());
    let request = http::Request::get("/metrics").body(Body::empty())?;
    let response = Client::try_from(config)?.send(request).await?;
    let code = response.status().as_u16();
    let body = response.into_body().collect_bytes().await?;
    Ok((code, String::from_utf8(body.into())?))
}

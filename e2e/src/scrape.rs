//! Scrapes the manager's metrics endpoint.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use kube::client::Body;
use kube::{Client, Config};
use lws_testenv::Target;

/// A ServiceAccount that scrapes metrics.
#[derive(Clone, Debug)]
pub struct Scraper {
    token: String,
}

impl Scraper {
    /// Creates a ServiceAccount that is bound to a role for reading metrics.
    pub fn bound(target: &Target) -> Result<Self> {
        let scraper = Self::unbound(target, "scraper")?;
        let role = "--verb=get --non-resource-url=/metrics";
        let words = ["create", "clusterrole", "e2e-metrics-reader"];
        target.kubectl(&[&words[..], &role.split(' ').collect::<Vec<_>>()].concat())?;
        target.kubectl(&[
            "create",
            "clusterrolebinding",
            "e2e-metrics-reader",
            "--clusterrole=e2e-metrics-reader",
            "--serviceaccount=default:scraper",
        ])?;
        Ok(scraper)
    }

    /// Creates a ServiceAccount without permissions.
    pub fn unbound(target: &Target, name: &str) -> Result<Self> {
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

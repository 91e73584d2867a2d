//! Tests of the Helm chart, the kustomization, the image and `cargo xtask deploy`.

mod cert_manager;
mod chart;
mod chart_parity;
mod chart_values;
mod deploy;
mod documents;
mod image;
mod kustomize;
mod monitoring;

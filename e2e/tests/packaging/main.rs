//! What operators install, rendered by the tools that they use: kustomize (of kubectl) and Helm.

mod chart;
mod chart_parity;
mod deploy;
mod documents;
mod image;
mod kustomize;
mod monitoring;

//! Converts JSON objects into the controllers' model.

use anyhow::{Context, Result};
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_model::{Ds, Lws};
use serde_json::Value;

/// Decodes a LeaderWorkerSet into the controller's model.
pub fn lws(object: Value) -> Result<Lws> {
    let decoded: LeaderWorkerSet =
        serde_json::from_value(object).context("not a LeaderWorkerSet")?;
    Ok(decoded.into())
}

/// Decodes a DisaggregatedSet into the controller's model.
pub fn ds(object: Value) -> Result<Ds> {
    let decoded: DisaggregatedSet =
        serde_json::from_value(object).context("not a DisaggregatedSet")?;
    Ok(decoded.into())
}

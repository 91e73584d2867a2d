//! The decisions of the admission webhooks: defaulting, validation and pod mutation.
//!
//! There is one module for each thing that is admitted: a [`set`], a [`pod`], and an edit of a
//! set's [`workload`]. Evictions are in [`disruption`](lws_policies::disruption).
//!
//! A decision depends only on the request and on the [optional
//! features](lws_model::Capabilities) of the installation, unless it enforces a
//! `disruptionPolicy` or a `capacityPolicy`. Objects arrive as untrusted JSON. Validation decodes
//! them. Mutation edits the JSON, so that fields of a newer API version are preserved.
//!
//! HTTPS, certificates and the lookups for a request are in `lws-webhook`.

#![deny(missing_docs)]

#[cfg(test)]
pub(crate) mod fixture;
pub mod formats;
mod object;
pub mod pod;
pub mod requester;
pub mod set;
pub mod workload;

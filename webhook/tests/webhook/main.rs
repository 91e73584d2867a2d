//! Tests of the server over TLS on loopback.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "clippy does not recognize helper functions as test code"
)]

mod client;
mod limits;
mod reviews;
mod serving;

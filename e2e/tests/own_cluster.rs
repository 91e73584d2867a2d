//! Tests that stop managers, change webhook configurations or count requests. Each has a cluster of its own.

mod certificates;
mod connection;
mod crash;
mod gang_off;
mod idle;
mod kueue;
mod large;
mod leader;
mod manifests;
mod metrics;
mod namespace;
mod real_node;
mod releases;
mod restart;
mod rights;
mod stored_objects;
mod takeover;
mod unlabelled;
mod volcano;
mod walk;
mod without_webhooks;

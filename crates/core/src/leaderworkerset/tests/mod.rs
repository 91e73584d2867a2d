//! Passes over a set: what is written for a snapshot, and what follows from how that went.

pub(crate) mod fixture;
mod hostile;
mod obstacles;
mod ownership;
mod passes;
mod revisions;
mod rollouts;
mod service;
mod status;
mod template_check;
mod unseen;

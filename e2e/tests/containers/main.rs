//! The release binary and the image on a real node. Needs root on Linux.
//!
//! Each top-level module is a part. `e2e/tests/README.md` says when it runs.

mod image {
    mod deploy;
}

mod real_node {
    mod crates;
    pub mod groups;
    mod host_names;
}

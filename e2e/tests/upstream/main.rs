//! Runs lws beside a release of upstream that is already built. `docs/reference/test-suites.md`
//! describes the directory that `$LWS_UPSTREAM` must name.

mod upstream {
    mod admission;
    mod comparison;
    mod crds;
    mod declared;
    mod incidents;
    mod objects;
    mod random;
    mod release;
    mod switch;
    mod switching;
    mod testbed;
}

//! The `kubectl-lws` binary.

use std::process::ExitCode;

fn main() -> ExitCode {
    #[cfg(unix)]
    lws_proxy::sanitize_no_proxy();
    kubectl_lws::run(std::env::args_os())
}

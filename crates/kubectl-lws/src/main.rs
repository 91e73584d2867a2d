//! The `kubectl-lws` binary.

use std::process::ExitCode;

fn main() -> ExitCode {
    #[cfg(unix)]
    sanitize_no_proxy();
    kubectl_lws::run(std::env::args_os())
}

/// Re-executes this binary if `NO_PROXY` has entries that kube rejects, such as the empty one
/// after a trailing comma. Changing the environment in place would need unsafe code.
#[cfg(unix)]
fn sanitize_no_proxy() {
    use std::env;
    use std::os::unix::process::CommandExt as _;

    if let Some(list) = lws_core::runtime::proxy::sanitized_no_proxy(|name| env::var(name).ok())
        && let Ok(program) = env::current_exe()
    {
        let mut arguments = env::args_os();
        // If this fails, loading the kubeconfig reports the malformed variable.
        let _ = std::process::Command::new(program)
            .arg0(arguments.next().unwrap_or_default())
            .args(arguments)
            .envs([("NO_PROXY", &list), ("no_proxy", &list)])
            .exec();
    }
}

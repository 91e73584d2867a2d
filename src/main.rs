//! The `lws-manager` binary.

use std::process::ExitCode;

use lws::flags::Flags;
use lws::{logging, manager, version};
use lws_runtime::error_chain;
use mimalloc::MiMalloc;

/// mimalloc uses less CPU than glibc's allocator.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    // Return freed memory to the system at once. With mimalloc's default delay, the peak of a
    // large set is about 15% higher. The benchmark's case `groups-1000` checks this.
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
    let flags = match Flags::parse_go(std::env::args_os()) {
        Ok(flags) => flags,
        Err(error) => {
            // Prints help or usage. A failure to print cannot be reported.
            let _ = error.print();
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
        }
    };
    if flags.version {
        println!("{}", version::lines());
        return ExitCode::SUCCESS;
    }
    // Fails only if a provider is already installed.
    let _ = lws_webhook::crypto_provider().install_default();
    match logging::start(&flags.log)
        .map_err(Into::into)
        .and_then(|()| manager::run(flags))
    {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!(target: "setup", error = error_chain(error.as_ref()), "exiting");
            ExitCode::FAILURE
        }
    }
}

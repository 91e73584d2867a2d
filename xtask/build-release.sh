#!/bin/sh
# Usage: build-release.sh TARGET [CARGO_ARGUMENT]...
#
# The release build. The Dockerfile, `cargo xtask release`, the benchmark and the tests all run this
# script from the repository root, so that users get the binary that was tested.
set -eu

target="$1"
shift

# cargo-auditable stores the list of crates in each binary, where scanners find it.
tools="${CARGO_TARGET_DIR:-target}/cargo-auditable"
"${CARGO:-cargo}" build --locked --manifest-path xtask/tools/cargo-auditable/Cargo.toml \
    --package cargo-auditable --target-dir "$tools"

case "$target" in *-linux-gnu)
    # This variable takes precedence over all other sources of compiler flags. The C compiler links
    # the binaries, so it also compiles the source file.
    CARGO_ENCODED_RUSTFLAGS="$(printf '%s\037%s' -Ctarget-feature=+crt-static \
        -Clink-arg=xtask/static-glibc.c)"
    export CARGO_ENCODED_RUSTFLAGS
    ;;
esac
# The packages determine the features of dependencies, so select both even to build one binary.
exec "$tools/debug/cargo-auditable" auditable build --locked --release --target "$target" \
    --package lws --package kubectl-lws "$@"

#!/bin/sh
# Usage: build-release.sh TARGET [CARGO_ARGUMENT]...
#
# The release build. The Dockerfile, `cargo xtask release`, the benchmark and the tests all run this
# script from the repository root, so that users get the binary that was tested.
set -eu

target="$1"
shift
case "$target" in *-linux-*)
    # This variable takes precedence over all other sources of compiler flags.
    export CARGO_ENCODED_RUSTFLAGS=-Ctarget-feature=+crt-static
    ;;
esac
# The packages determine the features of dependencies, so select both even to build one binary.
exec "${CARGO:-cargo}" build --locked --release --target "$target" \
    --package lws --package kubectl-lws "$@"

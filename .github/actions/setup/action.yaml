name: Set up
description: Installs the Rust version from Cargo.toml and restores the caches
inputs:
  suite:
    description: The test suite, used in the cache keys
    required: true
runs:
  using: composite
  steps:
  - shell: bash
    run: |
      version="$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)"
      rustup toolchain install "$version" --profile minimal --component clippy,rustfmt
      echo "RUSTUP_TOOLCHAIN=$version" >> "$GITHUB_ENV"
  - uses: Swatinem/rust-cache@v2
    with:
      key: ${{ inputs.suite }}
  - uses: actions/cache@v4
    with:
      path: ~/.cache/lws/bin
      key: tools-${{ runner.os }}-${{ inputs.suite }}-${{ hashFiles('xtask/tools/**') }}

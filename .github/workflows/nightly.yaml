# Runs the slow test suites, except real-node, image and vllm, which need root.
name: Nightly

on:
  schedule:
  - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        suite: [failover, scale, capacity, disruption, kubernetes-versions, kueue, karpenter, cert-manager, monitoring, simulation, fuzz]
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - uses: ./.github/actions/setup
      with:
        suite: ${{ matrix.suite }}
    - if: matrix.suite == 'karpenter'
      name: Allow network namespaces
      run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
    - run: cargo xtask test --suite ${{ matrix.suite }}

  advisories:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - uses: EmbarkStudios/cargo-deny-action@v2
      with:
        command: check advisories

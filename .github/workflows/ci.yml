name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 100
    # Debian 12 with Node.js and git. The script installs Debian's packages, and needs root for mounts and namespaces.
    container:
      image: node:26-bookworm
      options: --privileged --init --volume /tmp
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: .ci/run

  # The README's two commands on other systems. Once a system has passed, set its hasPassed, so that a failure blocks.
  other-systems:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: windows-2025, hasPassed: false }
          - { runner: macos-15, hasPassed: false }
          - { runner: ubuntu-24.04-arm, hasPassed: false }
    runs-on: ${{ matrix.runner }}
    continue-on-error: ${{ !matrix.hasPassed }}
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-dotnet@v6
        with:
          global-json-file: global.json
      - run: .ci/newcomer run
        shell: bash
      - run: dotnet test -c Release
        if: ${{ !cancelled() }}

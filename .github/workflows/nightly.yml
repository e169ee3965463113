name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 70
    strategy:
      fail-fast: false
      matrix:
        part: [lint, newcomer, processes, membership, operations, runbooks, faults, failovers, redis, jobs, mutations, seeds-1, seeds-2, seeds-3, seeds-4, fuzz, volume-1, volume-2, package, containers]
    # As in ci.yml. Overlay mounts need the volumes, because the container's root is an overlay itself.
    container:
      image: node:26-bookworm
      options: --privileged --init --volume /tmp --volume /var/lib/docker
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # the part "package" builds an earlier commit
      - uses: ./.github/actions/setup
      # Otherwise the script would use the runner's Docker engine, whose loopback this container cannot reach.
      - run: umount /var/run/docker.sock
      - run: .ci/nightly ${{ matrix.part }}

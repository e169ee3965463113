# Makes a draft of a release from a tag, if all tests pass for it. A maintainer publishes it.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  nightly:
    uses: ./.github/workflows/nightly.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # As in ci.yml.
    container:
      image: node:26-bookworm
      options: --privileged --init --volume /tmp
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: packaging/release.sh
      # If the tag is not the version of Directory.Build.props, this folder does not exist, and the step fails.
      - run: packaging/test.sh --small "artifacts/$GITHUB_REF_NAME"/diststore_*_amd64.deb
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: artifacts/${{ github.ref_name }}

  # A job of its own, so that the build and its packages never have a token that can write.
  draft:
    needs: [ci, nightly, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes ./*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

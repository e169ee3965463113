# Tests the image. For a published release, it also pushes the image, if the repository has the variables IMAGE
# (HOST/OWNER/diststore) and REGISTRY_USER, and the secret REGISTRY_TOKEN.
name: Images

on:
  push:
    branches: [main]
  pull_request:
    paths: [docker/**, .dockerignore]
  release:
    types: [published]

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: sudo docker/test.sh

  push:
    if: github.event_name == 'release' && vars.IMAGE != ''
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      IMAGE: ${{ vars.IMAGE }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: docker/push.sh "$IMAGE:${GITHUB_REF_NAME#v}"
        env:
          REGISTRY_USER: ${{ vars.REGISTRY_USER }}
          REGISTRY_TOKEN: ${{ secrets.REGISTRY_TOKEN }}

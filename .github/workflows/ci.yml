name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # for nightly.yml and release.yml
    inputs:
      part:
        description: A line of `make gate-parts`, `make nightly-parts` or `make weekly-parts`. Empty for the set of every commit.
        type: string
        default: ""

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 70 # a part may take 60, and the steps before it need time too
    container:
      # Root on Debian 12, whose packages tools/test-deps.sh installs.
      image: docker.io/library/golang:1.27-bookworm
      # Tests mount disks and make networks. A new loop device appears only in the host's /dev.
      # With a volume, the tests' files are on the host's ext4, where the server uses direct I/O, and not on overlayfs.
      options: --privileged --init --volume /dev:/dev --volume /tmp
    env:
      # The checkout belongs to the runner's user, so git would refuse to work in it as root.
      GIT_CONFIG_COUNT: 1
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # some tests build the last release
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - id: cache
        uses: actions/cache/restore@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
        with:
          path: |
            /go/pkg/mod
            ~/.cache
            ~/.cargo/registry
            ~/.m2
            ~/.npm
          key: ci-${{ hashFiles('**/go.sum', '**/package-lock.json', '**/pom.xml', '**/Cargo.lock', 'clients/python/requirements/*', 'tools/test-deps.sh', 'Makefile') }}
          restore-keys: ci-
      - run: echo "$ARGUMENTS" | xargs .ci/run
        env:
          ARGUMENTS: ${{ inputs.part }}
      # Only one job saves, because a cache for each part would exceed the repository's quota.
      - if: github.ref == 'refs/heads/main' && inputs.part == '' && steps.cache.outputs.cache-hit != 'true'
        uses: actions/cache/save@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
        with:
          path: |
            /go/pkg/mod
            ~/.cache
            ~/.cargo/registry
            ~/.m2
            ~/.npm
          key: ${{ steps.cache.outputs.cache-primary-key }}

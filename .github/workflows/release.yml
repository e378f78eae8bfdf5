# CONTRIBUTING.md says how to release, and what the repository needs for it.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch: # a rehearsal, which does everything but publish

permissions:
  contents: read

env:
  TAG: ${{ github.ref_name }}

jobs:
  tag:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # A branch has no tag, so its rehearsal takes the tag that its version would get.
      - run: |
          [ "$GITHUB_REF_TYPE" = tag ] || TAG="v$(tools/version.sh)"
          TAG=$TAG make check-tag notes

  ci:
    needs: tag
    uses: ./.github/workflows/ci.yml

  gate:
    needs: tag
    uses: ./.github/workflows/nightly.yml
    with:
      list: gate-parts

  container:
    needs: tag
    uses: ./.github/workflows/container.yml

  build:
    needs: tag
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container: # as in ci.yml. buildah and the tests of the packages mount file systems
      image: docker.io/library/golang:1.27-bookworm
      options: --privileged --init
    env:
      GIT_CONFIG_COUNT: 1
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - run: tools/check-go.sh --refuse
      - run: make release-deps release test-artefacts # of the very files that are published
        env:
          SOURCE_URL: ${{ github.server_url }}/${{ github.repository }}
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: release
          path: bin/release
          if-no-files-found: error
          retention-days: 7

  # A job of its own, so that no compiler or dependency runs with these permissions.
  publish:
    if: github.event_name == 'push' # a rehearsal can be started on a tag too
    needs: [ci, gate, container, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write # to create the release
      packages: write # to push the image and the chart
      id-token: write # to sign the provenance
      attestations: write # to store it
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with:
          name: release
          path: bin/release
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-version: 2.9.0-0
          init-shell: none
      - run: make test-deps FOR=push # the versions of buildah and Helm that the job build has tested
      - run: echo "$TOKEN" | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
        env:
          TOKEN: ${{ github.token }}
      # The push comes before the release, because only the push can be repeated if a later step fails.
      # It runs as root, because Ubuntu's AppArmor gives a user namespace only to the system's own buildah.
      - run: sudo env "HOME=$HOME" "DOCKER_CONFIG=$HOME/.docker" "REGISTRY=$REGISTRY" make --silent push | tee -a "$GITHUB_OUTPUT"
        id: push
        shell: bash # with pipefail
        env:
          REGISTRY: ghcr.io/${{ github.repository_owner }}
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ steps.push.outputs.image }}
          subject-digest: ${{ steps.push.outputs.image-digest }}
          push-to-registry: true
          create-storage-record: false # it would need one more permission
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ steps.push.outputs.chart }}
          subject-digest: ${{ steps.push.outputs.chart-digest }}
          push-to-registry: true
          create-storage-record: false # it would need one more permission
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        id: provenance
        with:
          subject-path: bin/release/*
      - run: make publish
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
          PROVENANCE: ${{ steps.provenance.outputs.bundle-path }}

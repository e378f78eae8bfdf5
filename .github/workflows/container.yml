# The README's commands with a real Docker. The images of a release skip the Dockerfile's build stage, so only this runs it.
name: Container

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # for release.yml

permissions:
  contents: read

jobs:
  readme:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: sudo apt-get update -q && sudo apt-get install -y -q redis-tools
      - run: tools/readme-container.sh
      - name: The pinned rclone exists and runs
        if: github.ref_type != 'tag' # no release has this image
        run: docker build --target backup -t hapax-backup . && docker run --rm --entrypoint rclone hapax-backup version

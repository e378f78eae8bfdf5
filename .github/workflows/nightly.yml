# The searches with a new seed, and the gate of a release, with one job for each part. docs/internals/testing.md explains them.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call: # for release.yml and weekly.yml
    inputs:
      list:
        description: The target of the Makefile that lists the parts.
        type: string
        default: nightly-parts

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - id: list
        shell: bash # with pipefail
        run: make --silent "$LIST" | jq --raw-input --null-input --raw-output '"parts=\([inputs] | tojson)"' >>"$GITHUB_OUTPUT"
        env:
          LIST: ${{ inputs.list || 'nightly-parts' }}

  part:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    uses: ./.github/workflows/ci.yml
    with:
      part: ${{ matrix.part }}

# The libraries' tests with the latest version of everything, unpinned. No release waits for it, because anybody's new
# version can make it fail. When it passes, the newest end in tools/versions.txt can move.
# It also tests the example in C#, which needs NuGet, runs the tests for Arm in an emulator, and proves the deliberate breaks.
name: Weekly

on:
  schedule:
    - cron: "41 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  parts:
    uses: ./.github/workflows/nightly.yml
    with:
      list: weekly-parts

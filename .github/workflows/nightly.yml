# Checked with actionlint, but never run on GitHub so far.
name: Nightly

on:
  schedule:
    - cron: '17 1 * * *'
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        shell: bash
        run: |
          . .ci/long-parts
          names=$(printf '"%s",' "${long_parts[@]}")
          echo "parts=[${names%,}]" >>"$GITHUB_OUTPUT"

  part:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # The same machine as in ci.yml.
    container:
      image: node:26-bookworm
      options: --privileged --init
      volumes: [/tmp]
    env:
      PART: ${{ matrix.part }}
      PUPPET_MODULES: /opt/puppet-modules
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - if: matrix.part == 'public-modules'
        run: .ci/puppet-modules "$PUPPET_MODULES"
      # Draws a fresh seed, and prints the command that repeats the run.
      - run: .ci/run --long "$PART"

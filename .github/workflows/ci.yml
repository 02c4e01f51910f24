# Checked with actionlint, but never run on GitHub so far.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # The tests need Debian's packages, and root with mount, network and control group namespaces.
    container:
      image: node:26-bookworm
      options: --privileged --init
      # Overlay mounts cannot keep their changes on the container's own overlay.
      volumes: [/tmp]
    steps:
      - uses: actions/checkout@v4
        with:
          # The compatibility tests build earlier releases.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run

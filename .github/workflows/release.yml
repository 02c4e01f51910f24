# Checked with actionlint, but never run on GitHub so far. See docs/guides/release.md.
name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

env:
  TAG: ${{ github.ref_name }}

jobs:
  fixed-steps:
    uses: ./.github/workflows/ci.yml

  long-parts:
    uses: ./.github/workflows/nightly.yml

  build:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          # The version counts the commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: npm install
      - run: npm run package -- --tag "$TAG"
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: dist/packages
          if-no-files-found: error

  # A separate job, so that no dependency's code runs with the permission to write.
  publish:
    needs: [fixed-steps, long-parts, build]
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: packages
      - run: sha256sum --check SHA256SUMS
      - run: gh release create "$TAG" --draft --verify-tag --title "$TAG" --notes 'See CHANGELOG.md.' ./*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

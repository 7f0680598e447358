name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  build:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - name: Check that the tag is the package's version
        run: test "$GITHUB_REF_NAME" = "v$(node -p 'require("./package.json").version')"
      - run: npm ci
      - run: npm run release -- --all
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: dist/release

  # Each executable runs on its own platform before anything is published.
  check:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: ubuntu-24.04, executable: linux-x64 }
          - { os: ubuntu-24.04-arm, executable: linux-arm64 }
          - { os: ubuntu-24.04, executable: deno-linux-x64 }
          - { os: macos-15, executable: deno-macos-arm64 }
          - { os: windows-2025, executable: deno-windows-x64.exe }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - uses: actions/download-artifact@v5
        with:
          name: release
          path: dist/release
      - name: Release check
        shell: bash
        env:
          EXECUTABLE: ${{ matrix.executable }}
        run: node deploy/release_check.ts --executable "dist/release/balsa-${GITHUB_REF_NAME#v}-$EXECUTABLE"

  publish:
    needs: [ci, check]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: release
      - run: sha256sum --check SHA256SUMS
      - name: Publish on GitHub
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file NOTES.md balsa-* SHA256SUMS

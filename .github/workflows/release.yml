name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  long:
    uses: ./.github/workflows/long.yml

  build:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - name: Check that the tag is the package's version
        run: test "$GITHUB_REF_NAME" = "v$(node -p 'require("./package.json").version')"
      - run: npm ci
      - run: npm run release -- --all
      - uses: actions/upload-artifact@v7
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
          node-version: 26
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: dist/release
      - name: Release check
        shell: bash
        env:
          EXECUTABLE: ${{ matrix.executable }}
        run: node deploy/release_check.ts --executable "dist/release/balsa-${GITHUB_REF_NAME#v}-$EXECUTABLE"

  image:
    needs: build
    strategy:
      matrix:
        include:
          - { os: ubuntu-24.04, arch: amd64 }
          - { os: ubuntu-24.04-arm, arch: arm64 }
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: dist/release
      - run: sudo apt-get update && sudo apt-get install -y buildah
      - name: Build the image, and run it
        env:
          ARCH: ${{ matrix.arch }}
        run: |
          deploy/release_image.sh "$ARCH" .
          image=$(docker load --input balsa-*-image-*.tar | sed -n 's/^Loaded image: //p')
          docker run --rm "$image" version
      - uses: actions/upload-artifact@v7
        with:
          name: image-${{ matrix.arch }}
          path: balsa-*-image-*.tar

  publish:
    needs: [ci, long, check, image]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - run: sha256sum --check SHA256SUMS
      - run: sha256sum balsa-*-image-*.tar >>SHA256SUMS
      - name: Publish on GitHub
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file NOTES.md balsa-* SHA256SUMS

name: Long tests

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        executable: ["", deno]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The tests expect Debian and root: they mount small disks and create namespaces.
    container:
      image: node:26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: bash .ci/long ${{ matrix.executable }}
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: timings-${{ matrix.executable || 'bun' }}
          path: dist/timings.json

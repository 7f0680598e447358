#!/usr/bin/env bash
# Compiles kernels.c into kernels_wasm.json. With --check, it only compares the two.
# Needs Debian 12 and: apt-get install clang-14 lld-14
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
clang-14 --target=wasm32 -O2 -msimd128 -ffreestanding -nostdlib \
  -Wl,--no-entry,--strip-all -o "$work/kernels.wasm" "$here/kernels.c"
node "$here/../../../base/pack_wasm.cjs" "$work/kernels.wasm" "$here/kernels_wasm.json" "${1:-}"

#!/usr/bin/env bash
# Compiles kernels.c with SIMD and without. With --check, it only compares the committed modules.
# Needs Debian 12 and: apt-get install clang-14 lld-14
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for each in "kernels -msimd128" "scalar_kernels -mno-simd128"; do
  read -r name flag <<<"$each"
  clang-14 --target=wasm32 -O2 "$flag" -ffreestanding -nostdlib \
    -Wl,--no-entry,--strip-all -o "$work/$name.wasm" "$here/kernels.c"
  node "$here/../../../base/pack_wasm.cjs" "$work/$name.wasm" "$here/${name}_wasm.json" "${1:-}"
done

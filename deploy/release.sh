#!/usr/bin/env bash
# Builds the files of a release in dist/release, with their checksums.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

usage="Usage: npm run release [-- --linux | --all]

Builds the npm package, the Helm chart, the release notes and this machine's executable (with Bun).
--linux builds those for Linux on x64 and arm64 instead, and --all those of all released platforms.
Both download the runtimes."

# NAME RUNTIME TARGET. Bun's executable would use the old SQLite of macOS, so only Linux has one.
executables=(
  "linux-x64 bun bun-linux-x64"
  "linux-arm64 bun bun-linux-arm64"
  "deno-linux-x64 deno x86_64-unknown-linux-gnu"
  "deno-macos-arm64 deno aarch64-apple-darwin"
  "deno-windows-x64.exe deno x86_64-pc-windows-msvc"
)
case "$*" in
  --all) ;;
  --linux) executables=("${executables[@]:0:2}") ;;
  "") executables=("$(node -p 'process.platform + "-" + process.arch') bun") ;;
  -h | --help) echo "$usage" && exit 0 ;;
  *) echo "$usage" >&2 && exit 2 ;;
esac

version=$(node -p 'require("./package.json").version')
rm -rf dist/release
mkdir -p dist
# A failure leaves no partial release.
work=$(mktemp -d "$PWD/dist/.release.XXXXXX")
trap 'rm -rf "$work"' EXIT

awk -v version="$version" '/^## / { inside = $2 == version; next } inside' CHANGELOG.md >"$work/NOTES.md"
if [ ! -s "$work/NOTES.md" ]; then
  echo "CHANGELOG.md has no section \"## $version\"" >&2
  exit 1
fi

# Puts the runtime of a target into Bun's cache. Unlike Bun's own download, npm follows its settings.
export BUN_INSTALL_CACHE_DIR=$PWD/node_modules/.cache/bun-runtimes
fetch_bun() {
  local name=${1/arm64/aarch64} bun_version archive
  bun_version=$(node -p 'require("bun/package.json").version')
  [ ! -x "$BUN_INSTALL_CACHE_DIR/$name-v$bun_version" ] || return 0
  archive=$(npm pack --silent --pack-destination "$work" "@oven/$name@$bun_version")
  tar -xzf "$work/$archive" -C "$work" package/bin/bun
  mkdir -p "$BUN_INSTALL_CACHE_DIR"
  mv "$work/package/bin/bun" "$BUN_INSTALL_CACHE_DIR/$name-v$bun_version"
  rm -r "${work:?}/$archive" "$work/package"
}

for each in "${executables[@]}"; do
  read -r name runtime target <<<"$each"
  [[ $target != bun-* ]] || fetch_bun "$target"
  ./compile.sh --with "$runtime" ${target:+--target "$target"} \
    --output "$work/balsa-$version-$name" >/dev/null
done
npm run --silent build
npm pack --silent --ignore-scripts --pack-destination "$work" >/dev/null
tar -czf "$work/balsa-chart-$version.tgz" -C deploy/helm balsa

read -ra checksum <<<"$(command -v sha256sum || echo shasum -a 256)"
(cd "$work" && "${checksum[@]}" balsa-* >SHA256SUMS)
chmod 755 "$work"
mv "$work" dist/release
cat dist/release/SHA256SUMS

#!/usr/bin/env bash
# Checks that lua_wasm.json is what its sources compile to. Downloads Debian's source package of
# Redis into a temporary directory, without changing the system's apt configuration.
#
# Needs Debian 12 and:
#   apt-get install clang-14 lld-14 wasi-libc libclang-rt-14-dev-wasm32 dpkg-dev
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
for program in clang-14 wasm-ld-14 dpkg-source; do
  command -v "$program" >/dev/null ||
    { echo "check.sh: $program is missing: see the top of $here/check.sh" >&2; exit 2; }
done
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# The system's repositories, as repositories of source packages.
mkdir -p sources lists/partial cache
shopt -s nullglob
for file in /etc/apt/sources.list /etc/apt/sources.list.d/*.{list,sources}; do
  [[ -f $file ]] || continue
  sed -E 's/^Types:.*/Types: deb-src/; s/^deb /deb-src /' "$file" >"sources/${file##*/}"
done
apt=(apt-get -qq -o Dir::Etc::SourceList=/dev/null -o "Dir::Etc::SourceParts=$work/sources"
  -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work/cache")
"${apt[@]}" update
"${apt[@]}" source redis >/dev/null
"$here/build.sh" --check redis-7.0.15

#!/usr/bin/env bash
# Makes dist/balsa, one executable that needs neither Node.js, Bun, Deno nor node_modules.
set -euo pipefail
caller=$PWD
cd "$(dirname "${BASH_SOURCE[0]}")"

deno_targets=(
  x86_64-unknown-linux-gnu aarch64-unknown-linux-gnu
  x86_64-apple-darwin aarch64-apple-darwin
  x86_64-pc-windows-msvc aarch64-pc-windows-msvc
)
bun_targets=(
  bun-linux-x64 bun-linux-x64-baseline bun-linux-arm64
  bun-linux-x64-musl bun-linux-x64-musl-baseline bun-linux-arm64-musl
  bun-darwin-x64 bun-darwin-x64-baseline bun-darwin-arm64
  bun-windows-x64 bun-windows-x64-baseline bun-windows-arm64
)

usage() {
  cat <<TEXT
Usage: ./compile.sh [--with deno|bun] [--aot] [--target TARGET | --all | --for-tests]
                    [--output FILE]

Makes dist/balsa (dist/balsa.exe for Windows) and dist/SHA256SUMS.

  --with deno|bun   the runtime that goes into it (deno)
  --aot             with bun: compile ahead of time, for this platform only. It needs less memory
                    and no warm-up, but has a lower peak rate. Bun's compiler is experimental
  --target TARGET   another platform than this one
  --all             each platform, as dist/balsa-TARGET
  --for-tests       dist/test-balsa instead, which tests can make crash; not for production
  --output FILE     this file instead, and no checksums
  -h, --help        this text

Targets of deno:
$(printf '  %s\n' "${deno_targets[@]}")
Targets of bun:
$(printf '  %s\n' "${bun_targets[@]}")

deno compile puts a prebuilt runtime, denort, in front of the program and downloads it when it is
not in its cache. Without a way to it, set DENORT_BIN to a denort of deno's own version, or use
--with bun.
TEXT
}

fail() {
  echo "compile.sh: $1" >&2
  exit "${2:-1}"
}

with=deno
target=
all=
aot=
for_tests=
output=
while [ $# -gt 0 ]; do
  case "$1" in
    --with=* | --target=* | --output=*) set -- "${1%%=*}" "${1#*=}" "${@:2}" ;;
    --with | --target | --output)
      [ $# -ge 2 ] || fail "$1 needs a value (--help lists them)" 2
      printf -v "${1#--}" %s "$2"
      shift 2
      ;;
    --aot) aot=yes && shift ;;
    --all) all=yes && shift ;;
    --for-tests) for_tests=$1 && shift ;;
    -h | --help) usage && exit 0 ;;
    *) fail "unknown argument $1 (--help lists them)" 2 ;;
  esac
done

case "$with" in
  deno) targets=("${deno_targets[@]}") ;;
  bun) targets=("${bun_targets[@]}") ;;
  *) fail "--with must be deno or bun, not $with" 2 ;;
esac
[ -z "$all" ] || [ -z "$target" ] || fail "--all and --target exclude each other" 2
[ -z "$aot" ] || [ "$with" = bun ] || fail "--aot needs --with bun" 2
[ -z "$aot" ] || [ -z "$all$target" ] || fail "--aot is for this platform only" 2
[ -z "$for_tests" ] || [ -z "$all$target" ] || fail "--for-tests is for this platform only" 2
[ -z "$all" ] || [ -z "$output" ] || fail "--all and --output exclude each other" 2
case "$output" in "" | /*) ;; *) output=$caller/$output ;; esac
[ -z "$output" ] || mkdir -p "$(dirname "$output")"
if [ -n "$target" ]; then
  printf '%s\n' "${targets[@]}" | grep -qxF -- "$target" ||
    fail "$with has no target $target; it has: ${targets[*]}" 2
fi

# The program's own packages, and the compiler when the system has none.
if [ ! -d node_modules/valibot ]; then
  if command -v npm >/dev/null; then
    npm install --no-audit --no-fund >&2
  elif installer=$(command -v deno || command -v bun); then
    "$installer" install >&2
  else
    fail "node_modules is missing and there is no npm, deno or bun to fill it"
  fi
fi
# The deno in node_modules/.bin may be a script for Node.js.
if [ "$with" = deno ] && [ -x node_modules/deno/deno ]; then
  compiler=$PWD/node_modules/deno/deno
elif [ -x "node_modules/.bin/$with" ]; then
  compiler=$PWD/node_modules/.bin/$with
else
  remedy="run npm install"
  [ "$with" = bun ] || remedy+=", or build without Deno: ./compile.sh --with bun"
  compiler=$(command -v "$with") || fail "no $with in node_modules/.bin or PATH: $remedy"
fi

mkdir -p dist
# Built aside and moved: a running dist/balsa is left alone, a failure leaves the old one.
work=$(mktemp -d "$PWD/dist/.build.XXXXXX")
# Without --aot, what is compiled is the bundle of the npm package. deno compile takes in all
# packages that it finds beside or above a program: nothing is here.
bundle=$(mktemp -d)
trap 'rm -rf "$work" "$bundle"' EXIT

# Makes $1 for the platform $2, which is this one when it is "".
compile_with_bun() {
  # Bytecode, and chunks that are read when they are needed, save most of the start. Threads start
  # from files of their own. A .env or bunfig.toml where the program starts is not meant for it.
  (cd "$bundle/package" && "$compiler" build --compile --bytecode --splitting --format=esm \
    --no-compile-autoload-dotenv --no-compile-autoload-bunfig \
    --no-compile-autoload-tsconfig --no-compile-autoload-package-json \
    --external better-sqlite3 ${2:+--target="$2"} \
    ./balsa.js ./*_worker.js --outfile "$1")
}

compile_with_bun_aot() {
  "$compiler" deploy/package/ahead_of_time.ts "$1" $for_tests
}

compile_with_deno() {
  # A compiled program ignores DENO_V8_FLAGS, and may run on a small machine.
  v8_flags=$("$bun" --print 'require("./src/runtime/garbage.ts").denoHeapOptions(true).DENO_V8_FLAGS')
  # Deno 2.9.6 keeps its code cache in the shared temporary directory, and loads that of any owner.
  if ! (cd "$bundle" && "$compiler" compile --allow-all --no-check --quiet ${2:+--target "$2"} \
    --no-code-cache --v8-flags="$v8_flags" --include package --output "$1" \
    package/balsa.js) 2>"$work/errors"; then
    cat "$work/errors" >&2
    if grep -qi 'denort\|base binary' "$work/errors"; then
      fail "deno compile needs denort and could not download it (see above). Set DENORT_BIN to \
the path of a denort of version $("$compiler" --version | sed -n '1s/^deno \([^ ]*\).*/\1/p'), \
or build with the other runtime: ./compile.sh --with bun"
    fi
    fail "deno compile failed"
  fi
  cat "$work/errors" >&2
}

# Makes dist/$1, or the file of --output, for the platform $2.
make_executable() {
  case "$2" in *windows*) set -- "$1.exe" "$2" ;; esac
  "compile_with_$with${aot:+_aot}" "$work/$1" "$2"
  [ -f "$work/$1" ] || fail "$with made no executable"
  if [ -z "$2" ]; then
    # It must run where there is no node_modules.
    (cd "$work" && "./$1" version) || fail "the executable does not run"
  fi
  case "$with ${2:-$(uname)}" in
    bun\ *[Dd]arwin*) echo "compile.sh: to serve on macOS, it needs: brew install sqlite" >&2 ;;
  esac
  [ -z "$aot" ] ||
    echo "compile.sh: to start on a machine of 256 MB, it needs: sysctl vm.overcommit_memory=1" >&2
  mv -f "$work/$1" "${output:-dist/$1}"
  echo "${output:-dist/$1}"
}

if [ "$with" = deno ] && [ -n "${DENORT_BIN:-}" ] && [ ! -f "$DENORT_BIN" ]; then
  fail "DENORT_BIN names no file: $DENORT_BIN"
fi
bun=node_modules/.bin/bun
[ -x "$bun" ] || bun=$(command -v bun) || fail "no bun in node_modules/.bin or PATH: run npm install"
"$bun" --version >/dev/null 2>&1 || node node_modules/bun/install.js
[ -n "$aot" ] || "$bun" deploy/package/build.ts "$bundle/package" $for_tests
if [ -n "$for_tests" ]; then
  make_executable test-balsa ""
  exit
elif [ -z "$all" ]; then
  make_executable balsa "$target"
else
  for each in "${targets[@]}"; do make_executable "balsa-$each" "$each"; done
fi
[ -z "$output" ] || exit 0
sums=$(command -v sha256sum || echo "shasum -a 256")
(cd dist && $sums $(find . -maxdepth 1 -name 'balsa*' -type f | sed 's#^./##' | sort) >SHA256SUMS)

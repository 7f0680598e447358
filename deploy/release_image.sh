#!/usr/bin/env bash
# Usage: release_image.sh amd64|arm64 OUT_DIR [FLAGS OF buildah build]
# Builds the image around the executable in dist/release, as an archive for `docker load`.
# The machine must be able to run programs of that architecture.
set -euo pipefail
arch=${1:?name amd64 or arm64}
out=$(realpath "${2:?name a folder for the archive}")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
version=$(sed -n 's/^  "version": "\(.*\)",$/\1/p' package.json)
archive=$out/balsa-$version-image-$arch.tar

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# The executable stands for the Dockerfile's first stage.
install -D "dist/release/balsa-$version-linux-${arch/amd64/x64}" "$work/build/src/dist/balsa"
install -D deploy/docker/entrypoint.sh "$work/context/deploy/docker/entrypoint.sh"
buildah build --format docker --platform "linux/$arch" --build-context "build=$work/build" \
  --file "$PWD/deploy/docker/Dockerfile" --iidfile "$work/id" "${@:3}" "$work/context"
rm -f "$archive"
buildah push "$(sed 's/^sha256://' "$work/id")" "docker-archive:$archive:balsa:$version"
echo "$archive"

#!/usr/bin/env bash
# Usage: build_arm64_base.sh FILE. Builds a minimal Debian system for arm64 as a tar file. It stands
# for the Dockerfile's base image.
set -euo pipefail
root=$1.root
rm -rf --one-file-system "$root"
mkdir -p "$root"
debootstrap --foreign --arch=arm64 --variant=minbase trixie "$root"
# A user namespace cannot create devices, as in LXC. So the tar file has none either.
"$(dirname "$0")/with_arm64.sh" env container=lxc chroot "$root" /debootstrap/debootstrap --second-stage
rm -rf "$root"/{dev/*,var/cache/apt,var/lib/apt/lists,usr/share/{doc,locale,man}}
tar -cf "$1.partial" -C "$root" .
rm -rf --one-file-system "$root"
mv "$1.partial" "$1"

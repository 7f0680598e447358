#!/usr/bin/env bash
# Usage: run_image.sh ARCHIVE. Starts a node from an image with Buildah, twice on the same volume.
# Prints what it finds. It needs a network namespace of its own, for port 6379.
set -euo pipefail
container=$(buildah from --quiet "docker-archive:$1")
# Buildah would mount a volume of its own over that of `run`.
buildah config --volume /data- "$container"
volume=$(mktemp -d)
trap 'rm -rf "$volume" "$volume.log"' EXIT
inside() { buildah run --env BALSA_PASSWORD=secret --volume "$volume:/data" "$container" -- "$@"; }

ip link set lo up
buildah inspect --format '{{.OCIv1.Architecture}}{{"\n"}}' "$container"
inside uname -m
for _ in 1 2; do
  inside docker-entrypoint.sh redis-server --requirepass secret >"$volume.log" 2>&1 &
  until grep -q 'Ready to accept connections' "$volume.log"; do
    kill -0 $! || { cat "$volume.log" && exit 1; }
    sleep 1
  done
  inside balsa healthcheck >/dev/null
  inside redis-cli -a secret --no-auth-warning INCR starts
  inside redis-cli -a secret --no-auth-warning SHUTDOWN
  wait $!
  rm "$volume.log"
done
find "$volume" -name format -printf '%U\n'

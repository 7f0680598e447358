#!/usr/bin/env bash
# Usage: with_arm64.sh COMMAND…. Runs a command whose programs may be for arm64, also in a chroot.
# qemu is registered only in a new user namespace, which needs Linux 6.7.
set -euo pipefail
unshare --user --mount sh -ec '
  until grep -q . /proc/self/uid_map; do sleep 0.1; done
  exec "$@"
' sh sh -ec '
  mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
  cat /usr/lib/binfmt.d/qemu-aarch64.conf >/proc/sys/fs/binfmt_misc/register
  exec "$@"
' sh "$@" &

# All users and groups keep their numbers. Only a process outside the namespace may map them.
while [ "/proc/$!/ns/user" -ef /proc/self/ns/user ]; do sleep 0.1; done
for map in gid_map uid_map; do echo "0 0 4294967295" >"/proc/$!/$map"; done
wait $!

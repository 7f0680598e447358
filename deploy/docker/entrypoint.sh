#!/bin/sh
# Takes the commands of the redis and valkey images, and those of balsa. Started as root, it runs
# the node as the owner of the data, so that a volume of another image works without a chown.
set -eu

# The user for a new volume.
default_user=10001:10001

case "${1:-}" in
  "" | -* | *.conf | *.json) set -- balsa "$@" ;;
  *) if balsa --help | grep -q "^  balsa $1 "; then set -- balsa "$@"; fi ;;
esac

case "${1##*/}" in
  balsa | redis-server | valkey-server) ;;
  *) exec "$@" ;;
esac
[ "$(id -u)" = 0 ] || exec "$@"

data=${BALSA_DATA:-.}
user=
for name in format balsa-data/format appendonlydir appendonly.aof dump.rdb; do
  if [ -z "$user" ] && [ -e "$data/$name" ]; then user=$(stat -c %u:%g "$data/$name"); fi
done
mkdir -p "$data"
if [ -z "$user" ]; then
  user=$(stat -c %u:%g "$data")
  if [ "${user%:*}" = 0 ]; then user=$default_user; fi
fi
# Only root may be able to read the files that root has written.
[ "${user%:*}" != 0 ] || exec "$@"

# The directory alone, not its files. If that is refused, the node reports what it cannot write.
[ "$(stat -c %u "$data")" = "${user%:*}" ] || chown "$user" "$data" || true
exec setpriv --reuid "${user%:*}" --regid "${user#*:}" --clear-groups -- "$@"

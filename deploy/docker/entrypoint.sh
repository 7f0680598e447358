#!/bin/sh
# Takes the commands of the redis and valkey images, and those of balsa. Started as root, it runs
# the node as the owner of the data, so that a volume of another image works without a chown.
set -euf

# The users for a new volume: balsa, or redis if the command's files are readable only by that one.
new_users="10001:10001 999:999"

case "${1:-}" in
  -h | --help | -V) set -- balsa "$@" ;;
  "" | -* | *.conf | *.json) set -- balsa image-command "$@" ;;
  *) if balsa --help | grep -q "^  balsa $1 "; then set -- balsa "$@"; fi ;;
esac

case "${1##*/} ${2:-}" in
  "balsa image-command" | "redis-server "* | "valkey-server "*)
    set -- "$@" ${VALKEY_EXTRA_FLAGS:-}
    # The node would take the variable for one that nothing has applied.
    unset VALKEY_EXTRA_FLAGS
    ;;
  "balsa "*) ;;
  *) exec "$@" ;;
esac
[ "$(id -u)" = 0 ] && [ -z "${SKIP_DROP_PRIVS:-}" ] || exec "$@"

# Usage: as USER:GROUP COMMAND…
as() {
  ids=$1
  shift
  setpriv --reuid "${ids%:*}" --regid "${ids#*:}" --clear-groups -- "$@" 2>/dev/null
}
# Without the capabilities to change the user, the node runs as it was started.
as 10001:10001 true || exec "$@"

# The settings of the configuration files and the command, as lines of a name and a value.
settings=$(
  for word; do
    case "$word" in *.conf) [ ! -f "$word" ] || { cat "$word" && echo && echo "config $word"; } ;; esac
  done
  printf ' %s' "$@" | sed 's/ --\([a-z-]*\)[ =]/\n\1 /g'
)
values() { printf '%s\n' "$settings" | tr -d '"\r' | sed -nE "s/^ *($1) +//p"; }
data=$(values 'dir|data' | tail -n 1)
data=${data:-${BALSA_DATA:-.}}
mkdir -p "$data" || exec "$@"

users=
for name in format balsa-data/format appendonlydir appendonly.aof dump.rdb; do
  if [ -z "$users" ] && [ -e "$data/$name" ]; then users=$(stat -c %u:%g "$data/$name"); fi
done
if [ -z "$users" ]; then
  users=$(stat -c %u:%g "$data")
  case "${users%:*}" in 0 | 10001) users=$new_users ;; esac
fi

# Whether the user can read the files of the settings, and create the socket.
has_access() {
  {
    values 'config|include|aclfile|tls-[a-z-]*-file'
    env | sed -n 's/^BALSA_[A-Z_]*_FILE=//p'
  } | while read -r file; do
    [ ! -e "$file" ] || as "$1" test -r "$file" || exit 1
  done || return 1
  socket=$(values unixsocket | tail -n 1)
  case "$socket" in "" | "$data"/*) ;; /*) as "$1" test -w "${socket%/*}/" ;; esac
}

for user in $users; do
  # Only root may be able to read the files that root has written.
  [ "${user%:*}" != 0 ] || exec "$@"
  has_access "$user" || continue
  # The directory alone, not its files.
  if [ -z "${SKIP_FIX_PERMS:-}" ] && [ "$(stat -c %u "$data")" != "${user%:*}" ]; then
    chown "$user" "$data" 2>/dev/null || true
  fi
  as "$user" test -w "$data" || continue
  exec setpriv --reuid "${user%:*}" --regid "${user#*:}" --clear-groups -- "$@"
done
echo "balsa: running as root: user ${user%:*} cannot use $data or a file of the command" >&2
exec "$@"

#!/bin/bash
# Installs the folder that balsa init has written for this machine, and starts its service.
# Run it again after a change. It restarts the service only if that is needed.
# Usage: sudo bash install.sh [EXECUTABLE]
# Without EXECUTABLE, the service runs the balsa that is installed, such as that of the npm package.
set -euo pipefail
shopt -s nullglob

folder=$(cd "$(dirname "$0")" && pwd)
program=/usr/local/bin/balsa
# The same on all machines, because they write backups to one share.
user_id=10001

fail() {
  echo "install.sh: $1" >&2
  exit 1
}

# Prints the last value of the setting $1 in the file $2.
setting() {
  sed -n "s/^$1[[:space:]]\+//p" "$2" | tail -n 1 | tr -d '"\r'
}

install_program() {
  local path
  if [ $# -gt 0 ]; then
    path=$(realpath -e "$1")
    "$path" version >/dev/null || fail "$1 does not run on this machine"
    cmp -s "$path" $program || install -m 755 "$path" $program
    return
  fi
  path=$(PATH=/usr/local/bin:$PATH command -v balsa) ||
    fail "balsa is not installed: name its executable, or install the npm package"
  case $(realpath "$path") in
    /home/* | /root/*) fail "a service cannot read $(realpath "$path"): install it for all users" ;;
  esac
  env -i PATH=/usr/local/bin:/usr/bin:/bin "$path" version >/dev/null ||
    fail "$path does not run with the PATH of a service: install Node.js for all users"
  [ "$path" = $program ] || ln -sf "$path" $program
}

# Lets the service write to the directory of backup-to, if that is one.
allow_backups() {
  local location directory drop_in=/etc/systemd/system/balsa.service.d/backups.conf
  location=$(setting backup-to "$folder/balsa.conf")
  if [[ $location != file:///* ]]; then
    rm -f $drop_in
    return
  fi
  location=${location#file://}
  directory=$(printf %b "${location//%/\\x}")
  if [ -z "$(ls -A "$directory" 2>/dev/null)" ]; then
    install -d -o balsa -g balsa -m 700 "$directory"
  fi
  printf '[Service]\nReadWritePaths="-%s"\n' "${directory//%/%%}" |
    install -D -m 644 /dev/stdin $drop_in
}

install_node() {
  getent -s files passwd balsa >/dev/null ||
    useradd --uid $user_id --user-group --no-create-home --shell /usr/sbin/nologin balsa
  install -d -o balsa -g balsa -m 700 "$settings"
  install -o balsa -g balsa -m 600 -t "$settings" "${files[@]}"
  allow_backups
}

[ "$(id -u)" = 0 ] || fail "run it with sudo"
if [ -f "$folder/balsa.conf" ]; then
  service=balsa
elif [ -f "$folder/proxy.env" ]; then
  service=balsa-proxy
else
  fail "$folder has neither balsa.conf nor proxy.env"
fi
settings=/etc/$service
if [ $service = balsa ] && [ -f $settings/balsa.conf ]; then
  former=$(setting tls-cert-file $settings/balsa.conf)
  [ "$former" = "$(setting tls-cert-file "$folder/balsa.conf")" ] ||
    fail "$settings/balsa.conf is that of another node, and a machine has one service"
fi
files=()
for file in "$folder"/*; do
  case ${file##*/} in
    install.sh | *.service | balsa) ;;
    *) [ ! -f "$file" ] || files+=("$file") ;;
  esac
done

install_program "$@"
if [ $service = balsa ]; then
  install_node
else
  install -d -m 755 $settings
  install -m 644 -t $settings "${files[@]}"
fi
install -m 644 "$folder/$service.service" /etc/systemd/system/
systemctl daemon-reload
systemctl enable --quiet $service

# A running service reloads its certificates, and a running proxy discovers the nodes.
checksum=$(
  cd $settings
  {
    cat $program /etc/systemd/system/$service.service backup.ke[y]
    sed 's/--nodes [^ "]*//' ./*.conf ./*.env
  } | sha256sum
)
if [ "$checksum" = "$(cat $settings/.started 2>/dev/null)" ]; then
  systemctl start $service
else
  systemctl restart $service
  echo "$checksum" >$settings/.started
fi
echo "$service is running. Its log: journalctl -u $service"

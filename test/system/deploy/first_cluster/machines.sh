# Sourced in new network, mount and PID namespaces. Makes five machines, each with its own network
# and system folders, and the commands that reach them. $HOME is a scratch directory.
here=$(dirname "${BASH_SOURCE[0]}")
ip link set lo up
ip link add switch type bridge
ip addr add 10.0.0.254/24 dev switch
ip link set switch up
mkdir "$HOME/share" "$HOME/machines"
mount -t tmpfs tmpfs "$HOME/machines"

for n in 1 2 3 4 9; do
  machine=$HOME/machines/10.0.0.$n
  mkdir -p "$machine"/{home,etc/systemd/system}
  cp -a /etc/{passwd,group,login.defs,alternatives} "$machine/etc"
  mkfifo "$machine/started"
  unshare --net --mount bash -ec '
    for folder in /usr/local/bin /var /mnt; do mount -t tmpfs -o mode=755 tmpfs $folder; done
    mount --bind "$0/etc" /etc
    mkdir /mnt/backups
    mount --bind "$HOME/share" /mnt/backups
    install "$1/systemctl" /usr/local/bin/
    printf "#!/bin/sh\necho >\$NOTIFY_SOCKET\n" | install /dev/stdin /usr/local/bin/systemd-notify
    ln -s /usr/bin/env /usr/local/bin/sudo
    echo $$
    exec sleep infinity' "$machine" "$here" >"$machine/started" &
  read -r pid <"$machine/started"
  echo "$pid" >"$machine/pid"
  ip link add "port$n" type veth peer name eth0 netns "$pid"
  ip link set "port$n" master switch up
  nsenter -t "$pid" --net sh -ec "ip addr add 10.0.0.$n/24 dev eth0; ip link set eth0 up; ip link set lo up"
done

ssh() {
  local machine=$HOME/machines/$1
  nsenter -t "$(cat "$machine/pid")" --net --mount \
    env -i -C "$machine/home" PATH=/usr/local/bin:/usr/sbin:/usr/bin sh -c "${*:2}"
}

scp() {
  local target=${!#}
  local machine=$HOME/machines/${target%%:*}
  local folder=$machine/home
  cp "${@:1:$#-1}" "$folder/${target#*:}"
  # The first machines may begin with the previous release, so that the upgrade is real.
  if [[ -n $PREVIOUS && $target != 10.0.0.4: && ! -e $machine/copied ]]; then
    cp "$PREVIOUS" "$folder/balsa"
  fi
  touch "$machine/copied"
}

# The application counts on one connection while it can, and records each reply and error.
start_application() {
  touch "$HOME/replies"
  while true; do
    ssh "$APP" "REDISCLI_AUTH=$PASSWORD stdbuf -oL redis-cli -r -1 -i 0.05 INCR writes" || sleep 0.2
  done >>"$HOME/replies" 2>&1 </dev/null &
}

# Waits for a further write of the application, and then notes the end of a section.
section_done() {
  local before
  before=$(grep -c '^[0-9]' "$HOME/replies" || true)
  until [ "$(grep -c '^[0-9]' "$HOME/replies")" -gt "$before" ]; do sleep 0.2; done
  echo "# $1" | tee -a "$HOME/replies"
  echo "certificate: $(openssl s_client -connect "$B:6379" </dev/null 2>/dev/null |
    openssl x509 -noout -serial -issuer | xargs)"
}

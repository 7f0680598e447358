#!/usr/bin/env bash
# Usage: build_guest.sh DIR. Builds a Debian system for the guests, with these files in DIR:
#   base.tar   the minimal system, which stands for the Dockerfile's base images
#   disk.raw   that system with systemd, an SSH server, Docker and redis-cli
#   vmlinuz    its kernel
#   key        the key of root's SSH login
set -euo pipefail
out=$1
work=$out.partial
root=$work/root
packages=(
  linux-image-cloud-amd64 systemd-sysv udev dbus dropbear procps iproute2 redis-tools busybox-static
  docker.io docker-cli docker-compose docker-buildx apparmor containernetworking-plugins conntrack
)

rm -rf --one-file-system "$work"
mkdir -p "$work"
if [ -n "${IMAGE_BASE:-}" ]; then
  cp -a "$IMAGE_BASE" "$root"
else
  debootstrap --variant=minbase trixie "$root"
  rm -rf "$root"/{var/cache/apt,var/lib/apt/lists,usr/share/{doc,locale,man}}
fi
tar -cf "$work/base.tar" -C "$root" .

# The packages start no service here. The kernel boots without an initial RAM disk.
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
cp /etc/resolv.conf /etc/hosts "$root/etc/"
DEBIAN_FRONTEND=noninteractive INITRD=No unshare --mount --pid --fork chroot "$root" sh -ec '
  mount -t proc proc /proc
  apt-get update
  apt-get install -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io "$@"
  apt-get clean
  systemctl enable systemd-networkd
  systemctl disable docker.service docker.socket containerd apparmor
  systemctl mask apt-daily.timer apt-daily-upgrade.timer serial-getty@ttyS0.service
' sh "${packages[@]}"

ssh-keygen -q -t ed25519 -N '' -f "$work/key"
install -D -m 600 "$work/key.pub" "$root/root/.ssh/authorized_keys"
printf '[Match]\nName=eth0\n[Network]\nAddress=10.0.2.15/24\n' >"$root/etc/systemd/network/eth0.network"
echo guest >"$root/etc/hostname"
echo '127.0.0.1 localhost guest' >"$root/etc/hosts"
: >"$root/etc/resolv.conf"
mkdir -p "$root/media"
echo '/dev/vda /media ext4 ro 0 0' >"$root/etc/fstab"

cp "$root/vmlinuz" "$work/vmlinuz"
mke2fs -q -t ext4 -E lazy_itable_init=0 -d "$root" "$work/disk.raw" 16G
rm -rf --one-file-system "$root"
mv "$work" "$out"

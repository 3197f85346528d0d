#!/bin/bash
# disk.sh DIR DEB OLD: makes DIR/disk, a clean Debian for the kernel of the tests. It has the
# package DEB as /new.deb, and the same with the program OLD as /old.deb.
set -euo pipefail
cd "$(dirname "$0")"
root=$1/root package=$1/package
mkdir "$root"
tar -C "$root" -xf "$(../../../scripts/debian)"
cp -r "$(../../../scripts/kernel)/lib/modules" "$root/usr/lib/"
echo debian >"$root/etc/hostname"
echo 0123456789abcdef0123456789abcdef >"$root/etc/machine-id"
: >"$root/etc/resolv.conf"
cp card.network "$root/etc/systemd/network"
cp shell.socket shell@.service "$root/etc/systemd/system"
systemctl --quiet --root "$root" enable shell.socket systemd-networkd
# These would only take the emulated processor's time, as compressed packages would.
systemctl --quiet --root "$root" mask getty.target timers.target ldconfig.service e2scrub_reap.service
dpkg-deb -R "$2" "$package"
dpkg-deb -Znone -b "$package" "$root/new.deb"
cp "$3" "$package/usr/bin/skep"
sed -i 's/^Version: .*/Version: 0~0/' "$package/DEBIAN/control"
dpkg-deb -Znone -b "$package" "$root/old.deb"
mkfs.ext4 -q -d "$root" "$1/disk" 8G

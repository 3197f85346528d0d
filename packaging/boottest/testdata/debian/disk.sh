#!/bin/bash
# disk.sh DIR DEB OLD: makes DIR/disk, a clean Debian for the kernel of the tests. It has the
# package DEB as /new.deb, and the same with the program OLD as /old.deb.
# With "--server KEY" in place of OLD, it is the Debian of server.sh, and has no packages of Skep.
set -euo pipefail
cd "$(dirname "$0")"
root=$1/root package=$1/package
if [ "$3" = --server ]; then
	../../../host/testdata/server.sh "$root" debian "$4"
else
	mkdir "$root"
	tar -C "$root" -xf "$(../../../scripts/debian)"
fi
cp -r "$(../../../scripts/kernel)/lib/modules" "$root/usr/lib/"
echo debian >"$root/etc/hostname"
echo 0123456789abcdef0123456789abcdef >"$root/etc/machine-id"
: >"$root/etc/resolv.conf"
cp card.network "$root/etc/systemd/network"
cp shell.socket shell@.service "$root/etc/systemd/system"
systemctl --quiet --root "$root" enable shell.socket systemd-networkd
# These would only take the emulated processor's time, as compressed packages would.
systemctl --quiet --root "$root" mask getty.target timers.target ldconfig.service e2scrub_reap.service
[ "$3" != --server ] || exec mkfs.ext4 -q -d "$root" "$1/disk" 8G
dpkg-deb -R "$2" "$package" # --nocheck accepts the blank list of conffiles that nfpm writes
dpkg-deb --nocheck -Znone -b "$package" "$root/new.deb"
cp "$3" "$package/usr/bin/skep"
sed -i 's/^Version: .*/Version: 0~0/' "$package/DEBIAN/control"
dpkg-deb --nocheck -Znone -b "$package" "$root/old.deb"
mkfs.ext4 -q -d "$root" "$1/disk" 8G

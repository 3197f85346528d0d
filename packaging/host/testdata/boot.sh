#!/bin/bash
# boot.sh ROOT [keep-network]: runs systemd of the system at ROOT in namespaces and cgroups of its own.
set -e
if [ -z "$inside" ]; then
	for d in /sys/fs/cgroup /sys/fs/cgroup/*/; do
		[ -e "$d/cgroup.procs" ] && [ ! -L "${d%/}" ] || continue
		mkdir -p "$d/skep-debian"
		for f in cpuset.cpus cpuset.mems; do [ ! -e "$d/$f" ] || cat "$d/$f" >"$d/skep-debian/$f"; done
		echo $$ >"$d/skep-debian/cgroup.procs"
	done
	network=(--net)
	[ "$2" != keep-network ] || network=()
	inside=1 exec unshare --cgroup --mount --pid --fork --kill-child "${network[@]}" --uts --ipc "$0" "$1"
fi
mount --make-rprivate /
mount --bind "$1" "$1"
cd "$1"
mount -t proc proc proc
mount -t sysfs -o ro sysfs sys
if [ -e /sys/fs/cgroup/cgroup.procs ]; then
	mount -t cgroup2 cgroup2 sys/fs/cgroup
else
	mount -t tmpfs tmpfs sys/fs/cgroup
	for d in /sys/fs/cgroup/*/; do
		name=$(basename "$d")
		[ ! -L "${d%/}" ] || continue
		mkdir "sys/fs/cgroup/$name"
		case $name in
		unified) mount -t cgroup2 cgroup2 sys/fs/cgroup/unified ;;
		systemd) mount -t cgroup -o none,name=systemd cgroup sys/fs/cgroup/systemd ;;
		*) mount -t cgroup -o "$name" cgroup "sys/fs/cgroup/$name" ;;
		esac
	done
fi
mount -t tmpfs -o mode=755 tmpfs dev
for d in null zero full random urandom tty; do touch dev/$d && mount --bind /dev/$d dev/$d; done
mkdir dev/pts dev/shm dev/net
mknod dev/net/tun c 10 200
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
mount -t tmpfs tmpfs run
mount -t tmpfs tmpfs tmp
mkdir -p old
pivot_root . old
umount -l /old
# On a host with cgroup v1, the systemd of Debian 13 starts only if it is forced to.
legacy=()
[ -e /sys/fs/cgroup/cgroup.procs ] || legacy=(systemd.unified_cgroup_hierarchy=0 SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1)
exec env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd --unit=multi-user.target "${legacy[@]}"

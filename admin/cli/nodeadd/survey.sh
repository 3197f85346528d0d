#!/bin/sh
# Describes a server in lines of "KEY VALUE", as root. It changes no file and no setting.
has() { command -v "$1" >/dev/null; }

echo "system $(uname -s)"
echo "arch $(uname -m)"
echo "kernel $(uname -r)"
echo "hostname $(uname -n)"
for tool in dpkg rpm; do ! has $tool || echo "tool $tool"; done
for tool in head gzip sha256sum; do has $tool || echo "no-program $tool"; done
if [ -d /run/systemd/system ] || systemctl show-environment >/dev/null 2>&1; then echo "tool systemd"; fi
if has docker && [ "$(basename "$(readlink -f "$(command -v docker)")")" != skep ]; then echo "tool docker"; fi

data=/var/lib/skep
[ -d $data ] || data=/var/lib
df -Pk $data | { read -r _ && read -r _ _ _ free _ && echo "free-kb $free"; } || true
grep -q ' /sys/fs/cgroup[^ ]* cgroup' /proc/mounts || echo "no-feature cgroups (on /sys/fs/cgroup)"
grep -qw overlay /proc/filesystems || modprobe -qn overlay 2>/dev/null || echo "no-feature overlayfs"
# A list of modules would miss those that are built in, so create each device in a namespace that vanishes at once.
if has ip && has unshare; then
	unshare -n ip link add probe type bridge 2>/dev/null || echo "no-feature bridges"
	unshare -n ip link add probe type veth peer name peer 2>/dev/null || echo "no-feature veth devices"
	unshare -n ip link add probe type vxlan id 1 dstport 4789 2>/dev/null || echo "no-feature VXLAN"
fi
ip -o addr show scope global 2>/dev/null | while read -r _ device _ address _; do echo "address $device ${address%/*}"; done
ss -lntup 2>/dev/null | while read -r protocol _ _ _ address _ users; do echo "port ${address##*:}/$protocol $users"; done

if has skep; then
	echo "binary $(readlink -f "$(command -v skep)")"
	echo "version $(skep --version | cut -d' ' -f3 | tr -d ,)"
	if dpkg -s skep 2>/dev/null | grep -q 'ok installed' || rpm -q skep >/dev/null 2>&1; then echo "packaged"; fi
	if DOCKER_CONTEXT=default skep ${1:+"--host=unix://$1"} system dial-stdio </dev/null >/dev/null 2>&1; then echo "running"; fi
fi
[ ! -d /var/cache/skep-upload ] || echo "staged" # an installation was interrupted
[ ! -e /var/lib/skep/locked ] || echo "autolock"
[ ! -S /run/skep.sock ] || echo "default-socket"
[ -n "$(ls -A /etc/ssl/certs/ 2>/dev/null)" ] || [ -e /etc/pki/tls/certs/ca-bundle.crt ] || echo "no-roots"
echo "time $(date -u +%Y-%m-%dT%H:%M:%SZ)"

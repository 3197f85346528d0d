#!/bin/bash
# The life of the package on a machine that has nothing else. What is said here has to
# be what life.txt says.
say() { echo "TEST $*"; }
page() { exec 3<>/dev/tcp/10.0.0.1/8080 && printf 'GET / HTTP/1.0\r\n\r\n' >&3 && grep -a -o '^path: /' <&3; }
container() { skep inspect --format '{{.State.Pid}}' "$(skep ps -q --filter name=hello)"; }
until_ok() { for _ in $(seq 90); do "$@" >/dev/null 2>&1 && break; sleep 1; done; "$@"; }
ip link add eth0 type veth peer name eth1 && ip addr add 10.0.0.1/24 dev eth0 && ip link set eth0 up && ip link set eth1 up

objects() { sh /test/everykind.sh list skep; }
same() { until_ok objects | diff /test/objects - >&2 && echo yes; }

if [ ! -e /test/objects ]; then
	say "compilers and other engines: $(command -v go gcc docker containerd | wc -l)"
	dpkg -i /test/1.deb
	say "installed: $(systemctl is-enabled skep) $(systemctl is-active skep), node file $(stat -c %a /etc/swarm.yaml)"
	skep swarm init --advertise-addr 10.0.0.1 >/dev/null
	skep service create --detach --name hello --publish 8080:80 skep/hello >/dev/null
	say "version $(dpkg-query -f "\${Version}" -W skep) answers: $(until_ok page)"
	container=$(container) oom=$(cat "/proc/$(container)/oom_score_adj")
	say "the kernel may kill containers: $oom"

	sh /test/everykind.sh make skep
	until_ok objects >/test/objects

	systemctl restart skep
	say "same container after a restart: $([ "$container" = "$(until_ok container)" ] && echo yes)"
	say "$(echo 'log: {format: json}' | skep node-file apply --patch - | tail -n 1) $(systemctl show --property NRestarts skep)," \
		"comments: $(grep -c '^# The node file' /etc/swarm.yaml), same container: $([ "$container" = "$(until_ok container)" ] && echo yes)"
	echo '# mine' >>/etc/swarm.yaml
	dpkg -i /test/2.deb
	say "version $(dpkg-query -f "\${Version}" -W skep), same container after the upgrade: $([ "$container" = "$(until_ok container)" ] && echo yes)"
	say "it answers: $(until_ok page), and the node file is kept: $(tail -n 1 /etc/swarm.yaml)"
	say "all objects are there after the upgrade: $(same)"
	say power off
	exec systemctl poweroff
fi

say "all objects are there after a shutdown: $(same)"
echo 'hostnam: typo' >>/etc/swarm.yaml
dpkg -r skep
sed -i /hostnam:/d /etc/swarm.yaml
say "removed: $(pgrep -c skep 2>/dev/null || ls -d /proc/[0-9]*/exe | xargs -n 1 readlink | grep -c skep) processes, $(ip -o link | grep -c skep) links, $(ls -d /sys/fs/cgroup/{,*/}skep-* 2>/dev/null | wc -l) cgroups, data: $(ls -d /var/lib/skep)"
dpkg -i /test/2.deb
say "installed again, it answers: $(until_ok page)"
say "with all objects: $(same)"
rows() { echo "$(skep volume inspect --format '{{.Mountpoint}}' kind-volume)/rows"; }
echo 42 >"$(rows)"
say "$(dpkg -P skep 2>&1 | grep '^skep: kept')"
say "purged: $(ls -d /etc/swarm.yaml /etc/systemd/system/*/skep.service 2>/dev/null | wc -l) files, and in the data directory: $(ls -A /var/lib/skep)"
dpkg -i /test/2.deb
say "installed after the purge, the volume has: $(cat "$(until_ok rows)")"
dpkg -r skep
rm -rf /var/lib/skep/volumes
dpkg -P skep
say "purged without volumes: $(ls -d /var/lib/skep 2>/dev/null | wc -l) files"

say end

#!/bin/busybox sh
# Restarts the node's service while a container runs. Then begins a reboot while a task with a
# volume runs; the node's manager is in a network namespace, and outlives that.
export PATH=/bin:/sbin:/usr/bin:/usr/sbin DOCKER_HOST=unix:///run/skep.sock
manager() { docker -H unix:///run/manager.sock "$@"; }
# await PATTERN COMMAND...: repeats the command until it prints the pattern.
await() {
	pattern=$1
	shift
	for _ in $(busybox seq 30); do
		said=$("$@" 2>&1)
		case $said in *$pattern*) return ;; esac
		busybox sleep 4
	done
	echo "BOOTTEST no \"$pattern\" from $*: $said"
	busybox poweroff -f
}
container() { docker inspect --format '{{.State.Pid}}' test; }
node() { systemctl show --property MainPID --value skep; }

/opt/ip link set lo up
systemctl start skep
await machine docker info
docker run -d --name test skep/hello
container=$(container) node=$(node)
systemctl stop skep
# From here on it has the package's unit.
busybox rm /etc/systemd/system/skep.service
systemctl daemon-reload
systemctl start skep
echo "BOOTTEST container $container is $(container) after a restart of $node as $(node)"

# The node has loaded the modules for this.
/opt/ip netns add manager
/opt/ip link add eth0 type veth peer name eth0 netns manager
/opt/ip address add 10.77.0.2/24 dev eth0
/opt/ip link set eth0 up
/opt/ip -n manager address add 10.77.0.1/24 dev eth0
/opt/ip -n manager link set eth0 up
/opt/ip -n manager link set lo up
busybox nsenter --net=/run/netns/manager skep boot --config /etc/manager.yaml &
await SWMTKN manager swarm join-token -q worker
docker swarm join --token "$said" 10.77.0.1
manager service create -d --name db --mount src=rows,dst=/rows skep/hello
await 1/1 manager service ls
manager node update --availability active manager

systemctl --no-block --no-wall reboot
await inactive systemctl is-active skep
await 'machine Down' manager node ls --format '{{.Hostname}} {{.Status}}'
await 'waiting for node machine, which has volume rows: it is in maintenance' manager status

systemctl cancel
systemctl start skep
await Running manager service ps --filter desired-state=running db
await 'machine Ready Active' manager node ls --format '{{.Hostname}} {{.Status}} {{.Availability}}'
echo "BOOTTEST the tasks of db were on:" $(manager service ps --format '{{.Node}}' db)
busybox poweroff -f

#!/bin/busybox sh
# shellcheck shell=dash
# Restarts the node's service while a container runs.
export PATH=/bin:/sbin:/usr/bin:/usr/sbin DOCKER_HOST=unix:///run/skep.sock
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

busybox ip link set lo up
systemctl start skep
await machine docker info
docker run -d --name test skep/hello
container=$(container) node=$(node)
systemctl restart skep
await machine docker info
echo "BOOTTEST container $container is $(container) after a restart of $node as $(node)"
busybox poweroff -f

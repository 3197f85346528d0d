#!/usr/bin/env bash
# Prints what the engine at DOCKER_HOST does with the cases of the tables, as lines "CASE: KIND TEXT".
set -euo pipefail
export DOCKER_API_VERSION=1.41 # the newest that Debian's dockerd has
box=localhost:1/box            # dockerd asks the registry before each task, and this one refuses at once

cases() { grep -v '^#\|^$' "$1"; }
say() { sed "s/^/$name: $1 /"; }
# fields prints a line for each value of a JSON text. Empty ones count as missing.
fields() { jq -r 'paths(scalars) as $p | getpath($p) as $v | select($v != "" and $v != 0) | "\($p | map(if type == "number" then "[]" else . end) | join("."))=\($v)"'; }
api() { curl -s -w ' %{http_code}' --unix-socket "${DOCKER_HOST#unix://}" -X "$1" -H 'Content-Type: application/json' ${3:+-d "$3"} "http://engine/v1.41$2" | tr -d '\n'; echo; }
events() { docker events --since "$since" --until "$(date +%s.%N)" --format '{{.Type}}/{{.Action}}' "$@" | paste -sd ' ' | late_die; }
# late_die puts events in the order of today's Docker, which reports an end after it has cleaned up.
late_die() { if [ -d "$NODE/docker" ]; then sed -E 's,(container/die)(( network/disconnect| volume/unmount)+),\2 \1,; s,  , ,'; else cat; fi; }
await() { for _ in $(seq 600); do eval "$1" >/dev/null 2>&1 && return; sleep 0.1; done; echo "not in time: $1" >&2; return 1; }

docker load -qi "$NODE/busybox.tar" >/dev/null
docker tag busybox $box
mkdir "$NODE/share" && echo text >"$NODE/share/file"
{
	docker network create own
	docker network create -d overlay wide
	docker secret create word "$NODE/share/file"
	docker secret create key "$NODE/share/file"
	docker config create page "$NODE/share/file"
	docker config create script "$NODE/share/file"
	docker run -d --name other --hostname neighbour --add-host db:10.9.9.9 --ipc shareable -v held:/held $box sleep 10000
} >/dev/null

while read -r name options <&3; do
	since=$(date +%s.%N)
	eval "docker create --name case $options $box sh -c \"\$(<inside.sh)\"" >/dev/null
	(docker start -a case 2>&1 </dev/null || echo "exit $?") | tr -d '\r' | say inside
	docker inspect case | jq '.[0]' | fields | say inspect
	docker diff case | say diff
	docker rm -v case >/dev/null
	events | say events
done 3< <(cases containers.txt)

while read -r name options <&3; do
	eval "docker service create -qd --no-resolve-image --name s --restart-condition none $options $box sh -c \"\$(<inside.sh)\"" >/dev/null
	await "docker service ps s | grep 'Complete\|Failed\|Rejected'"
	task=$(docker ps -aqf label=com.docker.swarm.service.name=s)
	docker logs "$task" 2>&1 | say inside
	docker inspect "$task" | jq '.[0] | {Config, HostConfig, Mounts}' | fields | say inspect
	docker service inspect s | jq '.[0].Spec' | fields | say service
	docker service rm s >/dev/null
	await "! docker inspect $task"
done 3< <(cases services.txt)

while read -r name command <&3; do
	since=$(date +%s.%N)
	(set +e; eval "$command" 2>&1 </dev/null; echo "exit $?") | say client
done 3< <(cases clients.txt)

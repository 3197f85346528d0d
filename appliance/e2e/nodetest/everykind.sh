#!/bin/sh
# everykind.sh make|list COMMAND...: makes an object of every kind on a manager, or prints
# all that must outlive a stop. COMMAND is the command line with its options. The tests of
# real nodes, of the packages and of the OS image compare the list after each way of stopping.
set -e
what=$1
shift
case $what in
make)
	rows=$(mktemp)
	trap 'rm "$rows"' EXIT
	echo rows >"$rows"
	"$@" network create --subnet 172.29.7.0/24 --label kind=bridge kind-bridge
	"$@" network create --internal kind-unused
	"$@" network create -d overlay --attachable kind-overlay
	"$@" volume create --label kind=volume kind-volume
	"$@" volume create -o type=tmpfs -o device=tmpfs kind-options
	"$@" secret create kind-secret "$rows"
	"$@" config create kind-config "$rows"
	"$@" node update --label-add kind=node "$("$@" info --format '{{.Swarm.NodeID}}')"
	"$@" run -d --name kind-running --restart always --network kind-bridge --ip 172.29.7.9 -p 8091:80 -v kind-volume:/named -v /anonymous skep/hello
	"$@" create --name kind-created --network kind-overlay skep/hello
	for path in /named/rows /anonymous/rows /rows; do "$@" cp -q "$rows" "kind-running:$path"; done
	"$@" tag skep/hello kind/image:1
	"$@" service create -d --name kind-service --network kind-overlay --secret kind-secret --config kind-config -p 8090:80 --mount source=kind-task,target=/d skep/hello
	"$@" service create -d --name kind-idle --replicas 0 --label com.docker.stack.namespace=kind skep/hello
	;;
list)
	[ "$("$@" service ls --filter name=kind-service --format '{{.Replicas}}')" = 1/1 ]
	[ -n "$("$@" ps -q --filter name=kind-service)" ]
	[ "$("$@" inspect --format '{{.State.Status}}' kind-running)" = running ]
	"$@" info --format '{{.Swarm.NodeID}} {{.Swarm.Cluster.ID}} {{json .Swarm.Cluster.TLSInfo}}'
	"$@" swarm join-token -q worker
	"$@" node inspect --format '{{.ID}} {{json .Spec}}' self
	"$@" network inspect --format '{{.Id}} {{.Name}} {{.Internal}} {{json .IPAM.Config}} {{json .Labels}}' bridge ingress kind-bridge kind-unused kind-overlay
	"$@" volume inspect kind-volume kind-options kind-task
	"$@" secret inspect kind-secret
	"$@" config inspect kind-config
	"$@" service inspect --format '{{.ID}} {{json .Spec}} {{json .Endpoint}}' kind-service kind-idle
	"$@" stack ls
	"$@" image inspect --format '{{.Id}}' kind/image:1
	"$@" inspect --format '{{.Id}} {{json .Config}} {{json .HostConfig}} {{json .Mounts}}' kind-running kind-created
	"$@" inspect --format '{{range .NetworkSettings.Networks}}{{.NetworkID}} {{.IPAddress}}{{end}}' kind-running
	for path in /named/rows /anonymous/rows /rows; do "$@" cp "kind-running:$path" - | tar -xO | grep rows; done
	;;
esac

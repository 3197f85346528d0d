# shellcheck shell=bash
# Each function list_NAME prints what a sample's file NAME.txt has, from the running node. The files were written by the
# release itself, so the format of a listing must not change. TestReleasedSamples sources this file in the directory of
# the unpacked sample, and sets SKEP and DOCKER_HOST.

skep() { "$SKEP" "$@"; }
get() { curl -qsSf --noproxy '*' -m 30 --unix-socket "${DOCKER_HOST#unix://}" "http://skep/skep/$1"; }

# each KIND FORMAT: inspects all objects of a kind.
each() { skep "$1" ls -q | xargs "$SKEP" "$1" inspect --format "$2" | sort; }

# of_stacks RESOURCE STACK...
of_stacks() {
	local stack
	for stack in "${@:2}"; do get "stacks/$stack/$1"; done
}

# Each new task of the service nameless gets another anonymous volume.
without_anonymous() { grep -vE '^[0-9a-f]{64} '; }

# These services have a route and name no failure action. The release showed its default for them, which was to pause.
with_rollback() {
	sed -E '/^\w+ \{"Name":"(wiki_web|blog_door|blog_web|shop_till|forum_web)"/s/("UpdateConfig":\{[^}]*"FailureAction":)"pause"/\1"rollback"/'
}

# compare NAME: prints the differences between NAME.txt and the node. It leaves out the last section of THIRD.txt: the
# revisions of a node file belong to its path, and the test's node has its file elsewhere.
compare() { "list_$1" | diff <(sed '/^# node files$/,$d' "$1.txt" | if [ "$1" = HELD ]; then with_rollback; else cat; fi) -; }

list_HELD() {
	local name labels
	echo "# nodes"
	skep node ls --format '{{.ID}} {{.Hostname}} {{.ManagerStatus}}'
	skep node inspect n1 --format '{{json .Spec}}'
	echo "# secret"
	each secret '{{.ID}} {{json .Spec}}'
	echo "# config"
	each config '{{.ID}} {{json .Spec}}'
	echo "# networks"
	each network '{{.Name}} {{.Driver}} {{.Scope}} {{json .IPAM.Config}} {{json .Labels}}'
	echo "# volumes"
	skep volume ls --format '{{.Name}} {{.Labels}}' | while read -r name labels; do
		echo "$name $(tr , '\n' <<<"$labels" | sort | paste -sd,)"
	done | without_anonymous
	echo "# services"
	each service '{{.ID}} {{json .Spec}}'
	echo "# images"
	skep images --all --no-trunc --format '{{.Repository}}:{{.Tag}} {{.ID}}' | sort
	echo "# join tokens"
	skep swarm join-token -q worker
	skep swarm join-token -q manager
}

list_MORE() {
	echo "# swarm"
	skep info --format '{{.Swarm.Cluster.ID}} {{json .Swarm.Cluster.Spec}} {{json .Swarm.Cluster.TLSInfo}}'
	echo "# options of volumes"
	each volume '{{.Name}} {{json .Options}}' | without_anonymous
	echo "# options of networks"
	each network '{{.Name}} {{.Internal}} {{.Attachable}} {{.EnableIPv6}} {{.ConfigOnly}} {{json .Options}}' | grep -v '^bridge '
	echo "# specs before"
	each service '{{.Spec.Name}} {{json .PreviousSpec}}'
	echo "# tasks of jobs"
	skep service ps --no-trunc --format '{{.ID}} {{.Name}} {{.DesiredState}}' job everywhere | sort
	echo "# containers"
	skep inspect always attached ended pooled --format \
		'{{.Name}} {{.Id}} {{.Image}} {{json .Config.Cmd}} {{json .Config.Labels}} {{json .HostConfig.RestartPolicy}} {{json .HostConfig.PortBindings}} {{.HostConfig.Memory}}'
}

# THIRD to SIXTH have what came with the format levels 3 to 6.
list_THIRD() {
	echo "# proxy"
	get http | jq -c '{Enabled, Settings}, (.Routes[] | {Service, Name, Hosts, Port, TLS, Auth}), (.Certificates[] | {Host, Source, State})'
	skep http ca
	echo "# addresses"
	get addresses | jq -c '.[] | {Address, Constraints}'
	echo "# notifiers"
	get notifiers | jq -c '.[] | {Name, Format, Server}'
	echo "# volumes"
	get volumes | jq -c '.[] | {Name, Home, State: (.State | split(",")[0]), Users}'
	echo "# targets"
	get backups | jq -c '.[] | {Target, Schedule, Keep, Off}'
	echo "# stack"
	get stacks/shop/file | jq -c '{By, Deployed, Since}'
	echo "# revoked"
	get revocations | jq -c .
}

list_FOURTH() {
	echo "# routes"
	get http | jq -c '(.Routes[] | select(.ForwardAuth) | {Service, Hosts, ForwardAuth}),
		(.Certificates[] | select(.Source == "auto") | {Host, Issuer, NotAfter})'
	echo "# heartbeats"
	get notifiers | jq -c '.[] | select(.Interval) | {Name, Interval}'
	echo "# epochs"
	get volumes | jq -c '.[] | {ID, Name, Epoch}'
	echo "# data"
	skep volume ls --all --format json | jq -c 'select(.Kind == "home" or .Kind == "set aside") | {Volume, Kind, Local, Whole, Size, Files}'
	echo "# proved"
	skep volume backups --wide shop_pg | awk '/ proved / {print $1}'
	echo "# users"
	skep credentials ls | awk 'NR > 1 {print $1, $2, $3, $4}'
	echo "# lineages"
	(cd ../data/volumes && grep -oE '"Lineage":"[0-9a-f]+' shop_pg/volume.json notes/volume.json notes.diverged-1/volume.json)
	echo "# stacks"
	of_stacks file blog form | jq -c '{By, Deployed, Variables}'
}

list_FIFTH() {
	echo "# releases"
	get stacks/wiki/releases | jq -c '{Previous, Since},
		(.Releases[] | {Number, By, Created, Origin, Outcome, Services: [.Services[] | {Name, Action, Image}]})'
	get stacks/wiki/file | jq -c '{Variables}'
	echo "# accepted"
	get problems/accepted | jq -c '.[] | {ID, Kind, Node, By, At}'
	echo "# maintenance"
	get http | jq -c '.Routes[] | select(.Maintenance) | {Service, Hosts}'
	echo "# failover"
	skep volume inspect --format '{{json .Options}}' ledger
}

list_SIXTH() {
	echo "# decisions"
	of_stacks decisions shelf desk attic | jq -cS '{ReadAs, DependsOn, Updates: (.Updates // {} | map_values({StartFirst, RollBack}))},
		(.Mounts[] | {Service, Target, Source, As, Data, Nodes, Asked, Empty, Ignored, Waits})'
	echo "# releases"
	of_stacks releases shelf desk | jq -c '.Releases[] | {Number, By, Created, Outcome, Commit, Recorded, Withheld}'
}

# SEVENTH has what came with 1.2.0, which added no format level.
list_SEVENTH() {
	local stacks=(bank depot forum mill)
	echo "# decisions"
	of_stacks decisions "${stacks[@]}" | jq -cS '{ReadAs, Updates: (.Updates // {} | map_values({StartFirst, RollBack}))},
		(.Mounts[]? | {Service, Target, Source, As, Data, Nodes, Waits})'
	echo "# releases"
	of_stacks releases "${stacks[@]}" | jq -c '.Releases[] | {Number, By, Created, Outcome, Commit, Withheld}'
	echo "# supplied variables"
	of_stacks file "${stacks[@]}" | jq -cS '{Variables, Supplied}'
	echo "# acknowledged"
	get problems/accepted | jq -c '.[] | {ID, Kind, By, At, Until}'
	echo "# machine key"
	skep node inspect n1 --format '{{index .Description.Engine.Labels "skep.machine-key"}}'
	echo "# contexts"
	jq -cS '{Name, Host: .Endpoints.docker.Host, Swarm: (.Metadata.SkepSwarm | {ID, Host, Pinned, Machines})}' client/contexts/meta/*/meta.json
	echo "# backups made together"
	{
		get volumes/bank_data/backups
		get volumes/bank_wal/backups
	} | jq -c '.[]' | grep -Ff together-snapshots | jq -c '{ID, Taken, Files, Size}'
	echo "# drivers"
	skep volume inspect --format '{{.Name}} {{.Driver}}' bank_data bank_wal depot_goods eager forum_dir.app mill_dir.work solo
	echo "# mounts, ports and orders"
	skep service inspect --format '{{json .}}' bank_db depot_app eager nameless solo | jq -cS '{Name: .Spec.Name,
		Mounts: [.Spec.TaskTemplate.ContainerSpec.Mounts[] | {Type, Source, Target}], Ports: [.Endpoint.Ports[]?.PublishedPort],
		Order: .Spec.UpdateConfig.Order}'
}

list_HISTORY() {
	local since until
	read -r since until <history-period
	echo "# usage"
	get "history/usage?since=$since&until=$until&step=15m" | jq -cS '.Series[] | select(.Kind == "node" or (.Name | test("^(bank|forum)_"))) |
		{Kind, Name, Metrics: (.Metrics | {cpu, memory, requests, p95} | map_values(values | .Values))}' | sort
	echo "# timeline"
	get "history/timeline?since=$since&until=$until" | jq -c '.Events[] | select(.Kind != "job" and .Kind != "problem" and .Kind != "resolved") |
		{Time, Kind, Failed, Node, Stack, Services, Container, Volume} | map_values(values)' | sort
}

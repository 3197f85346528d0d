package main

const (
	smallPlan  = "Plan/nodes=1000/services=10/tasks=10000"
	middlePlan = "Plan/nodes=10000/services=50/tasks=100000"
	largePlan  = "Plan/nodes=10000/services=500/tasks=1000000"

	smallSwarm  = "Growth/nodes=1000/tasks=10000"
	middleSwarm = "Growth/nodes=10000/tasks=100000"
	largeSwarm  = "Growth/nodes=10000/tasks=1000000"
)

// sections returns the tables of the page. What a swarm of three to fifty machines feels comes first.
func sections() []section {
	return []section{
		{"Containers and services", ofContainers()},
		{"Setup", ofSetup()},
		{"Deploys", ofDeploys()},
		{"Failures and updates", ofFailures()},
		{"Networks", ofNetworks()},
		{"The HTTP proxy", ofProxy()},
		{"Volumes on real nodes", append(ofVolumes(), ofVolumeCosts()...)},
		{"A large database with a standby copy", ofDatabase()},
		{"Copies of volumes", ofCopies()},
		{"One node", ofNodes()},
		{"The usage history", ofHistory()},
		{"Backups", ofBackups()},
		{"Three managers", ofManagers()},
		{"Large swarms", ofLargeSwarms()},
	}
}

func ofContainers() []metric {
	return []metric{
		{
			name: "container start", method: "create to first output, without API and bridge", why: whyStart,
			value: "Start skep-p50-ms", unit: "ms", peer: "`runc run`", peerValue: "Start runc-p50-ms", ratio: atMost(1),
		},
		{
			name: "container start", method: "the same; runc has dockerd's seccomp profile, for all architectures",
			value: "Start skep-p50-ms", unit: "ms", peer: "`runc run`", peerValue: "Start runc-docker-profile-p50-ms",
		},
		{
			name: "container start", method: "the same by the API, on the default bridge", why: whyContainer,
			value: "Engine/skep start-s", unit: "ms", scale: 1e-3, peer: "dockerd", peerValue: "Engine/dockerd start-s",
		},
		{
			name: "its limit, `runc run` alone", method: "as in the first row: without API, layers and network",
			value: "Start runc-p50-ms", unit: "ms", peer: "dockerd", peerValue: "Engine/dockerd start-ms",
		},
		{
			name: "one task", method: "create a service, until the API shows it running",
			value: "Engine/skep tasks=1-s", unit: "ms", scale: 1e-3, peer: "dockerd", peerValue: "Engine/dockerd tasks=1-s", figure: atMost(100), ratio: atMost(0.33),
		},
		{
			name: "10 tasks", method: "the same",
			value: "Engine/skep tasks=10-s", unit: "ms", scale: 1e-3, peer: "dockerd", peerValue: "Engine/dockerd tasks=10-s", ratio: atMost(0.33),
		},
		{
			name: "50 tasks", method: "the same",
			value: "Engine/skep tasks=50-s", unit: "ms", scale: 1e-3, peer: "dockerd", peerValue: "Engine/dockerd tasks=50-s", ratio: atMost(0.33),
		},
		{
			name: "100 tasks", method: "the same", why: whyTasks,
			value: "Engine/skep tasks=100-s", unit: "ms", scale: 1e-3, peer: "dockerd", peerValue: "Engine/dockerd tasks=100-s", figure: atMost(5000), ratio: atMost(0.15),
		},
		{name: "load of the machine", method: "while those start", value: "Engine/skep %busy", unit: "%"},
		{
			name: "of this, the node's process", method: "processor time for API, Raft, scheduler, agent, registry requests and networks",
			value: "Engine/skep node-cpu-s", unit: "s", peer: "the machine's", peerValue: "Engine/skep machine-cpu-s",
		},
		{
			name: "scale", method: "from 1 to 10 tasks",
			value: "Engine/skep scale-s", unit: "ms", scale: 1e-3, peer: "dockerd", peerValue: "Engine/dockerd scale-s", ratio: atMost(0.33),
		},
		{
			name: "list", method: "services, tasks and 183 containers",
			value: "Engine/skep list-s", unit: "ms", scale: 1e-3, peer: "dockerd", peerValue: "Engine/dockerd list-s",
		},
		{
			name: "`docker system df`", method: "with 500 images",
			value: "Images/skep df-s", unit: "ms", scale: 1e-3, peer: "dockerd", peerValue: "Images/dockerd df-s", ratio: atMost(1),
		},
		{
			name: "`docker rmi`", method: "of those 500, in one command",
			value: "Images/skep rmi-s", unit: "s", peer: "dockerd", peerValue: "Images/dockerd rmi-s", ratio: atMost(1), why: whyRemoval,
		},
		{
			name: "a large layer", method: "buildx copies 200 MB of programs, after one small file has changed",
			value: "Images/skep layer-s", unit: "s", peer: "dockerd", peerValue: "Images/dockerd layer-s", ratio: atMost(1), why: whyLayer,
		},
		{
			name: "pull", method: "the sources of Go's tools, from a registry on the machine", why: whyPull,
			value: "Engine/skep pull-s", unit: "ms", scale: 1e-3, peer: "dockerd", peerValue: "Engine/dockerd pull-s", ratio: atMost(0.33),
		},
		{
			name: "`docker run --rm` on a user-defined network", method: "a program that ends at once",
			value: "RunOnOwnBridge ms-own", unit: "ms", peer: "the default bridge", peerValue: "RunOnOwnBridge ms-bridge", ratio: atMost(1.2),
		},
		{
			name: "rebuild by buildx", method: "one of 10,000 files has changed, which one `COPY` takes; median of seven",
			value: "Rebuild s-skep", unit: "s", peer: "dockerd 26.1", peerValue: "Rebuild s-dockerd", ratio: atMost(0.5), why: whyRebuild,
		},
		{name: "build step", method: "ten `RUN touch`, without the cache", value: "Build/run s/step", unit: "s", figure: atMost(0.2)},
		{name: "memory of a shim", method: "proportional set size, among 250", value: "FullNode shim-KiB", unit: "KiB", figure: atMost(200)},
		{
			name: "init functions of the runtime program", method: "twice for each container; a shim runs none",
			value: "Startup runtime-ms", unit: "ms",
		},
	}
}

func ofFailures() []metric {
	return []metric{
		{name: "worker lost", method: "power cut until its task runs elsewhere", value: "WorkerLost ns/op", unit: "s", scale: 1e9, figure: atMost(8)},
		{
			name: "leader lost, median", method: "power cut to the next write, ten times",
			value: "LeaderLost s-lost-to-write", unit: "s", figure: atMost(1),
		},
		{name: "leader lost, longest", method: "the same", value: "LeaderLost s-lost-to-write-max", unit: "s", figure: atMost(2)},
		{
			name: "floating address, holder lost", method: "power cut until a published port answers there again, longest of three",
			value: "AddressLost/follower s-lost-to-answer-max", unit: "s", figure: atMost(5),
		},
		{name: "floating address, holder was the leader", method: "the same", value: "AddressLost/leader s-lost-to-answer-max", unit: "s", figure: atMost(5)},
		{
			name: "false elections", method: "a minute of writes beside 20 busy containers",
			value: "BusyManagers elections", unit: "elections", figure: atMost(0),
		},
		{
			name: "update, drain and scale-down", method: "three nodes, 16 clients of the routing mesh",
			value: "ChangesUnderLoad failed", unit: "failed requests", figure: atMost(0),
		},
	}
}

func ofNodes() []metric {
	return []metric{
		{
			name: "memory of an idle node", method: "proportional set size, after a pull", why: whyMemory,
			value: "FullNode idle-MiB", unit: "MiB", figure: atMost(40),
		},
		{name: "of this, without the binary's pages", method: "anonymous memory", value: "FullNode anonymous-MiB", unit: "MiB"},
		{name: "node start", method: "process start to ready, with state", value: "Boot ns/op", unit: "s", scale: 1e9, figure: atMost(1)},
		{
			name: "restart with 250 containers", method: "processor time until 3 s after it is ready",
			value: "FullNode restart-s", unit: "s", figure: atMost(1),
		},
		{
			name: "`skep version`", method: "the whole process, with a node", why: whyVersion,
			value: "Version ns/op", unit: "ms", scale: 1e6, figure: atMost(30),
		},
		{name: "`skep node-file apply`", method: "the whole process; a change that needs no restart", value: "NodeFile apply-s", unit: "s", figure: atMost(1)},
		{name: "init functions of the binary", method: "`GODEBUG=inittrace=1`", value: "Startup binary-ms", unit: "ms"},
		{name: "of this, JSON Schema", method: "a library of docker/cli's Compose loader", value: "Startup jsonschema-ms", unit: "ms"},
		{name: "OS image, download", method: "`.img.zst`, with firmware", value: "Image MB", unit: "MB", figure: atMost(96)},
		{
			name: "OS image, first start", method: "kernel to API; QEMU without KVM, one processor", why: whyImage,
			value: "Image api-s", unit: "s",
		},
		{name: "of this, Debian's kernel and its drivers", method: "until PID 1 has the disk, without the start of the binary", value: "Image disk-s", unit: "s"},
		{
			name: "of this, Skep", method: "the rest", why: whyOwnStart,
			value: "Image own-s", unit: "s", peer: "the kernel's part", peerValue: "Image disk-s", ratio: atMost(0.5),
		},
		{name: "update of a machine with 384 MB", method: "UEFI, until its service answers again", value: "Image update-s", unit: "s"},
		{name: "metrics", method: "one scrape of a leader with 200 containers", value: "Metrics ns/op", unit: "ms", scale: 1e6, figure: atMost(20), why: whyScrape},
		{
			name: "dashboard, first view", method: "Chromium; 100 simulated nodes, 2,000 tasks",
			value: "FirstPicture ms/picture", unit: "ms", figure: atMost(1000),
		},
		{
			name: "dashboard, transfer", method: "the same, over TLS, without a cache",
			value: "FirstPicture KB/picture", unit: "KB", figure: atMost(300),
		},
		{
			name: "dashboard, manager's load", method: "the same, ten changes a second",
			value: "Watching %core", unit: "% of a core", figure: atMost(5),
		},
		{
			name: "dashboard, charts of 14 days", method: "Chromium, without a cache; one node has recorded 100 services",
			value: "Chart/series=100 ms/chart", unit: "ms", peer: "its overview", peerValue: "Chart/series=100 ms/overview", ratio: atMost(2),
		},
		{
			name: "dashboard, charts of 14 days", method: "the same with 1,000 services",
			value: "Chart/series=1000 ms/chart", unit: "ms", peer: "its overview", peerValue: "Chart/series=1000 ms/overview", ratio: atMost(2),
		},
	}
}

func ofManagers() []metric {
	return []metric{
		{name: "fdatasync", method: "one page after another; a commit takes two on each manager", value: "Propose/disk syncs/s", unit: "/s"},
		{
			name: "replica, one writer", method: "three members in one process, TCP, sealed logs", why: whyReplica,
			value: "Propose/members=3/writers=1 commits/s", unit: "/s", peer: "bare hashicorp/raft", peerValue: "Propose/bare/members=3/writers=1 commits/s", ratio: atLeast(0.9),
		},
		{
			name: "replica, 256 writers", method: "the same", why: whyReplica,
			value: "Propose/members=3/writers=256 commits/s", unit: "/s", peer: "bare hashicorp/raft", peerValue: "Propose/bare/members=3/writers=256 commits/s", ratio: atLeast(0.9),
		},
		{
			name: "API writes, one client", method: "configs, on the leader", why: whyAPI,
			value: "Commits/leader/clients=1 commits/s", unit: "/s", peer: "the replica", peerValue: "Propose/members=3/writers=1 commits/s",
		},
		{
			name: "API writes, 32 clients", method: "the same", why: whyAPI,
			value: "Commits/leader/clients=32 commits/s", unit: "/s", peer: "the replica", peerValue: "Propose/members=3/writers=32 commits/s",
		},
		{
			name: "API writes, 64 clients", method: "the same", why: whyAPI,
			value: "Commits/leader/clients=64 commits/s", unit: "/s", peer: "bare hashicorp/raft", peerValue: "Propose/bare/members=3/writers=64 commits/s", ratio: atLeast(0.7),
		},
		{name: "load of the machine", method: "with those 64 clients", value: "Commits/leader/clients=64 %busy", unit: "%"},
		{
			name: "API read of an empty list", method: "HTTP, and the confirmation of the leadership",
			value: "Commits/leader/read ns/op", unit: "ms", scale: 1e6, peer: "a write", peerValue: "Commits/leader/clients=1 ns/op",
		},
		{
			name: "the same through a follower", method: "one more request to the leader; a write needs two, and the commit notice",
			value: "Commits/follower/read ns/op", unit: "ms", scale: 1e6, peer: "the leader", peerValue: "Commits/leader/read ns/op",
		},
		{
			name: "API writes through a follower, one client", method: "configs", why: whyFollower,
			value: "Commits/follower/clients=1 commits/s", unit: "/s", peer: "the leader", peerValue: "Commits/leader/clients=1 commits/s",
		},
		{
			name: "API writes through a follower, 32 clients", method: "the same", why: whyFollower,
			value: "Commits/follower/clients=32 commits/s", unit: "/s", peer: "the leader", peerValue: "Commits/leader/clients=32 commits/s",
		},
		{
			name: "bare API, one client", method: "Go's HTTP server before the replica: a read and a commit, all in one process",
			value: "Served/leader/clients=1 commits/s", unit: "/s", peer: "the replica", peerValue: "Propose/members=3/writers=1 commits/s",
		},
		{
			name: "bare API, 32 clients", method: "the same",
			value: "Served/leader/clients=32 commits/s", unit: "/s", peer: "the replica", peerValue: "Propose/members=3/writers=32 commits/s",
		},
		{
			name: "bare API, through a follower, one client", method: "the same",
			value: "Served/follower/clients=1 commits/s", unit: "/s", peer: "its leader", peerValue: "Served/leader/clients=1 commits/s",
		},
		{
			name: "bare API, through a follower, 32 clients", method: "the same",
			value: "Served/follower/clients=32 commits/s", unit: "/s", peer: "its leader", peerValue: "Served/leader/clients=32 commits/s",
		},
		{
			name: "idle leader", method: "processor time", why: whyIdle,
			value: "IdleManagers leader-ms/s", unit: "ms/s", peer: "a bare one", peerValue: "IdleBare leader-ms/s",
		},
		{
			name: "idle follower", method: "the same", why: whyIdle,
			value: "IdleManagers follower-ms/s", unit: "ms/s", peer: "a bare one", peerValue: "IdleBare follower-ms/s",
		},
		{name: "bare idle leader", method: "a process with only Raft and memberlist, the same timers, no encryption", value: "IdleBare leader-ms/s", unit: "ms/s"},
		{name: "bare idle follower", method: "the same", value: "IdleBare follower-ms/s", unit: "ms/s"},
	}
}

func ofLargeSwarms() []metric {
	return []metric{
		{
			name: "`status --if-lost`", method: "the forecasts for all of 50 nodes, with 1,000 tasks",
			value: "IfLost ns/op", unit: "ms", scale: 1e6, figure: atMost(1000),
		},
		{
			name: "scheduler, 1,000 nodes", method: "10,000 tasks with a constraint and a reservation",
			value: smallPlan + " decisions/s", unit: "/s", figure: atLeast(500_000),
		},
		{name: "scheduler, 10,000 nodes", method: "100,000 such tasks", value: middlePlan + " decisions/s", unit: "/s", figure: atLeast(500_000)},
		{
			name: "scheduler, 10,000 nodes", method: "1,000,000 such tasks, which are to be no slower each", why: whyScheduler,
			value: largePlan + " decisions/s", unit: "/s", figure: atLeast(400_000),
			peer: "the rate for 100,000", peerValue: middlePlan + " decisions/s", ratio: atLeast(1),
		},
		{
			name: "memory of a task", method: "heap of a store with 100,000 on 1,000 nodes", why: whyTask,
			value: "Snapshot/tasks=100000 B/task", unit: "bytes", peer: "a task outside of a store", peerValue: "BareTask B/task",
		},
		{name: "snapshot, save", method: "100,000 tasks, without the disk", why: whySnapshot, value: "Snapshot/tasks=100000 save-s", unit: "s", figure: atMost(0.15)},
		{name: "snapshot, restore", method: "the same", why: whySnapshot, value: "Snapshot/tasks=100000 restore-s", unit: "s", figure: atMost(0.5)},
		{name: "snapshot, save", method: "1,000,000 tasks", why: whySnapshot, value: "Snapshot/tasks=1000000 save-s", unit: "s", figure: atMost(2)},
		{name: "snapshot, restore", method: "the same", why: whySnapshot, value: "Snapshot/tasks=1000000 restore-s", unit: "s", figure: atMost(5)},
		{
			name: "memory for that restore", method: "all that it allocates, for each task",
			value: "Snapshot/tasks=1000000 allocated-B/task", unit: "bytes", peer: "the store", peerValue: "Snapshot/tasks=1000000 B/task", ratio: atMost(2),
		},
		{
			name: "assignments", method: "a task to each of 10,000 simulated agents, over TLS connections to three real managers, p99", why: whyAssign,
			value: middleSwarm + " each-p99-s", unit: "s", figure: atMost(1),
			peer: "the time for 1,000 agents", peerValue: smallSwarm + " each-p99-s", ratio: atMost(10),
		},
		{
			name: "of this, the dispatcher", method: "the same in memory, without connections, Raft or a disk",
			value: "Assign/agents=10000 p99-ms", unit: "s", scale: 1e3,
		},
		{
			name: "memory of a connected agent", method: "heap and stacks on the manager, for connection and session; 1,000 agents without tasks",
			value: "Idle bytes/agent", unit: "KiB", scale: 1024, peer: "the same in HTTP/2", peerValue: "IdleHTTP2 bytes/agent", figure: atMost(32),
		},
		{name: "certificates", method: "renewals one after another, without the disk", value: "Renew certs/s", unit: "/s", figure: atLeast(2000)},
		{
			name: "rotation of the root", method: "10,000 nodes in memory, asked without a pause",
			value: "Rotation rotation-s", unit: "s", figure: atMost(30),
		},
	}
}

func ofNetworks() []metric {
	return []metric{
		{
			name: "new endpoint", method: "from the creation of a task until the kernels of 50 real nodes have its forwarding entry, p99", why: whyEndpoint,
			value: "EndpointProgrammed p99-ms", unit: "ms", figure: atMost(250),
		},
		{
			name: "of this, delivery", method: "from the write to the store until 50 agents without a kernel have it, over TLS, p99",
			value: "NetworkPush/agents=50 told-p99-ms", unit: "ms",
		},
		{
			name: "stop of a task", method: "until 50 such agents have acknowledged it, p99",
			value: "NetworkPush/agents=50 stopped-p99-ms", unit: "ms",
		},
		{
			name: "overlay", method: "one TCP stream between containers of two nodes", why: whyOverlay,
			value: "Throughput Gb/s", unit: "Gb/s", peer: "veth", peerValue: "Throughput veth-Gb/s", ratio: atLeast(0.8),
		},
		{
			name: "bare VXLAN", method: "the same between the hosts, without bridges and containers",
			value: "Throughput vxlan-Gb/s", unit: "Gb/s", peer: "veth", peerValue: "Throughput veth-Gb/s",
		},
		{
			name: "overlay with WireGuard", method: "one TCP stream between containers of two real nodes; wireguard-go if the kernel has none", why: whyTunnel,
			value: "Tunnel Gb/s", unit: "Gb/s", peer: "the bare tunnel", peerValue: "Tunnel bare-Gb/s", ratio: atLeast(0.9),
		},
		{
			name: "routing mesh, local task, kept connections", method: "requests by wrk, 16 at once", why: whyMesh,
			value: "Mesh/kept local-req/s", unit: "/s", peer: "the task's own port", peerValue: "Mesh/kept direct-req/s", ratio: atLeast(0.9),
		},
		{
			name: "routing mesh, local task, new connections", method: "the same", why: whyMesh,
			value: "Mesh/new local-req/s", unit: "/s", peer: "the task's own port", peerValue: "Mesh/new direct-req/s", ratio: atLeast(0.9),
		},
		{
			name: "routing mesh, remote task, kept connections", method: "the same", why: whyMesh,
			value: "Mesh/kept remote-req/s", unit: "/s", peer: "the plain overlay", peerValue: "Mesh/kept across-req/s", ratio: atLeast(0.9),
		},
		{
			name: "routing mesh, remote task, new connections", method: "the same", why: whyMesh,
			value: "Mesh/new remote-req/s", unit: "/s", peer: "the task's own port", peerValue: "Mesh/new direct-req/s",
		},
		{
			name: "routing mesh, remote task, new connections", method: "the same", why: whyRemote,
			value: "Mesh/new remote-req/s", unit: "/s", peer: "one further hop", peerValue: "Mesh/new hop-req/s", ratio: atLeast(0.9),
		},
		{
			name: "plain overlay, new connections", method: "the same from a container on another node to the task's own address, without the mesh",
			value: "Mesh/new across-req/s", unit: "/s", peer: "a container on its node", peerValue: "Mesh/new beside-req/s",
		},
		{
			name: "one further hop, kept connections", method: "the same through a machine with only two NAT rules",
			value: "Mesh/kept hop-req/s", unit: "/s", peer: "the task's own port", peerValue: "Mesh/kept direct-req/s",
		},
		{
			name: "one further hop, new connections", method: "the same",
			value: "Mesh/new hop-req/s", unit: "/s", peer: "the task's own port", peerValue: "Mesh/new direct-req/s",
		},
	}
}

package main

import "slices"

// benchmark is one call of go test, and the rows that come of it.
type benchmark struct {
	pkg, pattern, time string
	metrics            []metric
}

func benchmarks() []benchmark {
	return slices.Concat(ofNodes(), ofManagers(), ofLargeSwarms(), ofNetworks())
}

func ofNodes() []benchmark {
	return []benchmark{
		{"exec/containers", "^BenchmarkStart$", "20x", []metric{
			{
				name: "container start", method: "create to first output",
				value: "Start skep-p50-ms", unit: "ms", peer: "`runc run`", peerValue: "Start runc-p50-ms", atMost: 1,
			},
		}},
		{"appliance", "^BenchmarkService$/^replicas=(1|100)$", "1x", []metric{
			{
				name: "one task", method: "`service create` until `service ls` shows it running",
				value: "Service/replicas=1 ns/op", unit: "s", scale: 1e9, atMost: 0.1,
			},
			{
				name: "100 tasks", method: "the same, on one node",
				value: "Service/replicas=100 ns/op", unit: "s", scale: 1e9, atMost: 5,
			},
			{
				name: "memory of an idle node", method: "proportional set size, after a pull",
				value: "Service/replicas=1 MiB-idle", unit: "MiB", atMost: 40,
			},
			{
				name: "memory of a shim", method: "proportional set size, among 100",
				value: "Service/replicas=100 KiB-shim/container", unit: "KiB", atMost: 200,
			},
		}},
		{"appliance", "^Benchmark(Boot|Version|RunOnOwnBridge|Metrics)$", "30x", []metric{
			{
				name: "node start", method: "process start to ready, with state",
				value: "Boot ns/op", unit: "s", scale: 1e9, atMost: 1,
			},
			{
				name: "`skep version`", method: "the whole process, with a node",
				value: "Version ns/op", unit: "ms", scale: 1e6, atMost: 30,
			},
			{
				name: "`docker run --rm` on a network of one's own", method: "a program that ends at once",
				value: "RunOnOwnBridge ms-own", unit: "ms", peer: "the default bridge", peerValue: "RunOnOwnBridge ms-bridge", atMost: 1.2,
			},
			{
				name: "metrics", method: "one scrape of a leader with 200 containers",
				value: "Metrics ns/op", unit: "ms", scale: 1e6, atMost: 20,
			},
		}},
		{"appliance", "^BenchmarkBuild$/^run$", "2x", []metric{
			{
				name: "build step", method: "ten `RUN touch`, without the cache",
				value: "Build/run s/step", unit: "s", atMost: 0.2,
			},
		}},
		{"admin/dashboard", "^Benchmark(FirstPicture|Watching)$", "5s", []metric{
			{
				name: "dashboard, first picture", method: "Chromium; 100 simulated nodes, 2,000 tasks",
				value: "FirstPicture ms/picture", unit: "ms", atMost: 1000,
			},
			{
				name: "dashboard, transfer", method: "the same, over TLS, without a cache",
				value: "FirstPicture KB/picture", unit: "KB", atMost: 300,
			},
			{
				name: "dashboard, manager's load", method: "the same, ten changes a second",
				value: "Watching %core", unit: "% of a core", atMost: 5,
			},
		}},
	}
}

func ofManagers() []benchmark {
	return []benchmark{
		{"store/replica", "^BenchmarkPropose$/^members=3$/^writers=(1|256)$|^BenchmarkPropose$/^bare$//^writers=(1|256)$", "1s", []metric{
			{
				name: "Raft, one writer", method: "three members over TCP, sealed logs",
				value: "Propose/members=3/writers=1 commits/s", unit: "/s", peer: "bare hashicorp/raft", peerValue: "Propose/bare/members=3/writers=1 commits/s", atLeast: 0.9,
			},
			{
				name: "Raft, 256 writers", method: "three members over TCP, sealed logs",
				value: "Propose/members=3/writers=256 commits/s", unit: "/s", peer: "bare hashicorp/raft", peerValue: "Propose/bare/members=3/writers=256 commits/s", atLeast: 0.9,
			},
		}},
		{"appliance", "^BenchmarkCommits$/^(leader|follower)$", "1s", []metric{
			{
				name: "API writes through a follower, one client", method: "configs; three managers",
				value: "Commits/follower/clients=1 commits/s", unit: "/s", peer: "the leader", peerValue: "Commits/leader/clients=1 commits/s", atLeast: 0.7,
			},
			{
				name: "API writes through a follower, 32 clients", method: "configs; three managers",
				value: "Commits/follower/clients=32 commits/s", unit: "/s", peer: "the leader", peerValue: "Commits/leader/clients=32 commits/s", atLeast: 0.7,
			},
		}},
		{"appliance", "^Benchmark(LeaderLost|WorkerLost|IdleManagers)$", "1x", []metric{
			{
				name: "leader lost, median", method: "power cut to the next write, ten times",
				value: "LeaderLost s-lost-to-write", unit: "s", atMost: 1,
			},
			{
				name: "leader lost, longest", method: "the same",
				value: "LeaderLost s-lost-to-write-max", unit: "s", atMost: 2,
			},
			{
				name: "worker lost", method: "power cut until its task runs elsewhere",
				value: "WorkerLost ns/op", unit: "s", scale: 1e9, atMost: 8,
			},
			{
				name: "idle leader", method: "processor time; three managers",
				value: "IdleManagers leader-ms/s", unit: "ms/s", atMost: 10,
			},
			{
				name: "idle follower", method: "the same",
				value: "IdleManagers follower-ms/s", unit: "ms/s", atMost: 5,
			},
		}},
	}
}

func ofLargeSwarms() []benchmark {
	return []benchmark{
		{"appliance/manager/scheduler", "^BenchmarkPlan$//^services=(10|50)$", "3x", []metric{
			{
				name: "scheduler, 1,000 nodes", method: "10,000 tasks with a constraint and a reservation",
				value: "Plan/nodes=1000/services=10/tasks=10000 decisions/s", unit: "/s", atLeast: 500_000,
			},
			{
				name: "scheduler, 10,000 nodes", method: "100,000 such tasks",
				value: "Plan/nodes=10000/services=50/tasks=100000 decisions/s", unit: "/s", atLeast: 500_000,
			},
		}},
		{"store", "^Benchmark(Memory|Snapshot)$", "2x", []metric{
			{
				name: "memory of a task", method: "heap of a store with 100,000",
				value: "Memory B/task", unit: "bytes", atMost: 400,
			},
			{
				name: "snapshot, save", method: "100,000 tasks, without the disk",
				value: "Snapshot/save/tasks=100000 ns/op", unit: "s", scale: 1e9, atMost: 0.15,
			},
			{
				name: "snapshot, restore", method: "the same",
				value: "Snapshot/restore/tasks=100000 ns/op", unit: "s", scale: 1e9, atMost: 0.3,
			},
		}},
		{"appliance/manager/dispatcher", "^BenchmarkAssign$/^agents=10000$", "2x", []metric{
			{
				name: "assignments", method: "a task to each of 10,000 agents in memory, p99",
				value: "Assign/agents=10000 p99-ms", unit: "ms", atMost: 1000,
			},
		}},
		{"appliance/wire/control", "^BenchmarkIdle$", "1x", []metric{
			{
				name: "memory of an agent's connection", method: "heap and stacks on the manager",
				value: "Idle bytes/agent", unit: "KiB", scale: 1024, atMost: 32,
			},
		}},
		{"appliance/manager/ca", "^BenchmarkRenew$", "1s", []metric{
			{
				name: "certificates", method: "renewals, without the disk",
				value: "Renew certs/s", unit: "/s", atLeast: 2000,
			},
		}},
	}
}

func ofNetworks() []benchmark {
	return []benchmark{
		{"appliance/manager", "^BenchmarkNetworkPush$/^agents=50$", "30x", []metric{
			{
				name: "new endpoint", method: "until each of 50 agents has it, over TLS, p99",
				value: "NetworkPush/agents=50 told-p99-ms", unit: "ms", atMost: 100,
			},
			{
				name: "stop of a task", method: "until 50 agents have acknowledged it, p99",
				value: "NetworkPush/agents=50 stopped-p99-ms", unit: "ms", atMost: 100,
			},
		}},
		{"net/overlay", "^BenchmarkThroughput$", "1x", []metric{
			{
				name: "overlay", method: "one TCP stream between two nodes",
				value: "Throughput Gb/s", unit: "Gb/s", peer: "veth", peerValue: "Throughput veth-Gb/s", atLeast: 0.8,
			},
		}},
		{"appliance", "^BenchmarkMesh$", "2x", []metric{
			{
				name: "routing mesh, local task, kept connections", method: "requests by wrk, 16 at once",
				value: "Mesh/kept local-req/s", unit: "/s", peer: "the task's own port", peerValue: "Mesh/kept direct-req/s", atLeast: 0.9,
			},
			{
				name: "routing mesh, local task, new connections", method: "requests by wrk, 16 at once",
				value: "Mesh/new local-req/s", unit: "/s", peer: "the task's own port", peerValue: "Mesh/new direct-req/s", atLeast: 0.9,
			},
			{
				name: "routing mesh, remote task, kept connections", method: "requests by wrk, 16 at once",
				value: "Mesh/kept remote-req/s", unit: "/s", peer: "the task's own port", peerValue: "Mesh/kept direct-req/s", atLeast: 0.9,
			},
			{
				name: "routing mesh, remote task, new connections", method: "requests by wrk, 16 at once",
				value: "Mesh/new remote-req/s", unit: "/s", peer: "the task's own port", peerValue: "Mesh/new direct-req/s", atLeast: 0.9,
			},
		}},
	}
}

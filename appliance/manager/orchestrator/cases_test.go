package orchestrator_test

import (
	"time"

	"github.com/moby/moby/api/types/swarm"
)

func once(s *swarm.ServiceSpec) {
	s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: "none"}
}

var (
	globalJob = with(replicas(0), func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}} })
	global    = with(replicas(0), func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}} })
)

// planCases are the cases of TestPlan. A case without want expects no writes.
var planCases = []struct {
	name  string
	spec  swarm.ServiceSpec
	tasks []task // the oldest first
	want  writes
}{
	{
		name: "new",
		spec: replicas(2),
		want: writes{create: []task{
			{slot: 1, desired: "running"},
			{slot: 2, desired: "running"},
		}},
	},
	{
		name:  "as it is",
		spec:  replicas(1),
		tasks: []task{{id: "a", slot: 1, node: activeNode, desired: "running", state: "running"}},
	},
	{
		name: "the lowest free slot",
		spec: replicas(3),
		tasks: []task{
			{id: "a", slot: 1, node: activeNode, desired: "running", state: "running"},
			{id: "c", slot: 3, node: activeNode, desired: "running", state: "running"},
		},
		want: writes{create: []task{{slot: 2, desired: "running"}}},
	},
	{
		name:  "a slot that is being left waits",
		spec:  replicas(1),
		tasks: []task{{id: "a", slot: 1, node: activeNode, desired: "remove", state: "running"}},
		want:  writes{create: []task{{slot: 1, desired: "ready"}}},
	},
	{
		name: "fewer: not running, then fullest node, then highest",
		spec: replicas(2),
		tasks: []task{
			{id: "a", slot: 1, node: activeNode, desired: "running", state: "running"},
			{id: "b", slot: 2, node: activeNode, desired: "running", state: "running"},
			{id: "c", slot: 3, node: pausedNode, desired: "running", state: "running"},
			{id: "d", slot: 4, node: activeNode, desired: "running", state: "preparing"},
		},
		want: writes{update: []task{
			{id: "b", desired: "remove", state: "running"},
			{id: "d", desired: "remove", state: "preparing"},
		}},
	},
	{
		name:  "fewer, never started",
		spec:  replicas(0),
		tasks: []task{{id: "a", slot: 1, desired: "running", state: "pending"}},
		want:  writes{update: []task{{id: "a", desired: "remove", state: "shutdown"}}},
	},
	{
		name: "history of a slot that goes",
		spec: replicas(0),
		tasks: []task{
			{id: "a", slot: 1, node: activeNode, desired: "shutdown", state: "failed"},
			{id: "b", slot: 1, node: activeNode, desired: "running", state: "running"},
		},
		want: writes{update: []task{
			{id: "a", desired: "remove", state: "failed"},
			{id: "b", desired: "remove", state: "running"},
		}},
	},
	{
		name:  "died",
		spec:  replicas(1),
		tasks: []task{{id: "a", slot: 1, node: activeNode, desired: "running", state: "failed"}},
		want: writes{
			update: []task{{id: "a", desired: "shutdown", state: "failed"}},
			create: []task{{slot: 1, desired: "ready", delay: 5 * time.Second}},
		},
	},
	{
		name: "died, delay over",
		spec: replicas(1),
		tasks: []task{
			{id: "a", slot: 1, node: activeNode, desired: "shutdown", state: "failed"},
			{id: "b", slot: 1, node: activeNode, desired: "ready", state: "ready"},
		},
		want: writes{update: []task{{id: "b", desired: "running", state: "ready"}}},
	},
	{
		name:  "died, and that is it",
		spec:  with(replicas(1), once),
		tasks: []task{{id: "a", slot: 1, node: activeNode, desired: "running", state: "failed"}},
		want:  writes{update: []task{{id: "a", desired: "shutdown", state: "failed"}}},
	},
	{
		name:  "spent",
		spec:  with(replicas(1), once),
		tasks: []task{{id: "a", slot: 1, node: activeNode, desired: "shutdown", state: "failed"}},
	},
	{
		name:  "drained",
		spec:  replicas(1),
		tasks: []task{{id: "a", slot: 1, node: drainedNode, desired: "running", state: "running"}},
		want: writes{
			update: []task{{id: "a", desired: "shutdown", state: "running"}},
			create: []task{{slot: 1, desired: "ready"}},
		},
	},
	{
		name:  "down",
		spec:  replicas(1),
		tasks: []task{{id: "a", slot: 1, node: downNode, desired: "running", state: "running"}},
		want: writes{
			update: []task{{id: "a", desired: "shutdown", state: "running"}},
			create: []task{{slot: 1, desired: "running"}},
		},
	},
	{
		name:  "deleted node",
		spec:  replicas(1),
		tasks: []task{{id: "a", slot: 1, node: deletedNode, desired: "running", state: "running"}},
		want: writes{
			update: []task{{id: "a", desired: "shutdown", state: "orphaned"}},
			create: []task{{slot: 1, desired: "running"}},
		},
	},
	{
		name:  "paused node",
		spec:  replicas(1),
		tasks: []task{{id: "a", slot: 1, node: pausedNode, desired: "running", state: "running"}},
	},
	{
		name: "the one before still runs",
		spec: replicas(1),
		tasks: []task{
			{id: "a", slot: 1, node: drainedNode, desired: "shutdown", state: "running"},
			{id: "b", slot: 1, node: activeNode, desired: "ready", state: "ready"},
		},
	},
	{
		name: "global",
		spec: global,
		want: writes{create: []task{{node: activeNode, desired: "running"}}},
	},
	{
		name: "global, nodes that do not suit",
		spec: global,
		tasks: []task{
			{id: "a", node: activeNode, desired: "running", state: "running"},
			{id: "b", node: drainedNode, desired: "running", state: "running"},
			{id: "c", node: downNode, desired: "running", state: "running"},
			{id: "d", node: pausedNode, desired: "running", state: "running"},
		},
		want: writes{update: []task{
			{id: "b", desired: "shutdown", state: "running"},
			{id: "c", desired: "shutdown", state: "running"},
		}},
	},
	{
		name:  "global, node is back",
		spec:  global,
		tasks: []task{{id: "a", node: activeNode, desired: "shutdown", state: "shutdown"}},
		want:  writes{create: []task{{node: activeNode, desired: "running"}}},
	},
	{
		name:  "global, died",
		spec:  global,
		tasks: []task{{id: "a", node: activeNode, desired: "running", state: "complete"}},
		want: writes{
			update: []task{{id: "a", desired: "shutdown", state: "complete"}},
			create: []task{{node: activeNode, desired: "ready", delay: 5 * time.Second}},
		},
	},
	{
		name: "global, deleted node",
		spec: global,
		tasks: []task{
			{id: "a", node: activeNode, desired: "running", state: "running"},
			{id: "b", node: deletedNode, desired: "running", state: "running"},
		},
		want: writes{update: []task{{id: "b", desired: "remove", state: "orphaned"}}},
	},
	{
		name: "job",
		spec: job{completions: 5, concurrent: 2}.spec(),
		want: writes{create: []task{
			{slot: 1, desired: "running"},
			{slot: 2, desired: "running"},
		}},
	},
	{
		name: "job, without a limit",
		spec: job{completions: 2, concurrent: 0}.spec(),
		want: writes{create: []task{
			{slot: 1, desired: "running"},
			{slot: 2, desired: "running"},
		}},
	},
	{
		name: "job, of nothing",
		spec: job{completions: 0, concurrent: 2}.spec(),
	},
	{
		name: "job, next slot",
		spec: job{completions: 5, concurrent: 2}.spec(),
		tasks: []task{
			{id: "a", slot: 1, node: activeNode, desired: "running", state: "complete"},
			{id: "b", slot: 2, node: activeNode, desired: "running", state: "running"},
		},
		want: writes{create: []task{{slot: 3, desired: "running"}}},
	},
	{
		name: "job, done on nodes that are gone",
		spec: job{completions: 2, concurrent: 2}.spec(),
		tasks: []task{
			{id: "a", slot: 1, node: deletedNode, desired: "running", state: "complete"},
			{id: "b", slot: 2, node: downNode, desired: "running", state: "complete"},
		},
	},
	{
		name:  "job, failed",
		spec:  job{completions: 2, concurrent: 1}.spec(),
		tasks: []task{{id: "a", slot: 1, node: activeNode, desired: "running", state: "failed"}},
		want: writes{
			update: []task{{id: "a", desired: "shutdown", state: "failed"}},
			create: []task{{slot: 1, desired: "ready", delay: 5 * time.Second}},
		},
	},
	{
		name:  "job, node down",
		spec:  job{completions: 2, concurrent: 1}.spec(),
		tasks: []task{{id: "a", slot: 1, node: downNode, desired: "running", state: "running"}},
		want: writes{
			update: []task{{id: "a", desired: "shutdown", state: "running"}},
			create: []task{{slot: 1, desired: "running"}},
		},
	},
	{
		name:  "job, drained",
		spec:  job{completions: 2, concurrent: 1}.spec(),
		tasks: []task{{id: "a", slot: 1, node: drainedNode, desired: "running", state: "running"}},
		want: writes{
			update: []task{{id: "a", desired: "shutdown", state: "running"}},
			create: []task{{slot: 1, desired: "ready"}},
		},
	},
	{
		name: "job, completed late",
		spec: job{completions: 2, concurrent: 1}.spec(),
		tasks: []task{
			{id: "a", slot: 1, node: activeNode, desired: "shutdown", state: "complete"},
			{id: "b", slot: 1, node: pausedNode, desired: "running", state: "running"},
		},
		want: writes{update: []task{{id: "b", desired: "shutdown", state: "running"}}},
	},
	{
		name:  "job, slot given up",
		spec:  with(job{completions: 2, concurrent: 1}.spec(), once),
		tasks: []task{{id: "a", slot: 1, node: activeNode, desired: "running", state: "failed"}},
		want: writes{
			update: []task{{id: "a", desired: "shutdown", state: "failed"}},
			create: []task{{slot: 2, desired: "running"}},
		},
	},
	{
		name: "global job",
		spec: globalJob,
		want: writes{create: []task{{node: activeNode, desired: "running"}}},
	},
	{
		name: "global job, done",
		spec: globalJob,
		tasks: []task{
			{id: "a", node: activeNode, desired: "running", state: "complete"},
			{id: "b", node: drainedNode, desired: "running", state: "complete"},
		},
	},
	{
		name:  "global job, node is back",
		spec:  globalJob,
		tasks: []task{{id: "a", node: activeNode, desired: "shutdown", state: "shutdown"}},
		want:  writes{create: []task{{node: activeNode, desired: "running"}}},
	},
	{
		name:  "global job, at most once",
		spec:  with(globalJob, once),
		tasks: []task{{id: "a", node: activeNode, desired: "shutdown", state: "shutdown"}},
	},
}

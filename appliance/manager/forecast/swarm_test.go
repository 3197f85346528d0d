package forecast

import (
	"fmt"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/allocator"
	"skep/appliance/manager/orchestrator"
	"skep/appliance/manager/scheduler"
	leader "skep/appliance/manager/volumes"
	"skep/store"
	"skep/store/cron"
	"skep/store/object"
	"skep/store/storetest"
)

// testSwarm is a swarm whose tasks were placed by the real plans. Nodes whose names begin with m are managers, and m1 leads.
type testSwarm struct {
	*fork
	tb    testing.TB
	facts Facts
}

func newSwarm(tb testing.TB, nodes ...string) *testSwarm {
	tb.Helper()
	s := &testSwarm{tb: tb, fork: &fork{Store: store.New(), now: time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)}}
	s.write(func(tx *store.Tx) {
		c := &object.Cluster{Format: 5}
		c.ID = "swarm"
		tx.Create(c)
		tx.Create(storetest.Ingress())
	})
	for _, name := range nodes {
		s.join(name)
	}
	return s
}

func (s *testSwarm) must(err error) {
	s.tb.Helper()
	if err != nil {
		s.tb.Fatal(err)
	}
}

// write makes a change, and lets the swarm come to rest.
func (s *testSwarm) write(change func(*store.Tx)) {
	s.tb.Helper()
	tx := store.Begin(s.Snapshot())
	change(tx)
	_, err := s.Propose(s.tb.Context(), tx)
	s.must(err)
	nothing := &loss{node: new(object.Node)}
	s.must(s.settle(s.tb.Context(), []*follower{
		{plan: orchestrator.New()}, {plan: allocator.New().Plan}, {plan: new(scheduler.Scheduler).Plan}, {plan: nothing.agents},
	}))
}

func (s *testSwarm) join(name string) {
	n := &object.Node{StateSince: s.now.UnixNano(), Node: swarm.Node{
		ID: name, Spec: swarm.NodeSpec{Role: swarm.NodeRoleWorker, Availability: swarm.NodeAvailabilityActive},
		Status: swarm.NodeStatus{State: swarm.NodeStateReady},
		Description: swarm.NodeDescription{
			Hostname: name, Resources: swarm.Resources{NanoCPUs: 4e9}, Engine: swarm.EngineDescription{Labels: object.WithFormat(nil)},
		},
	}}
	if name[0] == 'm' {
		n.Spec.Role = swarm.NodeRoleManager
		n.ManagerStatus = &swarm.ManagerStatus{Leader: name == "m1", Reachability: swarm.ReachabilityReachable}
	}
	s.create(n)
}

func (s *testSwarm) create(o object.Object) { s.write(func(tx *store.Tx) { tx.Create(o) }) }

func (s *testSwarm) node(name string) *object.Node {
	n, _ := s.Snapshot().Nodes.Get(name)
	return n
}

func (s *testSwarm) down(name string) {
	s.must(s.markDown(s.tb.Context(), []*object.Node{s.node(name)}, s.now))
}

type option func(*swarm.ServiceSpec)

func (s *testSwarm) service(name string, replicas uint64, options ...option) {
	spec := swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: name},
		Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &replicas}},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "127.0.0.1:1/app"}},
	}
	for _, o := range options {
		o(&spec)
	}
	s.write(func(tx *store.Tx) { cron.Created(store.CreateService(tx, spec, nil), s.now) })
}

func constraint(c string) option {
	return func(s *swarm.ServiceSpec) { s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{c}} }
}

func reserve(nanoCPUs int64) option {
	return func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: nanoCPUs}}
	}
}

func publish(port uint32, mode swarm.PortConfigPublishMode) option {
	return func(s *swarm.ServiceSpec) {
		s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{Protocol: "tcp", TargetPort: 80, PublishedPort: port, PublishMode: mode}}}
	}
}

// BenchmarkIfLost answers for each of 50 nodes with 1,000 tasks.
func BenchmarkIfLost(b *testing.B) {
	s := newSwarm(b, "m1", "m2", "m3")
	for i := range 47 {
		s.join(fmt.Sprint("w", i))
	}
	for i := range uint32(100) {
		options := []option{reserve(1e8), constraint("node.hostname!=none")}
		if i%5 == 0 {
			options = append(options, publish(8000+i, swarm.PortConfigPublishModeIngress))
		}
		s.service(fmt.Sprint("s", i), 10, options...)
	}
	f := Facts{State: s.Snapshot(), Now: s.now, Foresee: leader.Foresee}
	if running := f.State.CountStates()[swarm.TaskStateRunning]; running != 1000 {
		b.Fatalf("%d tasks run", running)
	}
	for b.Loop() {
		for n := range f.State.Nodes.All() {
			if l, err := IfLost(b.Context(), f, n); err != nil || len(l.Effects) < 20 || l.Effects[19].Degraded {
				b.Fatal(l, err)
			}
		}
	}
}

// Package growthtest measures three real managers with thousands of simulated workers.
package growthtest

import (
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/wire/control"
	"skep/appliance/wire/control/controltest"
	"skep/pki"
	"skep/store/object"
)

// BenchmarkGrowth measures one swarm of each size, once.
func BenchmarkGrowth(b *testing.B) {
	defer debug.SetGCPercent(debug.SetGCPercent(300)) // the agents take the managers' processors
	for _, size := range []struct{ nodes, tasks int }{{1000, 10_000}, {10_000, 100_000}, {10_000, 1_000_000}} {
		b.Run(fmt.Sprintf("nodes=%d/tasks=%d", size.nodes, size.tasks), func(b *testing.B) {
			s := newLargeSwarm(b, size.nodes, size.tasks)
			s.measureMemory()
			s.measureLists()
			s.measureSmallServices()
			s.measureUpdate()
			s.measureIdle()
			s.dropArrivals() // of further steps of the update
			s.measureLargeServices(size.tasks == 100_000)
			s.measureLeaderChange()
			if n := len(s.agents.assigned); n > 0 {
				b.Errorf("%d tasks were replaced", n)
			}
		})
	}
}

type largeSwarm struct {
	b        *testing.B
	machines *nodetest.Swarm
	leader   *nodetest.Node
	api      *client.Client // of the leader
	workers  []*object.Node
	ids      []*control.Identity
	agents   agents
	idle     float64 // the share of a core that the leader takes for heartbeats
}

func newLargeSwarm(b *testing.B, nodes, tasks int) *largeSwarm {
	b.Helper()
	s := &largeSwarm{b: b, machines: nodetest.NewSwarm(b, nodetest.Binary(b), nodetest.Binary(b))}
	s.machines.Form(b, "m1")
	s.use(s.machines.Node(b, "m1"))
	// So that no worker is down before its session has begun.
	s.leader.CLI(b, s.machines.Docker).Run("swarm", "update", "--dispatcher-heartbeat", "1m")
	s.agents = agents{sockets: sockets{machine: s.machines.Add(b, "agents", "")}, assigned: make(chan time.Time, 2*tasks)}
	b.Cleanup(s.agents.sockets.close)
	saved := takeBackup(b, s.leader)
	s.workers = saved.addWorkers(b, nodes)
	saved.addTasks(b, tasks, s.workers)
	saved.restoreOn(b, s.leader)
	cluster := saved.Snapshot().Cluster()
	root, err := pki.ParseRoot(cluster.RootCA.Cert, cluster.RootCA.Key)
	check(b, err)
	issuer := controltest.Swarm{Root: root, Cluster: cluster.ID}
	for _, n := range s.workers {
		s.ids = append(s.ids, issuer.Worker(b, n.ID, 1))
	}
	for _, name := range []string{"m2", "m3"} {
		m := s.machines.Add(b, name, nodetest.Joiner)
		m.WriteToken(b, s.leader)
		s.time("join", func() { m.Start(b) })
	}
	for _, m := range s.machines.Nodes() {
		s.agents.sockets.route(b, m)
	}
	s.until(func() bool { return strings.Count(s.leader.Log(), "step=promote") >= 2 })
	s.leader.CLI(b, s.machines.Docker).Run("swarm", "update", "--dispatcher-heartbeat", heartbeatPeriod.String())
	s.time("first-sessions", func() { s.connect(rate.NewLimiter(300, 100), false) })
	return s
}

func (s *largeSwarm) use(m *nodetest.Node) { s.leader, s.api = m, m.Engine(s.b) }

func (s *largeSwarm) connect(attempts *rate.Limiter, again bool) {
	s.agents.attempts, s.agents.reportAll = attempts, again
	s.agents.connect(s.b, s.leader, s.workers, s.ids)
	s.until(func() bool { return int(s.agents.ready.Load()) == len(s.workers) })
}

func (s *largeSwarm) until(ok func() bool) {
	s.b.Helper()
	for end := time.Now().Add(3 * timeout); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			s.b.Fatalf("not in time, with %d sessions", s.agents.ready.Load())
		}
	}
}

func (s *largeSwarm) time(name string, f func()) { s.median(name, 1, func(int) { f() }) }

func (s *largeSwarm) median(name string, runs int, f func(run int)) {
	var took []time.Duration
	for i := range runs {
		began := time.Now()
		f(i)
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	s.b.ReportMetric(took[runs/2].Seconds(), name+"-s")
}

const heartbeatPeriod = 5 * time.Second

func (s *largeSwarm) measureMemory() {
	time.Sleep(2 * heartbeatPeriod)
	s.b.ReportMetric(float64(nodetest.Memory(s.leader.PID()).Pss)/(1<<20), "MiB")
}

// measureIdle takes the least of three periods, since a garbage collection may fall into one.
func (s *largeSwarm) measureIdle() {
	var leader, workers []time.Duration
	for range 3 {
		its, own := s.leader.ProcessorTime(s.b), s.ownTime()
		time.Sleep(heartbeatPeriod)
		leader, workers = append(leader, s.leader.ProcessorTime(s.b)-its), append(workers, s.ownTime()-own)
	}
	s.idle = slices.Min(leader).Seconds() / heartbeatPeriod.Seconds()
	s.b.ReportMetric(s.idle*1000, "idle-ms/s")
	s.b.ReportMetric(slices.Min(workers).Seconds()/heartbeatPeriod.Seconds()*1000, "workers-ms/s")
}

// ownTime returns the processor time of the simulated workers.
func (s *largeSwarm) ownTime() time.Duration {
	var t unix.Timespec
	check(s.b, unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t))
	return time.Duration(t.Nano())
}

func (s *largeSwarm) measureLists() {
	for key, value := range map[string]string{"service": "service-1", "node": "worker-1", "label": "stack=service-1"} {
		s.median("tasks-by-"+key, 9, func(int) {
			list, err := s.api.TaskList(s.b.Context(), client.TaskListOptions{Filters: client.Filters{}.Add(key, value)})
			if err != nil || len(list.Items) == 0 {
				s.b.Fatalf("no tasks of %s: %v", value, err)
			}
		})
	}
	s.median("services", 3, func(int) {
		_, err := s.api.ServiceList(s.b.Context(), client.ServiceListOptions{Status: true})
		check(s.b, err)
	})
	s.median("scrape", 15, func(int) { s.get("/metrics", http.StatusOK) })
	s.median("container", 15, func(int) { s.get("/containers/0123456789ab/json", http.StatusNotFound) })
}

func (s *largeSwarm) get(path string, status int) {
	reply, err := s.leader.API().Get("http://skep" + path)
	check(s.b, err)
	defer reply.Body.Close()
	if _, err := io.Copy(io.Discard, reply.Body); err != nil || reply.StatusCode != status {
		s.b.Fatalf("%s: %s, %v", path, reply.Status, err)
	}
}

package swarmtest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/client"
	"github.com/prometheus/procfs"

	"skep/appliance/e2e/nodetest"
)

// median reports the middle of several times.
func median(b *testing.B, times []time.Duration, unit string) {
	b.Helper()
	slices.Sort(times)
	b.ReportMetric(times[len(times)/2].Seconds(), "s-"+unit)
	b.ReportMetric(times[len(times)-1].Seconds(), "s-"+unit+"-max")
}

// every waits for f with a pause that is short beside what is measured.
func every(b *testing.B, f func() bool) {
	b.Helper()
	for end := time.Now().Add(3 * time.Minute); !f(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			b.Fatal("not in time")
		}
	}
}

// BenchmarkLeaderLost is the time from the leader's loss of power to the next
// write that another manager acknowledges: ten losses.
func BenchmarkLeaderLost(b *testing.B) {
	s := nodetest.NewSwarm(b, nodeBinary(b), dockerCLI(b))
	s.Form(b, "m1", "m2", "m3")
	var times []time.Duration
	tries := 0
	for b.Loop() {
		for range 10 {
			lost := leader(b, s, s.Nodes()[0])
			ask := another(s, lost)
			w := &writer{url: "http://skep", client: ask.API()}
			w.client.Timeout = time.Minute
			began := time.Now()
			lost.PowerOff(b)
			every(b, func() bool { tries++; return w.create(fmt.Sprintf("bench-%d", tries)) == nil })
			times = append(times, time.Since(began))
			b.StopTimer()
			lost.Start(b)
			every(b, func() bool { return nodesSeen(ask)[lost.Name].ManagerStatus.Reachability == "reachable" })
			b.StartTimer()
		}
	}
	median(b, times, "lost-to-write")
}

// BenchmarkBusyManagers counts the elections that three managers begin in a minute of writes,
// while containers on them keep twenty processes busy.
func BenchmarkBusyManagers(b *testing.B) {
	s := nodetest.NewSwarm(b, nodeBinary(b), dockerCLI(b))
	s.Form(b, "m1", "m2", "m3")
	elections := func() (n int) {
		for _, m := range s.Nodes() {
			n += strings.Count(m.Log(), "entering candidate state")
		}
		return n
	}
	before := elections()
	if before == 0 {
		b.Fatal("the first election is not in the log")
	}
	docker := s.Nodes()[0].CLI(b, s.Docker)
	docker.LoadBusybox()
	docker.Run("service", "create", "-q", "--no-resolve-image", "--replicas", "20", "--update-monitor", "1s", "busybox", "sh", "-c", "while :; do :; done")
	w := &writer{url: "http://skep", client: s.Nodes()[1].API()}
	for i, end := 0, time.Now().Add(time.Minute); time.Now().Before(end); i++ {
		noError(b, w.create(fmt.Sprint("busy-", i)))
	}
	b.ReportMetric(float64(elections()-before), "elections")
}

// BenchmarkChangesUnderLoad counts the requests that fail while a service is updated, moved
// off a node and scaled down.
func BenchmarkChangesUnderLoad(b *testing.B) {
	s := nodetest.NewSwarm(b, nodeBinary(b), dockerCLI(b))
	s.Form(b, "m1", "w1", "w2")
	docker := s.Nodes()[0].CLI(b, s.Docker)
	docker.Run("service", "create", "-q", "--name", "web", "-p", "8080:80", "--replicas", "6", "--update-monitor", "1s", "--restart-delay", "100ms", "skep/hello")
	l := startLoad(s.Nodes()[0], 16)
	docker.Run("service", "update", "-q", "--force", "web")
	docker.Run("node", "update", "--availability", "drain", "w1")
	drained := s.Node(b, "w1").CLI(b, s.Docker)
	every(b, func() bool { return drained.Run("ps", "-q") == "" })
	docker.Run("service", "scale", "web=2")
	b.ReportMetric(float64(l.stop()), "requests")
	b.ReportMetric(float64(len(l.failures)), "failed")
}

// BenchmarkWorkerLost is the time from a worker's loss of power to it being
// declared down, and from there to its task running elsewhere.
func BenchmarkWorkerLost(b *testing.B) {
	s := nodetest.NewSwarm(b, nodeBinary(b), dockerCLI(b))
	s.Form(b, "m1", "m2", "m3", "w1", "w2", "w3")
	m := s.Nodes()[0]
	docker := m.CLI(b, s.Docker)
	docker.Run("service", "create", "-q", "--name", "web", "--constraint", "node.role==worker", "skep/hello")
	var downs, replaced []time.Duration
	for b.Loop() {
		id, name := place(b, m, "")
		lost := s.Node(b, name)
		began := time.Now()
		lost.PowerOff(b)
		every(b, func() bool { return nodesSeen(m)[name].Status.State == "down" })
		down := time.Now()
		downs = append(downs, down.Sub(began))
		every(b, func() bool { next, _ := place(b, m, id); return next != "" })
		replaced = append(replaced, time.Since(down))
		b.StopTimer()
		lost.Start(b)
		every(b, func() bool { return nodesSeen(m)[name].Status.State == "ready" })
		b.StartTimer()
	}
	median(b, downs, "lost-to-down")
	median(b, replaced, "down-to-running")
}

// place is the task that runs, other than one, and the name of its node.
func place(b *testing.B, m *nodetest.Node, not string) (task, node string) {
	b.Helper()
	var tasks []struct {
		ID, NodeID, DesiredState string
		Status                   struct{ State string }
	}
	if err := ask(m, "/tasks", &tasks); err != nil {
		return "", ""
	}
	for _, t := range tasks {
		if t.ID == not || t.Status.State != "running" || t.DesiredState != "running" {
			continue
		}
		for name, n := range nodesSeen(m) {
			if n.ID == t.NodeID {
				return t.ID, name
			}
		}
	}
	return "", ""
}

// BenchmarkIdleManagers is the processor time of three managers that have nothing to do.
func BenchmarkIdleManagers(b *testing.B) {
	s := nodetest.NewSwarm(b, nodeBinary(b), dockerCLI(b))
	s.Form(b, "m1", "m2", "m3")
	lead := leader(b, s, s.Nodes()[0])
	used := func(n *nodetest.Node) float64 { return n.ProcessorTime(b).Seconds() * 1000 }
	time.Sleep(2 * time.Second) // the joins
	follower := another(s, lead)
	ofLeader, ofFollower := used(lead), used(follower)
	for b.Loop() {
		time.Sleep(5 * time.Second)
	}
	b.ReportMetric((used(lead)-ofLeader)/b.Elapsed().Seconds(), "leader-ms/s")
	b.ReportMetric((used(follower)-ofFollower)/b.Elapsed().Seconds(), "follower-ms/s")
}

// BenchmarkJoin is the time from starting a node that has only its node file to
// being ready in the swarm.
func BenchmarkJoin(b *testing.B) {
	for _, role := range []string{"worker", "manager"} {
		b.Run(role, func(b *testing.B) {
			s := nodetest.NewSwarm(b, nodeBinary(b), dockerCLI(b))
			s.Form(b, "m1", "m2", "m3")
			m := s.Nodes()[0]
			var times []time.Duration
			for i := 0; b.Loop(); i++ {
				b.StopTimer()
				name := fmt.Sprintf("%c%d", role[0], i+10)
				n := s.Add(b, name, nodetest.Joiner)
				n.WriteToken(b, m)
				b.StartTimer()
				began := time.Now()
				n.Launch(b)
				every(b, func() bool { return nodesSeen(m)[name].Status.State == "ready" })
				times = append(times, time.Since(began))
				if i == 9 {
					break
				}
			}
			median(b, times, "join-to-ready")
		})
	}
}

// BenchmarkCommits is how many writes per second three managers acknowledge,
// over the API of the leader and of a follower, beside a read of nothing.
func BenchmarkCommits(b *testing.B) {
	s := nodetest.NewSwarm(b, nodeBinary(b), dockerCLI(b))
	s.Form(b, "m1", "m2", "m3")
	lead := leader(b, s, s.Nodes()[0])
	for _, at := range []struct {
		name string
		node *nodetest.Node
	}{{"leader", lead}, {"follower", another(s, lead)}} {
		for _, clients := range []int{1, 32, 64} {
			b.Run(fmt.Sprintf("%s/clients=%d", at.name, clients), func(b *testing.B) {
				w := &writer{url: "http://skep", client: at.node.API()}
				work := make(chan int)
				var running sync.WaitGroup
				for range clients {
					running.Go(func() {
						for i := range work {
							if err := w.create(fmt.Sprintf("%s-%d-%d-%d", at.name, clients, b.N, i)); err != nil {
								b.Error(err)
							}
						}
					})
				}
				began, idle := time.Now(), idleTime(b)
				for i := 0; b.Loop(); i++ {
					work <- time.Now().Nanosecond() + i*1e9
				}
				close(work)
				running.Wait()
				b.ReportMetric(float64(b.N)/time.Since(began).Seconds(), "commits/s")
				b.ReportMetric(100*(1-(idleTime(b)-idle)/time.Since(began).Seconds()), "%busy")
			})
		}
		b.Run(at.name+"/read", func(b *testing.B) {
			api := at.node.Engine(b)
			for b.Loop() {
				_, err := api.SecretList(b.Context(), client.SecretListOptions{})
				noError(b, err)
			}
		})
	}
}

// idleTime returns the seconds that the machine's average processor has not worked.
func idleTime(b *testing.B) float64 {
	b.Helper()
	proc, err := procfs.NewDefaultFS()
	noError(b, err)
	stat, err := proc.Stat()
	noError(b, err)
	return (stat.CPUTotal.Idle + stat.CPUTotal.Iowait) / float64(len(stat.CPU))
}

package roles_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/roles"
	"skep/store"
	"skep/store/needs"
	"skep/store/object"
	"skep/store/storetest"
)

var (
	seeds = flag.Uint64("seeds", 100, "how many simulations to run")
	first = flag.Uint64("seed", 1, "the first seed")
)

// seedCount returns how many simulations run: with -short, only a few.
func seedCount() uint64 {
	if needs.Short() {
		return min(*seeds, 5)
	}
	return *seeds
}

// patience is how long the managers may be without a leader.
const patience = 5 * time.Second

// TestSimulation has managers join, die, be cut off, come back and be replaced at
// random moments. Whenever most of those that are shown are up and connected,
// somebody leads them within 5 s. A third of the seeds have slow and full disks, too.
func TestSimulation(t *testing.T) {
	needs.Slow(t)
	for seed := *first; seed < *first+seedCount(); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			var trace storetest.Trace
			storetest.Bubble(t, func(t *testing.T) {
				t.Helper()
				simulate(t, seed, &trace)
			})
			trace.Report(t, seed, storetest.NewHistory())
		})
	}
}

func simulate(t *testing.T, seed uint64, trace *storetest.Trace) {
	t.Helper()
	r := rand.New(rand.NewPCG(seed, 1))
	g := newMachines(t, trace)
	if !g.awaitLeader(10 * time.Second) {
		t.Fatal("no leader of one")
	}
	var joins sync.WaitGroup
	disks := rand.New(rand.NewPCG(seed, 2))
	made := 1
	if seed%4 != 0 {
		g.found(t, "b", "c")
		made = 3
	}
	for range 20 {
		if r.IntN(2) == 0 {
			<-time.After(time.Duration(r.IntN(200)) * time.Millisecond)
		} else {
			<-time.After(time.Duration(r.IntN(7000)) * time.Millisecond)
		}
		names := g.names()
		slices.Sort(names)
		name := names[r.IntN(len(names))]
		what := r.IntN(10)
		if seed%3 == 0 {
			g.disturbDisks(disks, names)
		}
		if what > 2 && g.away() >= (len(names)-1)/2 && r.IntN(4) != 0 {
			what = 5 // or there would seldom be a leader to look for
		}
		switch what {
		case 0, 1, 2:
			if len(names) >= 7 {
				continue
			}
			name, made = fmt.Sprintf("%c", 'a'+made), made+1
			trace.Log("JOIN %s", name)
			joins.Go(func() {
				if err := g.join(name); err != nil {
					trace.Log("join %s: %v", name, err)
				}
			})
		case 3, 4:
			trace.Log("CRASH %s", name)
			g.crash(name)
		case 5, 6:
			g.rejoin()
			for _, name := range names {
				g.start(name, false)
			}
			trace.Log("START all")
		case 7, 8:
			trace.Log("CUT OFF %s", name)
			g.isolate(name)
		default:
			trace.Log("RETIRE %s: %v", name, g.retire(name))
		}
		g.expectLeader()
	}
	joins.Wait()
}

// disturbDisks may slow down, fill or mend the disks of some machines.
func (g *machines) disturbDisks(r *rand.Rand, names []string) {
	some := names[r.IntN(len(names)):]
	switch r.IntN(8) {
	case 0:
		write := time.Duration(r.IntN(600)) * time.Millisecond
		g.trace.Log("SLOW %v: %v", some, write)
		g.slowest = max(g.slowest, write)
		g.disks(func(d *storetest.Disk) { d.Slow(write) }, some...)
	case 1:
		g.trace.Log("FULL %v", some)
		g.disks((*storetest.Disk).Fill, some...)
	case 2:
		g.trace.Log("MEND disks")
		g.disks((*storetest.Disk).Mend, names...)
	}
}

// expectLeader looks for a leader if there is to be one.
func (g *machines) expectLeader() {
	patience := patience + 60*g.slowest // an election takes five writes, and may be repeated
	if owed, _ := g.owed(); !owed || g.awaitLeader(patience) {
		return
	}
	// What is shown may have changed since.
	if owed, why := g.owed(); owed {
		g.trace.Violate("no leader for %v, with%s", patience, why)
	}
}

// TestDeaths lets managers die at moments at which others have just joined or come
// back, or are about to get or lose a vote. Most are left, and go on.
func TestDeaths(t *testing.T) {
	needs.Slow(t)
	tests := map[string]func(t *testing.T, g *machines){
		"the first when the third has joined": func(t *testing.T, g *machines) {
			t.Helper()
			g.found(t, "b", "c")
			g.crash("a")
		},
		"the second when the third joins": func(t *testing.T, g *machines) {
			t.Helper()
			g.found(t, "b")
			g.crash("b")
			began := time.Now()
			g.found(t, "c")
			if took := time.Since(began); took > 3*time.Second {
				g.trace.Violate("the dead one held it up for %v", took)
			}
		},
		"the first when one is back that was away while another was replaced": func(t *testing.T, g *machines) {
			t.Helper()
			g.found(t, "b", "c")
			g.crash("c")
			<-time.After(10 * time.Second)
			g.found(t, "d")
			if err := g.retire("b"); err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Second)
			g.crash("b")
			g.crash("a")
			g.start("c", false)
		},
		"the third when the second is demoted": func(t *testing.T, g *machines) {
			t.Helper()
			g.found(t, "b", "c")
			g.crash("c")
			if err := g.retire("b"); err != nil {
				t.Fatal(err)
			}
			<-time.After(3 * time.Second) // a leader that lost its quorum has noticed
		},
		"the leader when it is demoted with another, unless only two are shown": func(t *testing.T, g *machines) {
			t.Helper()
			g.found(t, "b", "c")
			if err := errors.Join(g.retire("b"), g.retire("a")); err != nil {
				t.Fatal(err)
			}
			for end := time.Now().Add(time.Second); g.voters("c") == 3 && time.Now().Before(end); {
				<-time.After(100 * time.Microsecond)
			}
			g.crash("a")
			if owed, _ := g.owed(); !owed {
				g.start("a", false)
			}
		},
		"the second and the fourth when the fifth joins": func(t *testing.T, g *machines) {
			t.Helper()
			g.found(t, "b", "c", "d")
			g.crash("b")
			g.crash("d")
			g.found(t, "e")
		},
		"the first when the second is demoted just after the third": func(t *testing.T, g *machines) {
			t.Helper()
			g.found(t, "b", "c", "d", "e")
			g.crash("c")
			if err := g.retire("b"); err != nil {
				t.Fatal(err)
			}
			<-time.After(3 * time.Second) // one of four has lost its vote
			g.crash("a")
		},
		"the first when the second is demoted and the fifth was away": func(t *testing.T, g *machines) {
			t.Helper()
			g.found(t, "b", "c", "d", "e")
			g.crash("e")
			<-time.After(14 * time.Second) // it gets no entries for some seconds when it is back
			g.start("e", false)
			<-time.After(2 * time.Second)
			g.crash("d")
			if err := g.retire("b"); err != nil {
				t.Fatal(err)
			}
			<-time.After(100 * time.Millisecond)
			// Not in the milliseconds with four voters, when two deaths are too many.
			even := func(name string) bool { return g.voters(name) == 4 }
			for end := time.Now().Add(100 * time.Millisecond); slices.ContainsFunc([]string{"a", "c", "e"}, even) && time.Now().Before(end); {
				<-time.After(100 * time.Microsecond)
			}
			g.crash("a")
		},
	}
	for name, disturb := range tests {
		for i := range 10 {
			t.Run(fmt.Sprint(name, i), func(t *testing.T) {
				t.Parallel()
				var trace storetest.Trace
				storetest.Bubble(t, func(t *testing.T) {
					t.Helper()
					g := newMachines(t, &trace)
					g.awaitLeader(5 * time.Second)
					disturb(t, g)
					if !g.awaitLeader(patience) {
						trace.Violate("most are up, and nobody leads for %v", patience)
					}
				})
				trace.Report(t, uint64(i), storetest.NewHistory())
			})
		}
	}
}

// With slow disks one change of the votes follows another for seconds.
func TestRun_ShowsASilentManagerAsUnreachableBeforeItLosesItsVote(t *testing.T) {
	var trace storetest.Trace
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		g := newMachines(t, &trace)
		g.awaitLeader(5 * time.Second)
		g.found(t, "b", "c", "d")
		g.disks(func(d *storetest.Disk) { d.Slow(100 * time.Millisecond) }, g.names()...)
		g.crash("c")
		for end := time.Now().Add(time.Minute); g.voters("a") == 3 && time.Now().Before(end); {
			<-time.After(time.Millisecond)
		}
		if n, _ := g.up("a").Snapshot().Nodes.Get("c"); n.ManagerStatus.Reachability != swarm.ReachabilityUnreachable || g.voters("a") != 2 {
			trace.Violate("with %d voters the dead one is shown as %s", g.voters("a"), n.ManagerStatus.Reachability)
		}
		if n, _ := g.up("a").Snapshot().Nodes.Get("d"); roles.Counts(n) {
			trace.Violate("the spare counts before it has the vote")
		}
	})
	trace.Report(t, 0, storetest.NewHistory())
}

// A new session changes nothing in the store if its node was ready all along.
func TestRun_TheLastManagerCompletesADemotionWithoutAChangeOfTheStore(t *testing.T) {
	var trace storetest.Trace
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		g := newMachines(t, &trace)
		g.awaitLeader(5 * time.Second)
		g.found(t, "b")
		err := g.change(func(s *store.Snapshot, tx *store.Tx) {
			n, _ := s.Nodes.Get("b")
			n = object.Copy(n)
			n.Spec.Role = swarm.NodeRoleWorker
			n.CertRole = swarm.NodeRoleWorker
			tx.Update(n)
		})
		<-time.After(time.Minute)
		g.reconnected.Store(true)
		<-time.After(time.Minute)
		if n, _ := g.up("a").Snapshot().Nodes.Get("b"); err != nil || n.RaftID != "" {
			trace.Violate("the demoted node has the Raft ID %q (%v)", n.RaftID, err)
		}
	})
	trace.Report(t, 0, storetest.NewHistory())
}

// found lets managers join, one after another.
func (g *machines) found(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := g.join(name); err != nil {
			t.Fatal(err)
		}
	}
}

// voters counts the voters in a machine's configuration.
func (g *machines) voters(name string) int { return g.up(name).Stats().Voters }

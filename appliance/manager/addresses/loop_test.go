package addresses

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skep/store"
	"skep/store/object"
	"skep/store/pace"
	"skep/store/storetest"
)

// fault is the state of m1. The zero value is a node that works.
type fault struct {
	noSession, suspected bool
	// silent: its process does not answer. away: its machine does.
	silent, away bool
	noCard       bool
	proxyFails   bool
}

// world runs the loop for two managers, of which m1 has the address.
type world struct {
	store     *storetest.Local
	suspicion chan struct{}
	mu        sync.Mutex
	m1        fault
}

func (w *world) of(node string) (f fault) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if node == "m1" {
		f = w.m1
	}
	return f
}

func (w *world) subnets(ctx context.Context, node string) ([]netip.Prefix, bool, error) {
	switch f := w.of(node); {
	case f.noSession:
		return nil, false, errors.New("no session")
	case f.silent:
		<-ctx.Done()
		return nil, false, ctx.Err()
	case f.noCard:
		return nil, false, nil
	}
	return subnets("10.0.0.0/24"), w.of(node).proxyFails, nil
}

func (w *world) run(ctx context.Context) error {
	return Run(ctx, Config{
		Store: w.store, Subnets: w.subnets, Suspicion: w.suspicion, Logger: slog.New(slog.DiscardHandler),
		Contact: func(node string) (bool, bool) { return !w.of(node).noSession, w.of(node).suspected },
		Away: func(ctx context.Context, node string) bool {
			return pace.Pause(ctx, 400*time.Millisecond) == nil && w.of(node).away
		},
	})
}

// pass lets m1 have a fault for some time, and returns the address after that.
func (w *world) pass(f fault, d time.Duration) *object.Address {
	w.mu.Lock()
	w.m1 = f
	w.mu.Unlock()
	pace.Signal(w.suspicion)
	time.Sleep(d)
	synctest.Wait()
	a, _ := w.store.Snapshot().Addresses.Get(address)
	return a
}

func TestRun_MovesTheAddressOnlyFromAHolderThatIsLost(t *testing.T) {
	type phase struct {
		fault
		lasts time.Duration
		want  string
	}
	const second = time.Second
	ended := fault{noSession: true, suspected: true, away: true}
	for name, phases := range map[string][]phase{
		"loss of power":             {{fault{silent: true}, 2 * second, "m1"}, {fault{silent: true, suspected: true}, 1100 * time.Millisecond, "m2"}},
		"the former leader is lost": {{fault{noSession: true}, second, "m1"}, {fault{noSession: true, suspected: true}, second / 2, "m2"}},
		"gossip is wrong":           {{fault{suspected: true}, time.Minute, "m1"}},
		"a restart":                 {{ended, 4 * second, "m1"}, {fault{suspected: true, silent: true}, 2 * second, "m1"}, {fault{}, time.Minute, "m1"}},
		"the process stays away":    {{ended, 5 * second, "m1"}, {ended, second, "m2"}, {fault{}, time.Minute, "m2"}},
		"a shutdown":                {{ended, second, "m1"}, {fault{noSession: true, suspected: true}, 3 * second, "m2"}},
		"no session and no gossip":  {{fault{noSession: true}, 15 * second, "m1"}, {fault{noSession: true}, 7 * second, "m2"}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(w *world) {
				for i, p := range phases {
					if a := w.pass(p.fault, p.lasts); a.Holder != p.want {
						t.Errorf("after phase %d the holder is %s, want %s", i, a.Holder, p.want)
					}
				}
			})
		})
	}
}

func TestRun_KeepsTheCandidatesCurrent(t *testing.T) {
	simulate(t, func(w *world) {
		if a := w.pass(fault{noCard: true}, holderPause+roundInterval); a.Holder != "m2" || !slices.Equal(a.Candidates, []string{"m2"}) {
			t.Errorf("without the card: %+v", a)
		}
		if a := w.pass(fault{}, surveyPause+roundInterval); a.Holder != "m2" || len(a.Candidates) != 2 {
			t.Errorf("with the card again: %+v", a)
		}
	})
}

func TestRun_MovesTheAddressFromAFailingProxy(t *testing.T) {
	simulate(t, func(w *world) {
		w.store.Write(t, func(tx *store.Tx) {
			p, _ := tx.Base().Proxies.Get(object.ProxyID)
			p = p.Clone().(*object.Proxy)
			p.Enabled = true
			tx.Update(p)
		})
		if a := w.pass(fault{proxyFails: true}, holderPause+roundInterval); a.Holder != "m2" {
			t.Errorf("the holder is %s", a.Holder)
		}
	})
}

func TestRun_LetsADrainedHolderAnswerTheDrain(t *testing.T) {
	simulate(t, func(w *world) {
		w.store.Write(t, func(tx *store.Tx) {
			n, _ := tx.Base().Nodes.Get("m1")
			n = n.Clone().(*object.Node)
			n.Spec.Availability = "drain"
			tx.Update(n)
		})
		for _, want := range []string{"m1", "m2"} {
			if a := w.pass(fault{}, 400*time.Millisecond); a.Holder != want {
				t.Errorf("the holder is %s, want %s", a.Holder, want)
			}
		}
	})
}

func simulate(t *testing.T, test func(*world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{suspicion: make(chan struct{}, 1)}
		w.store, _ = setting{nodes: "m1 m2", holder: "m1"}.write(t, time.Now())
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- w.run(ctx) }()
		w.pass(fault{}, 2*time.Second)
		test(w)
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

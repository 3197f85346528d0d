package replica_test

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"skep/store/needs"
	"skep/store/replica"
)

// bare is hashicorp/raft without anything of ours but, perhaps, the transport.
type bare struct {
	rafts []*raft.Raft
}

type nothing struct{}

func (nothing) Apply(*raft.Log) any                 { return nil }
func (nothing) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.New("there is none") }
func (nothing) Restore(io.ReadCloser) error         { return nil }
func transportOf(l *layer, inFlight int) raft.Transport {
	if inFlight == 1 {
		return replica.NewTransport(l, slog.New(slog.DiscardHandler))
	}
	return raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: l, MaxPool: 3, MaxRPCsInFlight: inFlight, Timeout: 10 * time.Second, Logger: hclog.NewNullLogger(),
	})
}

func newBare(tb testing.TB, inFlight int, logs []raft.LogStore, stables []raft.StableStore) *bare {
	tb.Helper()
	var conf raft.Configuration
	for i := range logs {
		conf.Servers = append(conf.Servers, raft.Server{ID: raft.ServerID(memberName(i)), Address: raft.ServerAddress(nodeName(i))})
	}
	b, net := new(bare), new(mesh)
	for i := range logs {
		c := raft.DefaultConfig()
		c.LocalID, c.Logger = conf.Servers[i].ID, hclog.NewNullLogger()
		c.MaxAppendEntries = 256
		trans := transportOf(net.layer(tb, nodeName(i)), inFlight)
		snaps := raft.NewInmemSnapshotStore()
		if err := raft.BootstrapCluster(c, logs[i], stables[i], snaps, trans, conf); err != nil {
			tb.Fatal(err)
		}
		r, err := raft.NewRaft(c, nothing{}, logs[i], stables[i], snaps, trans)
		if err != nil {
			tb.Fatal(err)
		}
		b.rafts = append(b.rafts, r)
		tb.Cleanup(func() {
			down := make(chan error, 1)
			go func() { down <- r.Shutdown().Error() }()
			select {
			case err := <-down:
				if err != nil {
					tb.Error(err)
				}
			case <-time.After(2 * time.Second): // a pipeline that is wedged does not even end
			}
		})
	}
	return b
}

func (b *bare) leader(tb testing.TB) int {
	tb.Helper()
	for range 600 {
		for i, r := range b.rafts {
			if r.State() == raft.Leader {
				return i
			}
		}
		<-time.After(20 * time.Millisecond)
	}
	tb.Fatal("no leader")
	return -1
}

// flakyLog fails as often as it is told to.
type flakyLog struct {
	*raft.InmemStore
	fail atomic.Int32
}

func (l *flakyLog) StoreLogs(logs []*raft.Log) error {
	if l.fail.Add(-1) >= 0 {
		<-time.After(20 * time.Millisecond)
		return errors.New("no luck with the disk")
	}
	return l.InmemStore.StoreLogs(logs)
}

// TestTransport_DoesNotWedgeAFollower is why there is one request in flight: a
// follower that failed to store entries a few times, and then works again, never
// gets another one through hashicorp/raft's pipeline. (Our members end at the first
// failure, but there may be other ways into it.)
func TestTransport_DoesNotWedgeAFollower(t *testing.T) {
	needs.Long(t)
	for _, tt := range []struct {
		inFlight, rounds int
		wedges           bool
	}{
		{1, 3, false},
		{2, 6, true},
	} {
		t.Run(fmt.Sprint("inflight=", tt.inFlight), func(t *testing.T) {
			wedged := false
			for range tt.rounds {
				if wedged = wedged || wedge(t, tt.inFlight); wedged {
					break
				}
			}
			if wedged != tt.wedges {
				t.Errorf("a follower was wedged: %v", wedged)
			}
		})
	}
}

func wedge(t *testing.T, inFlight int) bool {
	t.Helper()
	flaky := make([]*flakyLog, 3)
	var logs []raft.LogStore
	var stables []raft.StableStore
	for i := range flaky {
		flaky[i] = &flakyLog{InmemStore: raft.NewInmemStore()}
		logs, stables = append(logs, flaky[i]), append(stables, flaky[i].InmemStore)
	}
	b := newBare(t, inFlight, logs, stables)
	l := b.leader(t)
	over := make(chan struct{})
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for {
				select {
				case <-over:
					return
				case <-time.After(time.Millisecond):
					_ = b.rafts[l].Apply(make([]byte, 100), time.Second).Error() // whatever comes of it
				}
			}
		})
	}
	<-time.After(300 * time.Millisecond)
	flaky[(l+1)%3].fail.Store(3)
	<-time.After(500 * time.Millisecond)
	close(over)
	wg.Wait()
	for end := time.Now().Add(8 * time.Second); time.Now().Before(end); <-time.After(20 * time.Millisecond) {
		if b.rafts[(l+1)%3].LastIndex() == b.rafts[b.leader(t)].LastIndex() {
			return false
		}
	}
	return true
}

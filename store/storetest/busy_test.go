package storetest_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"skep/store/needs"
	"skep/store/replica"
	"skep/store/storetest"
)

// TestCluster_KeepsABusyLeader has members that are slow and alive: the one
// that leads goes on to.
func TestCluster_KeepsABusyLeader(t *testing.T) {
	needs.Slow(t)
	for _, tt := range []struct {
		name          string
		network, disk time.Duration
		clients       int
		lasts         time.Duration
	}{
		{"hundreds of clients on slow disks", 50 * time.Millisecond, 100 * time.Millisecond, 300, time.Minute},
		{"answers that take their time", 300 * time.Millisecond, time.Second, 10, 5 * time.Minute},
	} {
		t.Run(tt.name, func(t *testing.T) {
			storetest.Bubble(t, func(t *testing.T) {
				t.Helper()
				var leads atomic.Int32
				c := storetest.NewCluster(t, storetest.Config{Size: 3, Lead: func(ctx context.Context, _ *storetest.Cluster, _ string, _ *replica.Member) error {
					leads.Add(1)
					<-ctx.Done()
					return nil
				}})
				c.Leader()
				c.Net.Slow(tt.network)
				for i := range c.Size() {
					c.Disk(i).Slow(tt.disk)
				}
				reads, writes := work(t, c, tt.clients, tt.lasts)
				if n := leads.Load(); n != 1 || reads == 0 || writes == 0 {
					t.Errorf("the lead changed %d times, with %d reads and %d writes", n-1, reads, writes)
				}
			})
		})
	}
}

// work has clients read from all members, and some of them write, for a time.
func work(t *testing.T, c *storetest.Cluster, clients int, d time.Duration) (reads, writes int32) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	var all sync.WaitGroup
	var read, wrote atomic.Int32
	for i := range clients {
		m := c.Member(i % c.Size())
		all.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				if _, err := m.Read(ctx); err == nil {
					read.Add(1)
				}
				if i%10 == 0 && create(t, m, fmt.Sprint(i, "-", n)) == nil {
					wrote.Add(1)
				}
			}
		})
	}
	all.Wait()
	return read.Load(), wrote.Load()
}

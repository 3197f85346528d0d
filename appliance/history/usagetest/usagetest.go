// Package usagetest records a made-up load, for the benchmarks of charts.
package usagetest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"testing"
	"time"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/appliance/history/gather"
	"skep/appliance/history/usage"
	"skep/exec/containers/stats"
	"skep/net/proxy"
	"skep/pki/seal"
	"skep/store"
)

// Load is a node's made-up containers, each of a service of its own.
type Load struct {
	random     *rand.Rand
	containers []stats.Usage
}

// NewLoad returns a load with that many services.
func NewLoad(services int) *Load {
	l := &Load{random: rand.New(rand.NewPCG(1, 2))}
	for i := range services {
		service := fmt.Sprintf("stack%d_%s", i/4, []string{"web", "db", "cache", "worker"}[i%4])
		l.containers = append(l.containers, stats.Usage{Name: service + ".1", Labels: map[string]string{"com.docker.swarm.service.name": service}, Measured: true})
	}
	return l
}

// Advance lets the containers work for a while. Every tenth one is busy.
func (l *Load) Advance(d time.Duration) {
	for i := range l.containers {
		c := &l.containers[i]
		c.Memory = uint64(10+i%90)<<20 + l.random.Uint64N(1<<20)
		c.CPU += time.Duration(l.random.Int64N(int64(d / 500)))
		if i%10 == 0 {
			c.CPU += time.Duration(l.random.Int64N(int64(d / 2)))
			c.Written += l.random.Uint64N(uint64(d.Seconds()) << 20)
		}
	}
}

// Sources returns collectors that report the load, and the real machine.
func (l *Load) Sources() *usage.Sources {
	return &usage.Sources{
		Containers: func() ([]stats.Usage, error) { return l.containers, nil },
		Disks: func() []problems.Disk {
			return []problems.Disk{{Path: "/var/lib/skep", Size: 100 << 30, Free: 60 << 30}}
		},
		Proxy:     func(context.Context) (proxy.Stats, error) { return proxy.Stats{}, nil },
		IsOwnLink: func(string) bool { return false },
	}
}

// Recorder returns a real recorder with files in dir.
func Recorder(tb testing.TB, dir string) *usage.Recorder {
	tb.Helper()
	keys, err := seal.NewKeyring(seal.NewSecret())
	if err != nil {
		tb.Fatal(err)
	}
	return usage.NewRecorder(usage.Config{Dir: dir, Keys: keys, Logger: slog.New(slog.DiscardHandler)})
}

// FourteenDays records that many services for the last 14 days, with one sample per hour. It returns the real handler of
// [api.UsageHistoryPath], for a node called mgr1 that is in no swarm.
func FourteenDays(tb testing.TB, services int) func(http.ResponseWriter, *http.Request) error {
	tb.Helper()
	load := NewLoad(services)
	sources := load.Sources()
	recorder := Recorder(tb, tb.TempDir())
	at := time.Now().Truncate(time.Hour).Add(-api.HistoryKept)
	before := sources.Read(tb.Context(), at)
	for ; at.Before(time.Now()); at = at.Add(time.Hour) {
		load.Advance(time.Hour)
		after := sources.Read(tb.Context(), at.Add(time.Hour))
		recorder.Record(tb.Context(), before, after)
		before = after
	}
	alone := gather.Swarm{
		Replica: func() (*store.Snapshot, error) { return nil, errors.New("not a manager") },
		ID:      func() string { return "" },
		Name:    func() string { return "mgr1" },
	}
	return usage.NewAPI(recorder, alone).Routes()[0].Handle
}

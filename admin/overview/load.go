package overview

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sync/errgroup"

	"skep/store/pace"
)

const (
	// loadInterval is the time between two requests for one node's load.
	loadInterval = 5 * time.Second
	// loadTimeout limits one such request.
	loadTimeout = 3 * time.Second
	// maxRequests limits how many of them one client causes at once.
	maxRequests = 32
	// minWindow and maxWindow limit the time over which the CPUs are measured.
	minWindow, maxWindow = 200 * time.Millisecond, 3 * loadInterval
)

// Load is what a whole machine has in use. It is a record of the table "loads", by
// the node's ID.
type Load struct {
	// CPUPercent is 100 if all CPUs are busy.
	CPUPercent int
	// MemoryBytes leaves out the caches that the kernel can free.
	MemoryBytes uint64
	// Disk is the fullest of the file systems with the node's data.
	Disk DiskLoad `json:",omitzero"`
}

// DiskLoad is the use of a file system.
type DiskLoad struct {
	Path                  string
	UsedBytes, TotalBytes uint64
}

// Meter measures this machine's load. The zero Meter is ready to use.
type Meter struct {
	mu   sync.Mutex
	last sample // guarded by mu
}

// sample is a reading of the kernel's counters.
type sample struct {
	at         time.Time
	busy, idle float64 // seconds since the boot
	memory     uint64
}

// Read returns the load since the last call. If that is long ago, it measures for a
// moment.
func (m *Meter) Read(ctx context.Context) (load Load, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.last.at) > maxWindow {
		if m.last, err = readSample(procfs.DefaultMountPoint); err != nil {
			return load, err
		}
	}
	if err = pace.Pause(ctx, minWindow-time.Since(m.last.at)); err != nil {
		return load, err
	}
	before := m.last
	if m.last, err = readSample(procfs.DefaultMountPoint); err != nil {
		return load, err
	}
	return m.last.since(before), nil
}

func (s sample) since(before sample) Load {
	load := Load{MemoryBytes: s.memory}
	// The kernel's counter of iowait may go back.
	if busy, idle := s.busy-before.busy, max(0, s.idle-before.idle); busy > 0 {
		load.CPUPercent = int(math.Round(100 * busy / (busy + idle)))
	}
	return load
}

func readSample(proc string) (sample, error) {
	fs, err := procfs.NewFS(proc)
	if err != nil {
		return sample{}, err
	}
	stat, err := fs.Stat()
	if err != nil {
		return sample{}, fmt.Errorf("read CPU times: %w", err)
	}
	mem, err := fs.Meminfo()
	if err != nil {
		return sample{}, fmt.Errorf("read memory in use: %w", err)
	}
	if mem.MemTotalBytes == nil || mem.MemAvailableBytes == nil {
		return sample{}, errors.New("read memory in use: meminfo has no MemAvailable")
	}
	c := stat.CPUTotal
	return sample{
		at: time.Now(), busy: c.User + c.Nice + c.System + c.IRQ + c.SoftIRQ + c.Steal, idle: c.Idle + c.Iowait,
		memory: *mem.MemTotalBytes - *mem.MemAvailableBytes,
	}, nil
}

// Loads holds the loads of the swarm's nodes for all clients, so that more clients
// cause no more requests. The zero Loads is ready to use.
type Loads struct {
	mu sync.Mutex
	// Everything below is guarded by mu.
	begun time.Time
	table Table // replaced, never changed
}

// Refresh requests the load of each node, unless that was done a moment ago. A node
// that does not reply has no load.
func (l *Loads) Refresh(ctx context.Context, nodes []string, request func(ctx context.Context, node string) (Load, error)) {
	if !l.begin() {
		return
	}
	table := Table{}
	var g errgroup.Group
	g.SetLimit(maxRequests)
	for _, node := range nodes {
		g.Go(func() error {
			limited, cancel := context.WithTimeout(ctx, loadTimeout)
			defer cancel()
			if load, err := request(limited, node); err == nil {
				l.mu.Lock()
				defer l.mu.Unlock()
				table[node] = load
			}
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	l.mu.Lock()
	defer l.mu.Unlock()
	if ctx.Err() == nil {
		l.table = table
	}
}

// begin reports whether the caller is to refresh the loads.
func (l *Loads) begin() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	age := time.Since(l.begun)
	if age < loadInterval {
		return false
	}
	if age > maxWindow {
		l.table = nil
	}
	l.begun = time.Now()
	return true
}

// Table returns the loads, or none if they are old. The caller must not change it.
func (l *Loads) Table() Table {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.begun) > maxWindow {
		return nil
	}
	return l.table
}

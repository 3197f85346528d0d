package procs

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"time"

	"skep/exec/syspaths"
)

// Warmer makes it faster to move a process to another cgroup while containers are
// being created.
//
// The first move after a pause waits for an RCU grace period, 5 to 10 ms. Those that follow
// soon do not (rcu_sync, for cgroup_threadgroup_rwsem). So this process moves itself to the
// cgroup that it is in, every warmInterval: the grace period passes while the creator
// starts, before it moves the container's init. Concurrent starts share this.
type Warmer struct {
	mu    sync.Mutex
	users int
	stop  chan struct{}
}

// warmInterval is well within the time in which the next move is fast.
const warmInterval = 2 * time.Millisecond

// Warm keeps moves between cgroups fast until release is called. background runs a function in a
// goroutine.
func (m *Warmer) Warm(ctx context.Context, background func(context.Context, func(context.Context)) error) (release func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.users++; m.users == 1 {
		stop := make(chan struct{})
		m.stop = stop
		// If this fails, the start takes a few milliseconds longer.
		_ = background(ctx, func(ctx context.Context) { keepWarm(ctx, stop) })
	}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.users--; m.users == 0 {
			close(m.stop)
		}
	}
}

func keepWarm(ctx context.Context, stop <-chan struct{}) {
	f := ownCgroup()
	if f == nil {
		return
	}
	defer f.Close()
	tick := time.NewTicker(warmInterval)
	defer tick.Stop()
	for {
		if _, err := f.WriteAt([]byte("0"), 0); err != nil { // 0 means the writing process
			return
		}
		select {
		case <-tick.C:
		case <-stop:
			return
		case <-ctx.Done():
			return
		}
	}
}

// ownCgroup opens cgroup.procs of the cgroup that this process is in, in the unified
// hierarchy. It returns nil if there is none.
func ownCgroup() *os.File {
	list, err := ownCgroups()
	if err != nil {
		return nil
	}
	for _, group := range list {
		if group.HierarchyID != 0 {
			continue
		}
		for _, mount := range []string{syspaths.CgroupRoot, syspaths.CgroupRoot + "/unified"} {
			f, err := os.OpenFile(filepath.Join(mount, group.Path, "cgroup.procs"), os.O_WRONLY, 0)
			if err == nil {
				return f
			}
		}
	}
	return nil
}

package leasekeeper

import (
	"context"
	"path/filepath"
	"sync"
	"time"

	"skep/appliance/status"
	"skep/net/lease"
	"skep/store/pace"
)

// A manager's process ends when its disk fails, and cannot start again. So the keeper watches the disks, too. It
// only reports a failure: a database may still serve from memory, and the leader knows whether a standby can do better.

// homeDisks watches the disks of the volumes whose leases this node holds.
type homeDisks struct {
	runDir string
	// watches are by directory.
	watches map[string]*diskWatch
	// written is when a writer of each volume was last seen running, in Unix nanoseconds.
	written map[string]int64
}

type diskWatch struct {
	status.DirWatch
	cancel  context.CancelFunc
	running sync.WaitGroup
	needed  bool
}

// watchHomes tells the leases about failed disks, and releases those that the leader has dismissed, until ctx ends.
func watchHomes(ctx context.Context, runDir string) error {
	h := homeDisks{runDir: runDir, watches: map[string]*diskWatch{}}
	for {
		h.look(ctx)
		if err := pace.Pause(ctx, lease.Interval); err != nil {
			h.dropUnneeded()
			return err
		}
	}
}

func (h *homeDisks) look(ctx context.Context) {
	leases := lease.In(h.runDir)
	written := map[string]int64{}
	for _, s := range leases.States() {
		data, deadline := leases.Data(s.Volume), leases.Deadline(s.Volume)
		if data == "" {
			continue
		}
		since := h.failedSince(ctx, data, true)
		// Without the data directory, which may have another disk, no task can start. One that runs can go on.
		if nodeFailed := h.failedSince(ctx, filepath.Dir(h.runDir), false); since == 0 && nodeFailed != 0 {
			if len(writers(h.runDir, deadline)) > 0 {
				written[s.Volume] = time.Now().UnixNano()
			} else {
				written[s.Volume] = h.written[s.Volume]
				since = max(nodeFailed, written[s.Volume])
			}
		}
		// The next look tries both again.
		if since != s.Notice.DiskFailed {
			_ = leases.NoteFailure(s.Volume, since)
		}
		_ = leases.Release(s.Volume, func() error { return killAll(writers(h.runDir, deadline)) })
	}
	h.written = written
	h.dropUnneeded()
}

// failedSince returns [status.DirWatch.FailedSince] of a directory, and has it watched until the next look.
func (h *homeDisks) failedSince(ctx context.Context, dir string, eager bool) int64 {
	w := h.watches[dir]
	if w == nil {
		w = &diskWatch{DirWatch: status.DirWatch{Path: dir, Eager: eager}}
		watching, cancel := context.WithCancel(ctx)
		w.cancel = cancel
		w.running.Go(func() { _ = w.Run(watching) }) // it ends only with its context
		h.watches[dir] = w
	}
	w.needed = true
	return w.FailedSince()
}

// dropUnneeded ends the watches that nobody has asked since the last call.
func (h *homeDisks) dropUnneeded() {
	for dir, w := range h.watches {
		if !w.needed {
			w.cancel()
			w.running.Wait()
			delete(h.watches, dir)
		}
		w.needed = false
	}
}

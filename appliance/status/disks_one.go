package status

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"skep/store/pace"
)

// DirWatch judges the disk of one directory as [Disks] does. It is for the keeper, which outlives the node's process.
type DirWatch struct {
	Path string
	// Eager makes every probe write, so that a failure is found as early as possible.
	Eager bool

	failedSince atomic.Int64
	// mount is where the last probe has found the directory.
	mount atomic.Pointer[mounted]
}

// FailedSince returns 0 while the disk works. Otherwise it returns when the first probe began that did not succeed,
// in Unix nanoseconds.
func (w *DirWatch) FailedSince() int64 { return w.failedSince.Load() }

// Run watches until ctx ends. It never waits for the disk.
func (w *DirWatch) Run(ctx context.Context) error {
	var health diskHealth
	var began time.Time
	results := make(chan probeResult, 1)
	w.mount.Store(new(mounted))
	for {
		select {
		case r := <-results:
			health.result = &r
		default:
		}
		begin, write := health.look(sight{device: w.mount.Load().readDevice()})
		if health.failure != "" {
			w.failedSince.Store(began.UnixNano())
		} else {
			w.failedSince.Store(0)
		}
		if begin && health.failure == "" && !health.suspect {
			began = time.Now()
		}
		if begin {
			go func() { results <- w.probe(write || w.Eager) }() // ends when the disk answers
		}
		if err := pace.Pause(ctx, diskInterval); err != nil {
			return err
		}
	}
}

// probe also finds the directory's device.
func (w *DirWatch) probe(write bool) probeResult {
	var info unix.Stat_t
	if unix.Stat(w.Path, &info) == nil && info.Dev != w.mount.Load().device {
		found := &mounted{device: info.Dev}
		mounts, _ := mountinfo.GetMounts(nil) // then it has no source
		if m := holder(realPath(w.Path), mounts); m != nil {
			found.source = m.Source
		}
		w.mount.Store(found)
	}
	if r := probe(w.Path, write, false); !r.missing {
		return r
	}
	return probeResult{} // tasks go on writing to a directory that was only renamed or unmounted
}

package writes

import (
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sys/unix"
)

// ErrNotExt4 is the error for a directory whose file system does not report writes.
var ErrNotExt4 = errors.New("its file system is not ext4")

// Tracers has one tracer for each file system that somebody needs one for. The zero value has none.
type Tracers struct {
	mu       sync.Mutex
	byDevice map[uint64]*Tracer
	users    map[uint64]int
}

// Open returns the tracer for the file system of dir, which runs until all have released it. It fails unless the
// kernel has been seen to report every kind of write there.
func (ts *Tracers) Open(dir string) (*Tracer, error) {
	device, blockSize, err := ext4Of(dir)
	if err != nil {
		return nil, err
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.byDevice == nil {
		ts.byDevice, ts.users = map[uint64]*Tracer{}, map[uint64]int{}
	}
	if ts.users[device] == 0 {
		if ts.byDevice[device], err = start(dir, device, blockSize, tracepoints()); err != nil {
			return nil, fmt.Errorf("the kernel does not report writes (%w)", err)
		}
	}
	ts.users[device]++
	return ts.byDevice[device], nil
}

// Release undoes one Open.
func (ts *Tracers) Release(t *Tracer) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.users[t.device]--; ts.users[t.device] == 0 {
		delete(ts.byDevice, t.device)
		go t.replaceFeed(nil) // The kernel takes about a second for it, and a move may be waiting.
	}
}

func ext4Of(dir string) (device uint64, blockSize int64, err error) {
	var st unix.Stat_t
	var fs unix.Statfs_t
	if err = errors.Join(unix.Stat(dir, &st), unix.Statfs(dir, &fs)); err == nil && fs.Type != unix.EXT4_SUPER_MAGIC {
		err = ErrNotExt4
	}
	return st.Dev, fs.Bsize, err
}

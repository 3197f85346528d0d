package replica

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"skep/store"
	"skep/store/durable"
	"skep/store/errkind"
)

const spaceCheck = time.Second

// Space is the free and total space of a disk in bytes.
type Space struct{ Free, Total uint64 }

// low returns the space that must be free for changes. A member ends when it cannot
// write its log, and a full disk is hard to repair. So the leader refuses to add to the
// state while some space is left: for its own duties, for the removals and stops that
// make room, for entries of other leaders, and for snapshots, which shorten the log.
func (s Space) low() uint64 { return durable.SpaceForChanges(s.Total) }

// spaceOf returns the space of a directory's file system.
func spaceOf(dir string) (Space, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return Space{}, fmt.Errorf("look for free space in %s: %w", dir, err)
	}
	return Space{Free: st.Bavail * uint64(st.Bsize), Total: st.Blocks * uint64(st.Bsize)}, nil
}

// spaceState caches for a moment whether there is enough space.
type spaceState struct {
	mu  sync.Mutex
	at  time.Time // guarded by mu, as is err
	err error
}

// dutyKey marks the context of the function that runs while this member leads.
type dutyKey struct{}

// admit returns an error for a command that the disk has no space for.
func (m *Member) admit(ctx context.Context, command []byte) error {
	err := m.full()
	if err == nil || ctx.Value(dutyKey{}) != nil || !store.Grows(m.Snapshot(), command) {
		return nil
	}
	return err
}

// full returns an error if the disk does not have enough space for changes.
func (m *Member) full() error {
	if m.cfg.Space == nil {
		return nil
	}
	m.space.mu.Lock()
	defer m.space.mu.Unlock()
	if time.Since(m.space.at) < spaceCheck {
		return m.space.err
	}
	was := m.space.err
	m.space.at, m.space.err = time.Now(), nil
	s, err := m.cfg.Space()
	switch {
	case err != nil:
		m.cfg.Logger.Warn("cannot tell how much of the disk is free", "err", err)
	case s.Free < s.low():
		name := m.cfg.NodeID
		if n, ok := m.Snapshot().Nodes.Get(name); ok {
			name = cmp.Or(n.Description.Hostname, name)
		}
		m.space.err = errkind.Errorf(errdefs.ErrResourceExhausted,
			"the disk of manager %s is full: %d MiB are free, changes need %d MiB; free some space and try again", name, s.Free>>20, s.low()>>20)
	}
	if (was == nil) != (m.space.err == nil) {
		m.cfg.Logger.Warn("the manager's disk became full or has free space again", "full", m.space.err != nil, "free", s.Free)
	}
	return m.space.err
}

package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"skep/store/pace"
)

// Raft does not detect a disk that hangs: the heartbeats continue, and a leader that
// cannot write would lead for ever. So every write is timed. If one takes too long,
// this member is cut off from the others, which then elect another leader. It waits
// for the write however long that takes, and then rejoins. A restart would not help:
// a process cannot exit while it waits for a disk, and its successor needs the same disk.

const (
	// stallLimit limits a write. stallGrace is added in case the process itself
	// was stopped.
	stallLimit = 4500 * time.Millisecond
	stallGrace = 500 * time.Millisecond
)

// timed begins a write. The caller calls end after it.
func (m *Member) timed(what string) (end func()) {
	done := make(chan struct{})
	t := time.AfterFunc(stallLimit, func() { m.stalled(what, done) })
	return func() {
		t.Stop()
		close(done)
	}
}

func (m *Member) stalled(what string, done <-chan struct{}) {
	if within(done, stallGrace) {
		return
	}
	if !m.alone() { // otherwise no other member could lead
		m.addStalls(1)
		defer m.addStalls(-1)
	}
	// This comes second, because the log may be on the same disk.
	m.cfg.Logger.Warn("the disk does not respond; this manager is waiting for it", "write", what)
	select {
	case <-done:
		m.cfg.Logger.Info("the disk responds again")
	case <-m.over:
	}
}

func (m *Member) addStalls(n int32) {
	m.peers.cut.Add(n)
	m.stalls.Add(n)
	pace.Signal(m.stallsChanged)
}

// Stalled reports whether this member has withdrawn from its group until a write returns.
func (m *Member) Stalled() bool { return m.stalls.Load() > 0 }

// within reports whether done closes in time.
func within(done <-chan struct{}, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-done:
		return true
	case <-t.C:
		return false
	}
}

// A follower can respond to heartbeats and still not get any entries, because of a
// bug in Raft or a problem with its disk. With another leader it may work.
const (
	lagTick  = 5 * time.Second
	lagLimit = 30 * time.Second
	lagPause = 10 * time.Minute // between two hand-overs
)

// lag watches the followers of a leader.
type lag struct {
	frozen map[raft.ServerID]frozen
	handed time.Time // when the leadership was last transferred
}

// frozen is a follower that lacks entries: since when, and its state then.
type frozen struct {
	since         time.Time
	match, commit uint64
}

// stuck returns a follower that responds but got no entries for a while, although
// the group committed some.
func (l *lag) stuck(now time.Time, commit uint64, servers []raft.Server, get func(raft.ServerID) (peer, bool)) (raft.Server, bool) {
	next := map[raft.ServerID]frozen{}
	defer func() { l.frozen = next }()
	for _, s := range servers {
		p, ok := get(s.ID)
		if !ok || p.installing || p.match >= commit || now.Sub(p.last) > lagTick {
			continue
		}
		f, before := l.frozen[s.ID]
		if !before || f.match != p.match {
			next[s.ID] = frozen{now, p.match, commit}
			continue
		}
		next[s.ID] = f
		if now.Sub(f.since) > lagLimit && commit > f.commit {
			return s, true
		}
	}
	return raft.Server{}, false
}

// watchGroup transfers the leadership if another member may lead better. It ends
// with ctx.
func (m *Member) watchGroup(ctx context.Context) {
	tick := time.NewTicker(lagTick)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			servers := m.configuration().Servers
			if len(servers) < 2 || m.alone() {
				continue
			}
			s, stuck := m.lag.stuck(now, m.raft.CommitIndex(), servers, m.peers.get)
			err := m.full()
			if stuck {
				err = fmt.Errorf("the manager on node %s is not receiving Raft log entries", s.Address)
			}
			if err == nil || now.Sub(m.lag.handed) < lagPause {
				continue
			}
			m.lag.handed = now
			m.cfg.Logger.WarnContext(ctx, "handing over leadership", "cause", err)
			if err := m.Transfer(ctx, ""); err != nil {
				m.cfg.Logger.WarnContext(ctx, "kept leadership", "err", err)
			}
		}
	}
}

package volumehost

import (
	"sync"
	"time"

	"skep/exec/volumes"
	rules "skep/store/volumes"
)

// shutdown is what a host remembers while its machine ends, or its node leaves the swarm.
type shutdown struct {
	// begun counts the calls of BeginShutdown that were not undone. It is guarded by [leases.leasing].
	begun int

	mu sync.Mutex
	// stopped has the entries of [rules.Shutdown.Stopped] that are not 0. They never change.
	stopped map[string]int64
	// lastStop is when the last of those entries was added.
	lastStop time.Time
}

// BeginShutdown notes that the machine is ending in order, or that the node leaves its swarm.
func (l *leases) BeginShutdown() {
	l.leasing.Lock()
	defer l.leasing.Unlock()
	l.shutdown.CompareAndSwap(nil, &shutdown{stopped: map[string]int64{}})
	l.shutdown.Load().begun++
}

// EndShutdown undoes one BeginShutdown, for a machine that keeps running after its node has left the swarm, or has failed
// to. A lease in which the shutdown was announced is replaced by the leader.
func (l *leases) EndShutdown() {
	l.leasing.Lock()
	defer l.leasing.Unlock()
	s := l.shutdown.Load()
	s.begun--
	if s.begun == 0 { // otherwise the machine has begun to shut down meanwhile
		l.shutdown.Store(nil)
	}
}

// ShutsDown reports whether the machine is ending. Nothing may then begin to write to a swarm volume.
func (l *leases) ShutsDown() bool { return l.shutdown.Load() != nil }

// Shutdown returns how far the writers of the homes have stopped, and tells the leases. It returns nil unless the machine
// is ending.
func (l *leases) Shutdown() *rules.Shutdown {
	s := l.shutdown.Load()
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	out := &rules.Shutdown{PowersOff: true, Stopped: map[string]int64{}}
	for _, home := range l.volumes.Held() {
		written, standalone := l.writersOf(home.Name)
		// A standalone container is stopped only after the node's process, so no sync can follow its last write.
		if home.Role != volumes.Home || standalone {
			continue
		}
		if !written && s.stopped[home.ID] == 0 {
			// If the clock was set back, an earlier snapshot must not pass for the last one.
			since := max(time.Now().UnixNano(), home.Sent+1)
			if l.dir.NoteStopped(home.ID, since) == nil {
				s.stopped[home.ID] = since
				s.lastStop = time.Now()
			}
		}
		out.Stopped[home.ID] = s.stopped[home.ID]
	}
	return out
}

// notBeforeStop returns the time for a snapshot of homes that was taken at the time taken. If the clock has been set back,
// their entries of [rules.Shutdown.Stopped] are in the future, and the last snapshot would seem to be missing writes.
func (l *leases) notBeforeStop(taken time.Time, homes []volumes.Held) time.Time {
	s := l.shutdown.Load()
	if s == nil {
		return taken
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	latest := taken.UnixNano()
	for _, home := range homes {
		hadWriters := s.stopped[home.ID] == 0 || taken.Before(s.lastStop)
		if hadWriters {
			return taken
		}
		latest = max(latest, s.stopped[home.ID])
	}
	return time.Unix(0, latest)
}

// writersOf reports whether anything writes to a volume, and whether a container that is no task does.
func (l *leases) writersOf(name string) (written, standalone bool) {
	for _, v := range l.volumes.Visits(name) {
		if v.Writes[name] {
			written = true
			standalone = standalone || v.Runs && !v.Task
		}
	}
	return written, standalone
}

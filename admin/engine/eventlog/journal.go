package eventlog

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/events"
)

// journalSize is the number of events that are kept.
const journalSize = 1024

// Journal keeps the last events and signals new ones. Each reader has its own
// position: a slow reader misses the oldest events and delays no other.
type Journal struct {
	mu sync.Mutex
	// ring holds the event of sequence n at n modulo its length; guarded by mu.
	ring [journalSize]events.Message
	// next is the sequence of the next event; guarded by mu.
	next uint64
	// changed closes at the next event; guarded by mu.
	changed chan struct{}
	// readers is the number of clients that follow.
	readers atomic.Int64
}

// NewJournal returns an empty journal.
func NewJournal() *Journal { return &Journal{changed: make(chan struct{})} }

// Publish adds an event. If they are missing, the time is now and the scope is "local".
func (j *Journal) Publish(m events.Message) {
	if m.TimeNano == 0 {
		now := time.Now()
		m.Time, m.TimeNano = now.Unix(), now.UnixNano()
	}
	if m.Scope == "" {
		m.Scope = "local"
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.ring[j.next%journalSize] = m
	j.next++
	close(j.changed)
	j.changed = make(chan struct{})
}

// from returns the kept events from sequence seq on, the sequence after them, and a
// channel that closes when there are more.
func (j *Journal) from(seq uint64) (ms []events.Message, next uint64, changed <-chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.next > journalSize {
		seq = max(seq, j.next-journalSize)
	}
	for ; seq < j.next; seq++ {
		ms = append(ms, j.ring[seq%journalSize])
	}
	return ms, j.next, j.changed
}

// end returns the sequence of the next event.
func (j *Journal) end() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.next
}

// Readers returns the number of clients that follow the journal.
func (j *Journal) Readers() int {
	return int(j.readers.Load())
}

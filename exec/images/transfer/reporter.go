package transfer

import (
	"encoding/json"
	"sync"
	"time"

	"github.com/moby/moby/api/types/jsonstream"
)

// reporter sends the progress of an operation to a client, one message at a time.
type reporter struct {
	mu sync.Mutex
	f  func(jsonstream.Message)
}

func newReporter(f func(jsonstream.Message)) *reporter {
	if f == nil {
		f = func(jsonstream.Message) {}
	}
	return &reporter{f: f}
}

func (t *reporter) send(m jsonstream.Message) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.f(m)
}

func (t *reporter) status(id, status string) {
	t.send(jsonstream.Message{ID: id, Status: status})
}

// line sends a line of text.
func (t *reporter) line(text string) {
	t.send(jsonstream.Message{Stream: text + "\n"})
}

// aux sends a value for programs.
func (t *reporter) aux(v any) {
	b, err := json.Marshal(v)
	if err != nil {
		return
	}
	raw := json.RawMessage(b)
	t.send(jsonstream.Message{Aux: &raw})
}

// bar reports the progress of one layer, ten times a second at most.
type bar struct {
	t       *reporter
	id      string
	status  string
	last    string // the status at the end, if not empty
	total   int64
	mu      sync.Mutex
	current int64
	sentAt  time.Time
}

func (t *reporter) bar(id, status string, total int64) *bar {
	return &bar{t: t, id: id, status: status, total: total}
}

// step adds bytes.
func (b *bar) step(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.current += n
	now := time.Now()
	end := b.current >= b.total
	if !end && now.Sub(b.sentAt) < 100*time.Millisecond {
		return
	}
	b.sentAt = now
	b.t.send(jsonstream.Message{
		ID: b.id, Status: b.status, Progress: &jsonstream.Progress{Current: b.current, Total: b.total},
	})
	if end && b.last != "" {
		b.t.status(b.id, b.last)
	}
}

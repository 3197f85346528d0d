package lease

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"
)

// maxPending is how many questions may wait for the confirmation of the leadership.
const maxPending = 4096

// dismissalLife is how long a dismissal is sent, and how long the home obeys one.
const dismissalLife = 3 * Interval

// Grantor is the leader's side of the leases. Each volume's home node keeps sending it questions, and it answers with a
// promise not to fail the volume over for [Length]. It remembers its last promises, so that the leader can tell when a
// lease has run out. A Grantor serves for one period of leadership.
type Grantor struct {
	keyOf func(volume string) []byte
	leads func(context.Context) error
	began time.Time

	mu sync.Mutex
	// last has the last promise, by the name of the lease's term.
	last map[string]lastPromise
}

type lastPromise struct {
	// at is zero before the first promise, and dismissed is the time of the last [Grantor.Dismiss].
	at, dismissed time.Time
	heard
}

// NewGrantor returns the grantor of a manager that has just begun to lead. keyOf returns the key of a
// volume's present term, or nil. leads fails unless a quorum confirms the leadership during the call.
func NewGrantor(keyOf func(volume string) []byte, leads func(context.Context) error) *Grantor {
	return &Grantor{keyOf: keyOf, leads: leads, began: time.Now(), last: map[string]lastPromise{}}
}

// Run answers questions until ctx ends.
func (g *Grantor) Run(ctx context.Context, listen Listener) error {
	var answering sync.WaitGroup
	defer answering.Wait()
	pending := make(chan struct{}, maxPending)
	return listen(ctx, func(question []byte, reply func([]byte)) {
		m, ok := decode(question, QuestionMagic)
		if !ok || !signedWith(question, g.keyOf(m.volume)) {
			return
		}
		select {
		case pending <- struct{}{}:
		default:
			return // it is asked again
		}
		answering.Go(func() {
			defer func() { <-pending }()
			if promise := g.promise(ctx, m, question); promise != nil {
				reply(promise)
			}
		})
	})
}

// promise returns the answer to a question, or nil. It answers only if a quorum confirms that this manager still leads,
// after the question has arrived. Any later leader then starts its wait after the home has started the lease, so it
// cannot fail over too early.
func (g *Grantor) promise(ctx context.Context, m message, question []byte) []byte {
	if g.leads(ctx) != nil {
		return nil
	}
	key := g.keyOf(m.volume)
	if !signedWith(question, key) {
		return nil // the term has ended meanwhile
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	name := TermOf(key)
	last := g.last[name]
	last.take(m)
	if m.isNotice() {
		g.last[name] = last
		return nil
	}
	last.at = time.Now()
	g.last[name] = last
	m.ByLeader = true
	if time.Since(last.dismissed) < dismissalLife {
		return m.sign(dismissalMagic, key)
	}
	return m.sign(promiseMagic, key)
}

// Dismiss asks the home to end a term now, in the answers of the next seconds. [Notice.Released] confirms it.
func (g *Grantor) Dismiss(term string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	last := g.last[term]
	last.dismissed = time.Now()
	g.last[term] = last
}

// Hearing returns how long ago this leader last made a promise for a term. If it has made none, the silence counts from
// when it began to lead, because an earlier leader may have made one just before.
func (g *Grantor) Hearing(term string, now time.Time) Hearing {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.last[term]
	return Hearing{Heard: p.Heard, Silence: now.Sub(cmp.Or(p.at, g.began)), Notice: p.Notice}
}

// Retain forgets the terms that have ended.
func (g *Grantor) Retain(present map[string]bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.last, func(term string, _ lastPromise) bool { return !present[term] })
}

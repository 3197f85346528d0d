package wire

import "runtime"

// Turns lets goroutines begin their work a few at a time. Go runs ready goroutines in order:
// if thousands of sessions have work at once, Raft's heartbeats wait behind all of it, and the
// leadership is lost.
type Turns chan struct{}

// NewTurns returns turns for one kind of work.
func NewTurns() Turns { return make(Turns, 16*runtime.GOMAXPROCS(0)) }

// Wait returns when the goroutines that were ready before have run. The caller holds nothing
// afterwards, so a slow connection delays no other.
func (t Turns) Wait() {
	t <- struct{}{}
	t.Pass()
}

// Pass is the rest of Wait, for a caller that has sent to t in a select.
func (t Turns) Pass() {
	runtime.Gosched()
	<-t
}

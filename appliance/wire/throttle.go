package wire

import "runtime"

// Turns lets goroutines begin their work a few at a time. Go runs ready goroutines in order:
// if thousands of sessions have work at once, Raft's heartbeats wait behind all of it, and the
// leadership is lost. Even their heartbeats are such work during a garbage collection, when
// each goroutine that allocates must first scan 64 KiB of the heap.
type Turns chan struct{}

// NewTurns returns turns for short work, such as the reading of a message.
func NewTurns() Turns { return make(Turns, 32*runtime.GOMAXPROCS(0)) }

// Wait returns when the goroutines that were ready before have run. The caller holds nothing
// afterwards, so a slow connection delays no other.
func (t Turns) Wait() {
	t <- struct{}{}
	runtime.Gosched()
	<-t
}

// LongTurns are for one kind of work that can wait, such as handshakes or assignments. Only a
// few goroutines at a time line up with the short work. So the more of that waits, the less
// long work begins, and heartbeats are answered in time.
type LongTurns struct {
	// Places has a value for each goroutine that has lined up.
	Places chan struct{}
	short  Turns
}

// Long returns turns that give way to t.
func (t Turns) Long() LongTurns { return LongTurns{make(chan struct{}, cap(t)/8), t} }

// Wait returns when the work may begin.
func (t LongTurns) Wait() {
	t.Places <- struct{}{}
	t.Pass()
}

// Pass is the rest of Wait, for a caller that has sent to Places in a select.
func (t LongTurns) Pass() {
	t.short.Wait()
	<-t.Places
}

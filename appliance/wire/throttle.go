package wire

import "runtime"

// Throttle keeps Go's run queue short when thousands of sessions have work at once.
//
// Go has no goroutine priorities: a goroutine that becomes runnable waits behind those that
// already are. If messages from 10,000 workers arrive together, the goroutine that sends Raft's
// heartbeats waits for all of their readers, and the leader can lose its lease. Even tiny
// messages cause this during a garbage collection, when each goroutine that allocates must first
// scan 64 KiB of the heap.
//
// A goroutine that serves a worker node therefore calls [Throttle.Wait] before each piece of work.
// While it waits, it is blocked on the channel and not in the run queue. Raft does not call Wait,
// so only about as many goroutines as the channel has capacity can be ahead of it. On a leader
// with 10,000 nodes and a million tasks, this cut the longest round trip over a local socket from
// 1.25 s to 0.36 s.
//
// Invariant: the channel holds one token for each goroutine that is yielding in [Throttle.Wait].
// Unlike with a semaphore, no token is held during the work itself. A goroutine that blocks on a
// slow connection thus delays no other, and there is nothing to release.
type Throttle chan struct{}

const (
	// tokensPerProcessor sets the capacity of a Throttle.
	tokensPerProcessor = 32
	// bulkDivisor is how many times smaller the capacity of a BulkThrottle is.
	bulkDivisor = 8
)

// NewThrottle returns a throttle for short work, such as reading one message.
func NewThrottle() Throttle { return make(Throttle, tokensPerProcessor*runtime.GOMAXPROCS(0)) }

// Wait blocks until it is the caller's turn.
func (t Throttle) Wait() {
	t <- struct{}{}
	// Go to the back of the run queue. The token is then held until the goroutines ahead have
	// run, so the busier the processors are, the more slowly new goroutines are admitted.
	runtime.Gosched()
	<-t
}

// BulkThrottle gives one kind of expensive work, such as TLS handshakes or computing
// assignments, a lower priority than the short work of a [Throttle].
//
// A Throttle serves goroutines in order of arrival. After an election, a worker's heartbeat would
// wait in it behind thousands of handshakes, and the worker could be declared down. So bulk work
// queues twice: first for one of a few tokens here, and then, holding that token, in the
// Throttle. When 10,000 goroutines each have 0.1 ms of bulk work, short work then waits at most
// 5 ms. With a single queue it waits 0.5 to 1 s.
type BulkThrottle struct {
	// Tokens is the first queue. A caller that must stay responsive while it waits sends to
	// Tokens in a select and then calls WaitWithToken. Other callers use Wait.
	//
	// Invariant: Tokens holds one token for each goroutine of this kind that is waiting in
	// shared. So at most cap(Tokens) of them are ahead of any short work there.
	Tokens chan struct{}

	// shared is the second queue, which short work enters directly.
	shared Throttle
}

// Bulk returns a new throttle whose work gives way to that of t.
func (t Throttle) Bulk() BulkThrottle {
	return BulkThrottle{Tokens: make(chan struct{}, cap(t)/bulkDivisor), shared: t}
}

// Wait blocks until it is the caller's turn.
func (b BulkThrottle) Wait() {
	b.Tokens <- struct{}{}
	b.WaitWithToken()
}

// WaitWithToken is Wait for a caller that has already sent a token to Tokens. It removes the token.
func (b BulkThrottle) WaitWithToken() {
	b.shared.Wait()
	<-b.Tokens
}

package wire_test

import (
	"runtime"
	"sync/atomic"
	"testing"

	"skep/appliance/wire"
)

func TestTurns_KeepTheRunQueueShort(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const sessions = 5000
	turns, start := wire.NewTurns(), make(chan struct{})
	var done atomic.Int64
	for range sessions {
		go func() {
			<-start
			turns.Wait()
			done.Add(1)
		}()
	}
	close(start)
	rounds := 0
	for ; done.Load() < sessions; rounds++ {
		runtime.Gosched()
	}
	if rounds < sessions/100 {
		t.Errorf("another goroutine ran %d times while %d sessions did", rounds, sessions)
	}
}

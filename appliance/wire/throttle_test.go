package wire_test

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"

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

func TestLongTurns_GiveWayToShortWork(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		const each = 2000
		short := wire.NewTurns()
		long := short.Long()
		for range cap(short) {
			short <- struct{}{}
		}
		var longDone, overtook atomic.Int64
		for range each {
			go func() {
				long.Wait()
				longDone.Add(1)
			}()
		}
		synctest.Wait()
		for range each {
			go func() {
				short.Wait()
				overtook.Store(longDone.Load())
			}()
		}
		synctest.Wait()
		for range cap(short) {
			<-short
		}
		synctest.Wait()
		if overtook.Load() > each/20 || longDone.Load() != each {
			t.Errorf("%d long turns came before the last short one, %d in all", overtook.Load(), longDone.Load())
		}
	})
}

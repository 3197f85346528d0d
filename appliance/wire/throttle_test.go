package wire_test

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"skep/appliance/wire"
)

func TestThrottle_KeepsTheRunQueueShort(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const sessions = 5000
	throttle := wire.NewThrottle()
	start := make(chan struct{})
	var done atomic.Int64
	for range sessions {
		go func() {
			<-start
			throttle.Wait()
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

func TestBulkThrottle_GivesWayToShortWork(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		const each = 2000
		short := wire.NewThrottle()
		bulk := short.Bulk()
		for range cap(short) { // block the throttle until all goroutines have queued
			short <- struct{}{}
		}
		var bulkDone, bulkBeforeLastShort atomic.Int64
		for range each {
			go func() {
				bulk.Wait()
				bulkDone.Add(1)
			}()
		}
		synctest.Wait()
		for range each {
			go func() {
				short.Wait()
				bulkBeforeLastShort.Store(bulkDone.Load())
			}()
		}
		synctest.Wait()
		for range cap(short) {
			<-short
		}
		synctest.Wait()
		if bulkBeforeLastShort.Load() > each/20 || bulkDone.Load() != each {
			t.Errorf("%d bulk turns came before the last short one, %d in all", bulkBeforeLastShort.Load(), bulkDone.Load())
		}
	})
}

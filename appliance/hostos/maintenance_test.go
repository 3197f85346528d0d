package hostos

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitAddresses_EndsWhenTheyHaveMovedOrCannot(t *testing.T) {
	for movedAfter, want := range map[time.Duration]time.Duration{0: 0, time.Second: time.Second, time.Hour: addressTimeout} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			n := &Maintenance{HasAddress: func() bool { return time.Since(began) < movedAfter }}
			if n.awaitAddresses(t.Context()); time.Since(began) != want {
				t.Errorf("moved after %v: waited %v, want %v", movedAfter, time.Since(began), want)
			}
		})
	}
}

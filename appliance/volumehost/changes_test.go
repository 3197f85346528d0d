package volumehost

import (
	"testing"
	"time"
)

func TestFreezeRest_KeepsTheTasksRunningForMostOfTheTime(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		// freezes follow each other at once.
		freezes []time.Duration
		rest    time.Duration
	}{
		"a first freeze":          {freezes: []time.Duration{time.Second}},
		"two long ones":           {freezes: []time.Duration{time.Second, time.Second}, rest: 24 * time.Second},
		"one slow freeze":         {freezes: []time.Duration{10 * ms, time.Second}, rest: 240 * ms},
		"one for another standby": {freezes: []time.Duration{10 * ms, 10 * ms, 10 * ms}, rest: 480 * ms},
		"many that took no rest":  {freezes: []time.Duration{10 * ms, 10 * ms, 10 * ms, 10 * ms, 10 * ms}, rest: 480 * ms},
	} {
		var r freezeRest
		now := time.Now()
		for _, frozen := range c.freezes {
			r = r.after(frozen, now)
		}
		if got := r.until.Sub(now); got != c.rest {
			t.Errorf("%s: the rest is %v, want %v", name, got, c.rest)
		}
	}
}

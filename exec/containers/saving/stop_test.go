package saving_test

import (
	"testing"
	"testing/synctest"
	"time"

	"skep/exec/containers/saving"
)

func TestAwait_WaitsOnlyWhileTheContainerWrites(t *testing.T) {
	const never = time.Hour
	for name, tt := range map[string]struct {
		writesFor, endsAfter, killedBy time.Duration
		impatient                      bool
		want                           saving.Outcome
		after                          time.Duration
	}{
		"it ends at once":        {endsAfter: time.Second, killedBy: never, want: saving.Ended, after: time.Second},
		"it saves for a minute":  {writesFor: 62 * time.Second, endsAfter: 62 * time.Second, killedBy: never, want: saving.Ended, after: 62 * time.Second},
		"it writes nothing":      {endsAfter: never, killedBy: never, want: saving.Idle, after: 10 * time.Second},
		"it saves, then hangs":   {writesFor: 22 * time.Second, endsAfter: never, killedBy: never, want: saving.Idle, after: 30 * time.Second},
		"it never stops writing": {writesFor: never, endsAfter: never, killedBy: never, want: saving.Writing, after: saving.Limit},
		"it has a timeout":       {writesFor: never, endsAfter: never, killedBy: never, impatient: true, want: saving.Writing, after: 10 * time.Second},
		"a second stop has less": {writesFor: never, endsAfter: never, killedBy: 17 * time.Second, want: saving.Writing, after: 17 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, kill := time.Now(), 10*time.Second
			stop := saving.Stop{
				Wait: func(early time.Duration) (bool, error) {
					time.Sleep(min(tt.endsAfter, kill-early) - time.Since(began))
					return time.Since(began) >= tt.endsAfter, nil
				},
				Watch: func() func() bool {
					from := time.Since(began)
					return func() bool { return from < tt.writesFor }
				},
				Postpone: func(until time.Time) bool {
					kill = min(until.Sub(began), tt.killedBy)
					return kill > time.Since(began)
				},
			}
			if tt.impatient {
				stop.Postpone = nil
			}
			if got, err := stop.Await(); err != nil || got != tt.want || time.Since(began) != tt.after {
				t.Errorf("%s: got %v, %v after %v; want %v after %v", name, got, err, time.Since(began), tt.want, tt.after)
			}
		})
	}
}

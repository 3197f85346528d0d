package treesync

import (
	"testing"
	"time"
)

func TestFreezes_RefuseOnlyWhatHasFailedOrIsHopeless(t *testing.T) {
	const limit, s = 10 * time.Second, time.Second
	failed := freezes{}.afterFailure(20*s, limit)
	for name, c := range map[string]struct {
		known     freezes
		rehearsal time.Duration
		tried     bool
	}{
		"the first":                           {freezes{}, 20 * s, true},
		"a hopeless first":                    {freezes{}, 80 * s, false},
		"as slow as one that has failed":      {failed, 18 * s, false},
		"clearly faster than that":            {failed, 12 * s, true},
		"after a hang that nothing foretold":  {freezes{}.afterFailure(s/10, limit), s / 10, true},
		"slow only while the writers run":     {freezes{}.afterSuccess(30*s, s), 80 * s, true},
		"after noise in a very short freeze":  {freezes{}.afterSuccess(s/1000, s/10), 5 * s, true},
		"grown past the limit since the last": {freezes{}.afterSuccess(8*s, 8*s), 12 * s, false},
	} {
		if got := c.known.predict(c.rehearsal); got <= limit != c.tried {
			t.Errorf("%s: predicted %s", name, got)
		}
	}
}

package backupspec

import "testing"

func TestShrunk_TellsALossFromOrdinaryChange(t *testing.T) {
	for name, c := range map[string]struct {
		before, now Content
		shrunk      bool
	}{
		"a new, empty volume":      {},
		"an emptied volume":        {before: Content{Size: 5}, shrunk: true},
		"a first dump of nothing":  {now: Content{Dump: true}, shrunk: true},
		"gzip's header alone":      {before: Content{Size: 1e6, Dump: true}, now: Content{Size: 20, Dump: true}, shrunk: true},
		"a recycled log":           {before: Content{Size: 1e9}, now: Content{Size: 4e8}},
		"a shorter line":           {before: Content{Size: 60}, now: Content{Size: 2}},
		"all small files are gone": {before: Content{Files: 900, Size: 1e9}, now: Content{Files: 1, Size: 9e8}, shrunk: true},
		"a dump after files":       {before: Content{Files: 900, Size: 1e9}, now: Content{Files: 1, Size: 1e6, Dump: true}},
	} {
		if got := c.now.Shrunk(c.before); got != c.shrunk {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

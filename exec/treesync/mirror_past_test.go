package treesync

import (
	"testing"

	"skep/exec/fstree"
)

func TestPast_ReachesFurtherBackIfTheChangesAreSmall(t *testing.T) {
	const snapshots = 700
	for ranges, want := range map[int]int{1: maxChanges, maxRanges / 100: 101, maxRanges: minChanges} {
		var p past
		written := make(fstree.Ranges, ranges)
		for number := 1; number <= snapshots; number++ {
			p = p.with(change{number: number, written: written})
		}
		if len(p.changes) != want || p.since != snapshots-want {
			t.Errorf("with %d ranges each, it has %d changes, all since %d; want %d", ranges, len(p.changes), p.since, want)
		}
	}
}

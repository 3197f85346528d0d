package treesync

import (
	"slices"

	"skep/exec/fstree"
)

// A copy may miss minChanges snapshots before a busy file has to be compared with it. Snapshots may come every second,
// and are small then, so it may miss up to maxChanges if they have at most maxRanges together.
const minChanges, maxChanges, maxRanges = 32, 600, 32 << 10

// past is what the last snapshots have changed in a file of a mirror. It is never changed, so views can share it.
type past struct {
	// since is the number of the oldest snapshot after which no change is missing.
	since   int
	changes []change
}

// change is what one snapshot, or several, did to a file.
type change struct {
	number int
	// written may differ from before, and checked was audited.
	written, checked fstree.Ranges
}

func (c change) ranges() int { return len(c.written) + len(c.checked) }

func (p past) with(c change) past {
	if c.ranges() == 0 {
		return p
	}
	ranges := 0
	for _, old := range p.changes {
		ranges += old.ranges()
	}
	for len(p.changes) >= maxChanges || len(p.changes) >= minChanges && ranges > maxRanges {
		ranges -= p.changes[0].ranges()
		p = past{max(p.since, p.changes[0].number), p.changes[1:]}
	}
	return past{p.since, slices.Concat(p.changes, []change{c})}
}

// after returns the sum of the changes after a snapshot, within a size. known is false if that was too long ago.
func (p past) after(number int, size int64) (all change, known bool) {
	for _, c := range p.changes {
		if c.number > number {
			all.written, all.checked = all.written.With(c.written), all.checked.With(c.checked)
		}
	}
	file := fstree.Between(0, size)
	return change{written: all.written.Within(file), checked: all.checked.Without(all.written).Within(file)}, number >= p.since
}

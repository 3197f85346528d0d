package restic

import (
	"cmp"
	"strconv"
	"time"
)

// A snapshot has the time of its node's clock, which may have been wrong. If only that time ordered the snapshots, one
// backup from a clock that was a year ahead would stay "the newest" for a year: restores would choose it, and retention
// would remove the later ones.
//
// So each snapshot has a position, which is after that of all snapshots that the repository had when it was made. The
// position is usually its time. If that would not put it last, a tag has the position instead. The time stays as it is,
// for users and for the rules of retention.

// positionTag is followed by a time in Unix nanoseconds.
const positionTag = "position="

func (s snapshotFile) position() time.Time {
	if nanos, err := strconv.ParseInt(s.tagged(positionTag), 10, 64); err == nil {
		return time.Unix(0, nanos)
	}
	return s.Time
}

// compareOrder sorts snapshots, the oldest first.
func compareOrder(a, b snapshotFile) int {
	return cmp.Or(a.position().Compare(b.position()), cmp.Compare(a.Path, b.Path))
}

// tagsToFollow returns the tags that put a snapshot with the time taken after all others, which are sorted.
func tagsToFollow(others []snapshotFile, taken time.Time) []string {
	if len(others) == 0 {
		return nil
	}
	last := others[len(others)-1].position()
	if taken.After(last) {
		return nil
	}
	return []string{positionTag + strconv.FormatInt(last.UnixNano()+1, 10)}
}

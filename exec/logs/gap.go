package logs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"skep/exec/logline"
)

// A container never waits for a reader that follows its log, so the rotation can delete files that the reader has not
// opened yet. The files have no serial numbers, so this file infers such a gap.

// fileClockLag is more than the kernel's coarse clock for files can be behind the stamps of records.
const fileClockLag = 20 * time.Millisecond

var errFellBehind = errors.New("lines may be missing here, because the log was rotated faster than it was read: raise the log options max-size or max-file")

// gapAfter returns a warning if lines may be missing between a deleted file and the oldest of parts, or else nil.
func gapAfter(deleted fs.FileInfo, parts []part) *logline.Line {
	oldest := parts[len(parts)-1]
	begins, err := time.Parse(stampLayout, firstStamp(oldest.f))
	if err != nil {
		begins = oldest.info.ModTime() // it has no record yet
	}
	// With max-file=1, each rotation deletes the file of a reader that keeps up, too. The record that causes the
	// rotation is stamped before it, and begins the next file. So only a file that begins later follows a gap.
	deletedAt := time.Unix(deleted.Sys().(*syscall.Stat_t).Ctim.Unix())
	if len(parts) == 1 && begins.Sub(deletedAt) <= fileClockLag {
		return nil
	}
	return new(logline.Warning(begins.Add(-time.Nanosecond), errFellBehind))
}

// trimmedFile is an empty file beside a log. Its time says when a file of the log was last deleted for room.
const trimmedFile = "trimmed"

var errTrimmed = errors.New("earlier lines were deleted, because the node's disk was nearly full; see 'skep system df'")

// gapBefore returns a warning if the file before the oldest was deleted for room, or else nil. The warning ends once all
// lines from that time have been rotated out.
func gapBefore(dir string, oldest part) *logline.Line {
	mark, err := os.Stat(filepath.Join(dir, trimmedFile))
	if err != nil {
		return nil
	}
	begins, err := time.Parse(stampLayout, firstStamp(oldest.f))
	if err != nil || begins.Sub(mark.ModTime()) > fileClockLag {
		return nil
	}
	return new(logline.Warning(begins.Add(-time.Nanosecond), errTrimmed))
}

// warn yields the warning of a gap, if there is one and the query selects it. It returns false if the caller has stopped.
func (r *reader) warn(gap *logline.Line, yield func(logline.Line, error) bool) bool {
	if gap == nil || !r.wants(*gap) {
		return true
	}
	return gap.Time.Before(r.q.Since) || yield(*gap, nil)
}

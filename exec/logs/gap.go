package logs

import (
	"errors"
	"io/fs"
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

package swarmapi

import (
	"bytes"
	"iter"
	"slices"

	"skep/admin/engine/httpapi"
)

// The log of a service is a merge of the logs of its tasks, each of which is ordered by time. The types in this file
// do that merge. A long line may come in several entries, which must not be interleaved with those of other tasks.

// logSource is one of the logs that are merged.
type logSource struct {
	next func() (httpapi.LogEntry, bool)
	stop func()
	// head is the next entry, which has been read but not passed on.
	head httpapi.LogEntry
	// inLine is set while the last entry that was passed on lacks the end of its line. ended is set when there are no
	// more entries.
	inLine, ended bool
}

func newLogSource(lines iter.Seq[httpapi.LogEntry]) *logSource {
	next, stop := iter.Pull(lines)
	return &logSource{next: next, stop: stop}
}

// advance reads the next entry into head.
func (s *logSource) advance() {
	head, ok := s.next()
	s.head, s.ended = head, !ok
}

// logSources are the logs that have not ended. Each has a valid head.
type logSources []*logSource

// first returns the index of the log whose head comes next.
func (all logSources) first() (i int) {
	for j, src := range all {
		// The rest of a line comes before anything else.
		if src.inLine || !all[i].inLine && src.head.Time.Before(all[i].head.Time) {
			i = j
		}
	}
	return i
}

// yieldFirst passes the next entry to yield, and drops its log if that has ended. It returns the result of yield.
func (all *logSources) yieldFirst(yield func(httpapi.LogEntry) bool) bool {
	i := all.first()
	src := (*all)[i]
	src.inLine = !bytes.HasSuffix(src.head.Text, []byte("\n"))
	if !yield(src.head) {
		return false
	}
	if src.advance(); src.ended {
		*all = slices.Delete(*all, i, i+1)
	}
	return true
}

func (all logSources) stop() {
	for _, src := range all {
		src.stop()
	}
}

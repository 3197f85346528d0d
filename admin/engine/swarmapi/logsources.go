package swarmapi

import (
	"bytes"
	"iter"
	"slices"

	"skep/admin/engine/httpapi"
)

// logSource is one of the logs that are merged.
type logSource struct {
	next func() (httpapi.LogEntry, bool)
	stop func()
	head httpapi.LogEntry
	// inLine is set while the last piece that was passed on lacks the end of its line.
	inLine, ended bool
}

func newLogSource(lines iter.Seq[httpapi.LogEntry]) *logSource {
	next, stop := iter.Pull(lines)
	return &logSource{next: next, stop: stop}
}

func (s *logSource) advance() {
	head, ok := s.next()
	s.head, s.ended = head, !ok
}

// logSources are logs that each have a head.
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

// yieldFirst passes the next line on, and returns what yield does.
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

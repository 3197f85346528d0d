package treesync

import (
	"errors"
	"slices"
	"time"

	"skep/exec/fstree"
)

// A write that the kernel did not report would damage every copy, and nobody would notice. So each snapshot also
// compares a slice of the files that were copied by reports, and a file's stamp is trusted only once all of it has been
// compared since its last change.

const (
	// auditPeriod is the time in which all is compared once, unless that takes more than auditRate bytes a second.
	auditPeriod = 24 * time.Hour
	auditRate   = 1 << 20
	// minSlice keeps the reads of an audit few.
	minSlice = 64 << 10
)

// errMissed ends a snapshot whose audit has found such a write. The mirror may lack others.
var errMissed = errors.New("the kernel did not report a write to the volume")

// audit is the progress in one file.
type audit struct {
	// at is where the next slice begins, and left how much has not been compared since the last change.
	at, left int64
	// credit is the bytes that are due.
	credit float64
	// doubted has differed. Its report may yet come, since the writers were running.
	doubted fstree.Ranges
}

// allotAudits gives each file its share for the time since the last call.
func (l *largeFiles) allotAudits(now time.Time) {
	var bytes int64
	for _, f := range l.byPath {
		bytes += f.audit.left
	}
	share := min(now.Sub(l.audited).Seconds()/max(auditPeriod.Seconds(), float64(bytes)/auditRate), 1)
	l.audited = now
	for _, f := range l.byPath {
		if f.audit.left > 0 {
			f.audit.credit += share * float64(f.size)
		}
	}
}

// slice returns what is due of a file of that size.
func (a *audit) slice(size int64) fstree.Ranges {
	length := int64(a.credit) / minSlice * minSlice
	if a.credit >= float64(size) {
		length = size
	}
	if a.at >= size {
		a.at = 0
	}
	return fstree.Between(a.at, min(a.at+length, size)).With(fstree.Between(0, a.at+length-size))
}

func (a *audit) advance(bytes, size int64) {
	a.at = (a.at + bytes) % max(size, 1)
	a.left, a.credit = max(a.left-bytes, 0), max(a.credit-float64(bytes), 0)
}

func (a *audit) doubt(from, to int64) { a.doubted.Insert(from, to) }

// explain ends the doubt about the blocks that a report touches.
func (a *audit) explain(reported fstree.Ranges) {
	a.doubted = slices.DeleteFunc(a.doubted, func(r fstree.Range) bool { return len(reported.Within(fstree.Ranges{r})) > 0 })
}

package walktest

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The ledger is the test's own account of the data that must exist. Each task runs writer.sh, which appends numbered
// lines, the records, to a file in its volume. It reports to the test what it found at its start ("open"), and each
// record once that is on the disk ("ack"). An acknowledged record is owed: Skep must not lose it, unless the test has
// destroyed its last disk or the operator has agreed to the loss (consent.go).

// writer is one run of a task. It continues the records that it finds. Two writers may continue from the same
// record, so the records of a volume form a tree, and each copy of the volume has one path from the root.
type writer struct {
	id, volume, machine, task string
	// base is the last record that it found.
	base record
	// acked has the times at which its records were acknowledged.
	acked []time.Time
	// owed is the number of its last record that must not be lost. It is below its last
	// acknowledged one if a disk was destroyed, or a finished episode gave records up.
	owed int
	// deposedBy is the writer that a failover has started in its place, if any.
	deposedBy *writer
	// onOlderDisk is set if its machine was among the ledger's olderDisks when it started.
	onOlderDisk bool
}

// record is the nth line of a volume. The zero record is the root: an empty volume.
type record struct {
	by *writer
	n  int
}

func (r record) String() string {
	if r.by == nil {
		return "no record"
	}
	return fmt.Sprintf("record %d (by %s on %s)", r.n, r.by.id, r.by.machine)
}

// last returns the last record that a writer has acknowledged, or else its base.
func (x *writer) last() record {
	if len(x.acked) == 0 {
		return x.base
	}
	return record{x, x.base.n + len(x.acked)}
}

// ackedAt returns the time at which r was acknowledged.
func (r record) ackedAt() time.Time { return r.by.acked[min(r.n-r.by.base.n, len(r.by.acked))-1] }

// holding is a set of records: for each writer, the number of the last one.
type holding map[*writer]int

// path returns the records of a volume that ends with r.
func (r record) path() holding {
	h := holding{}
	for ; r.by != nil; r = r.by.base {
		h[r.by] = r.n
	}
	return h
}

// follows reports whether a volume that ends with r has the record earlier.
func (r record) follows(earlier record) bool { return r.path()[earlier.by] >= earlier.n }

// text returns the file of a volume that ends with r.
func (r record) text() []byte {
	if r.by == nil {
		return nil
	}
	text := r.by.base.text()
	for n := r.by.base.n + 1; n <= r.n; n++ {
		text = AppendRecord(text, r.by.id, n)
	}
	return text
}

// RecordSize is the length of a record in bytes.
const RecordSize = 16

// AppendRecord appends a record in the form that writer.sh writes.
func AppendRecord(text []byte, writer string, n int) []byte {
	return fmt.Appendf(text, "%s %06d\n", writer, n)
}

// ledger is what the writers have reported, and what the operator has agreed to lose.
type ledger struct {
	writers  []*writer // in the order in which they were started, or settled on
	consents []*consent
	// standing returns the consent that a new writer has without a prompt, or nil. It may be nil.
	standing func(*writer) *consent
	// olderDisks are the machines that have started from an older disk since all were last repaired.
	olderDisks []string
}

// wentBack reports whether a machine has started from an older disk since all were last repaired.
func (l *ledger) wentBack() bool { return len(l.olderDisks) > 0 }

func (l *ledger) writer(id string) *writer {
	for _, x := range slices.Backward(l.writers) {
		if x.id == id {
			return x
		}
	}
	return nil
}

// parse returns the record of a line's two words, and false if no writer can have written it.
func (l *ledger) parse(id, number string) (record, bool) {
	x := l.writer(id)
	n, err := strconv.Atoi(number)
	return record{x, n}, err == nil && x != nil && n > x.base.n
}

// enter notes a writer's report, and returns the writer if it is a new one.
func (l *ledger) enter(report string, now time.Time) (*writer, error) {
	switch f := strings.Fields(report); {
	case len(f) >= 6 && f[0] == "open":
		x := &writer{id: f[1], volume: f[2], machine: f[3], task: f[4]}
		return x, l.open(x, f[5], f[6:])
	case len(f) == 3 && f[0] == "torn":
		return nil, violated(oneInstant, "the task of %s on %s has found a table that lacks some of its last records", f[1], f[2])
	case len(f) == 3 && f[0] == "ack":
		if r, ok := l.parse(f[1], f[2]); ok && r.n == r.by.last().n+1 {
			r.by.acked = append(r.by.acked, now)
			r.by.owed = r.n
			if heir := r.by.deposedBy; heir != nil {
				return nil, violated(oneHome, "%v of %s is acknowledged after the failover to %s", r, heir.volume, heir.machine)
			}
			return nil, nil
		}
	}
	return nil, fmt.Errorf("a writer has reported %q", report)
}

// open notes a writer that has found a file with this checksum and last line.
func (l *ledger) open(x *writer, sum string, lastLine []string) error {
	known := len(lastLine) == 0
	if len(lastLine) == 2 {
		x.base, known = l.parse(lastLine[0], lastLine[1])
	}
	foreign := x.base.by != nil && x.base.by.volume != x.volume
	if !known || foreign || sum != fmt.Sprintf("%x", sha256.Sum256(x.base.text())) {
		return violated(keptRecords, "the task of %s on %s has found records that the volume never had; the last is %q", x.volume, x.machine, lastLine)
	}
	x.onOlderDisk = slices.Contains(l.olderDisks, x.machine)
	err := l.inherit(x)
	l.writers = append(l.writers, x)
	return err
}

// latest returns the writer of a volume that was last started or settled on, or nil.
func (l *ledger) latest(volume string) *writer {
	for _, x := range slices.Backward(l.writers) {
		if x.volume == volume {
			return x
		}
	}
	return nil
}

// lacking returns, for each writer of a volume, the first record that is owed and is not in h.
func (l *ledger) lacking(volume string, h holding) (list []record) {
	for _, x := range l.writers {
		if has := max(h[x], x.base.n); x.volume == volume && has < x.owed {
			list = append(list, record{x, has + 1})
		}
	}
	return list
}

// missed returns the records that a writer lacks although nobody has agreed to that.
func (l *ledger) missed(x *writer) []record {
	return slices.DeleteFunc(l.lacking(x.volume, x.last().path()), func(r record) bool {
		return slices.ContainsFunc(l.consents, func(c *consent) bool { return c.covers(r) })
	})
}

// destroyed writes off the records that were lost with a disk. left has those that remain on any disk.
func (l *ledger) destroyed(left holding) {
	for _, x := range l.writers {
		x.owed = min(x.owed, left[x])
	}
}

// settle is called when a volume works again after faults, with its one writer. From now on exactly the records in
// that writer's file are owed, and earlier consents no longer count.
func (l *ledger) settle(serving *writer) {
	path := serving.last().path()
	for _, x := range l.writers {
		if x.volume == serving.volume {
			x.owed = min(path[x], x.last().n)
		}
	}
	l.consents = slices.DeleteFunc(l.consents, func(c *consent) bool { return c.volume == serving.volume })
	// A writer that started later may have been stopped in favour of this one.
	l.writers = append(slices.DeleteFunc(l.writers, func(x *writer) bool { return x == serving }), serving)
}

// mark is how many records each writer had acknowledged at some time.
type mark map[*writer]int

func (l *ledger) mark() mark {
	m := mark{}
	for _, x := range l.writers {
		m[x] = len(x.acked)
	}
	return m
}

// active returns the writers of a volume that have acknowledged at least n records since a mark.
func (l *ledger) active(volume string, since mark, n int) (list []*writer) {
	for _, x := range l.writers {
		if x.volume == volume && len(x.acked)-since[x] >= n {
			list = append(list, x)
		}
	}
	return list
}

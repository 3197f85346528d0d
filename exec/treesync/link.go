package treesync

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"time"
	"unicode"

	"golang.org/x/sys/unix"

	"skep/store/errkind"
)

// protocolVersion is what this version speaks. A sender names the oldest and the newest that it can.
const protocolVersion = 1

// farewell is how long a side that has failed tries to tell the other why, or to hear why.
const farewell = 2 * time.Second

// hello is the first record of a sender.
type hello struct {
	Oldest, Newest int
	Source         string
	Live           bool
	Note           []byte
	Key            [KeySize]byte
	// State is the snapshot that the sync sends, if it is of a mirror.
	State state `json:",omitzero"`
}

// welcome is the answer to hello.
type welcome struct {
	Version int
	// State is the snapshot that the copy has.
	State state `json:",omitzero"`
}

// peerError is what the other side has failed with.
type peerError struct{ error }

func (e peerError) Unwrap() error { return e.error }

// link is one side of a connection. One goroutine may read while another writes.
type link struct {
	*RecordWriter

	reader *RecordReader
	in     *inflow
	out    *outflow
	cancel context.CancelFunc
	peer   string
}

func newLink(ctx context.Context, conn io.ReadWriter, peer string, bytesPerSecond int64) *link {
	// The limiter would fail early at a deadline that it can see.
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, cancel)
	l := &link{in: newInflow(life, conn), out: newOutflow(life, conn, bytesPerSecond), peer: peer}
	l.RecordWriter, l.reader = NewRecordWriter(l.out), NewRecordReader(l.in)
	l.cancel = func() {
		stop()
		cancel()
	}
	return l
}

// next returns the next record, or the failure of the other side.
func (l *link) next() (*Record, error) {
	r, err := l.reader.Next()
	if err != nil || r.Kind != KindFail {
		return r, err
	}
	message := strings.Map(printable, string(r.Data[:min(len(r.Data), 2000)]))
	if r.Flag {
		return nil, peerError{errkind.Errorf(ErrNoRoom, "the %s: %s", l.peer, message)}
	}
	return nil, peerError{errors.New("the " + l.peer + ": " + message)}
}

func printable(r rune) rune {
	if unicode.IsPrint(r) {
		return r
	}
	return ' '
}

func (l *link) expect(kind Kind) (*Record, error) {
	r, err := l.next()
	if err == nil && r.Kind != kind {
		return nil, r.Unexpected()
	}
	return r, err
}

func (l *link) send(r *Record) error {
	defer l.out.flush()
	return l.Put(r)
}

func (l *link) sendJSON(kind Kind, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return l.send(&Record{Kind: kind, Data: data})
}

func (l *link) readJSON(kind Kind, value any) error {
	r, err := l.expect(kind)
	if err == nil && json.Unmarshal(r.Data, value) != nil {
		return r.Unexpected()
	}
	return err
}

// close ends a sync that has had this outcome, and returns the error that explains it best.
// If another goroutine writes, quiet waits for its end.
func (l *link) close(ctx context.Context, err error, quiet func()) error {
	defer l.cancel()
	defer time.AfterFunc(farewell, l.cancel).Stop()
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		err = errkind.Errorf(ErrNoRoom, "%w", err)
	}
	switch _, told := errors.AsType[peerError](err); {
	case err == nil:
		l.out.finish()
		return nil
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case errors.Is(err, errBroken):
		err = l.lastWords(err)
	case !told:
		go func() { _, _ = io.Copy(io.Discard, l.in) }() // The other side reads only while it can write.
		quiet()
		_ = l.Put(&Record{Kind: KindFail, Flag: errors.Is(err, ErrNoRoom), Data: []byte(err.Error())})
		l.out.finish()
	}
	l.cancel()
	quiet()
	return err
}

// lastWords looks for the reason why the other side has hung up.
func (l *link) lastWords(otherwise error) error {
	for {
		_, err := l.next()
		if _, told := errors.AsType[peerError](err); told {
			return err
		}
		if err != nil {
			return otherwise
		}
	}
}

// meter reports progress, at most ten times a second.
type meter struct {
	report      func(done, total int64)
	done, total int64
	last        time.Time
}

func (m *meter) add(bytes int64) {
	m.done = min(m.done+bytes, m.total)
	if m.report != nil && time.Since(m.last) >= 100*time.Millisecond {
		m.last = time.Now()
		m.report(m.done, m.total)
	}
}

func (m *meter) finish() {
	m.last = time.Time{}
	m.add(m.total - m.done)
}

package treesync

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"

	"skep/exec/fstree"
)

// SendOptions are the options of Send.
type SendOptions struct {
	// Source identifies the directory, such as by node, volume and epoch. The receiver trusts the
	// stamps of its last sync only for the same source.
	Source string
	// View, if set, is read in place of the directory, of whose mirror it is.
	View *View
	// Mirror, if set, is that of a directory that nothing writes to. If the receiver has one of its snapshots, the sync
	// takes one more and sends that, which saves the comparison of large files.
	Mirror *Mirror
	// Live says that the tree may change meanwhile. The copy is not whole afterwards, and a whole
	// one refuses. Otherwise no process may have a file open for writing, or mapped.
	Live bool
	// Note commits with the sync. It has 1 to 4096 bytes, and is ignored if Live is set.
	Note []byte
	// Rate is in bytes per second; 0 is no limit.
	Rate int64
	// Progress, if set, takes the bytes that have been compared or sent, of how many.
	Progress func(done, total int64)
}

// Send makes one sync with a Receive at the other end of conn, and returns its error too. An error
// of the kind errdefs.ErrUnavailable means that the connection broke. The caller closes conn
// afterwards, which ends a read that may still be waiting.
func Send(ctx context.Context, conn io.ReadWriter, dir string, o SendOptions) (Result, error) {
	s := &sender{link: newLink(ctx, conn, "receiver", o.Rate), meter: meter{report: o.Progress}}
	result, err := s.run(ctx, dir, o)
	if o.View != nil && errors.Is(err, ErrChanged) {
		// An idle file has changed since the snapshot. The caller decides whether that is worth a report, so the receiver
		// is not given a reason that it would report.
		s.cancel()
		return result, err
	}
	return result, s.close(ctx, err, func() {})
}

type sender struct {
	*link

	origin origin
	hasher Hasher
	meter  meter
	buf    []byte
}

func (s *sender) run(ctx context.Context, dir string, o SendOptions) (result Result, err error) {
	tree, err := fstree.OpenRoot(dir)
	if err != nil {
		return Result{}, err
	}
	defer tree.Close()
	theirs, err := s.greet(tree, o)
	if err != nil {
		return Result{}, err
	}
	if o.Mirror != nil {
		if o.View = o.Mirror.shortcutFrom(ctx, theirs); o.View != nil {
			defer o.View.Close()
		}
	}
	if s.origin = (treeOrigin{tree, o.Live}); o.View != nil {
		s.origin = newViewOrigin(o.View, theirs)
	}
	if err = s.list(ctx); err != nil {
		return Result{}, err
	}
	s.buf = make([]byte, fstree.SpanSize)
	if err = EachRecord(s.next, func(want *Record) error { return s.answer(ctx, want) }); err != nil {
		return Result{}, err
	}
	s.out.flush()
	if err = s.readJSON(KindEnd, &result); err != nil {
		return Result{}, err
	}
	s.meter.finish()
	return result, nil
}

// greet returns the snapshot that the receiver has, if any.
func (s *sender) greet(tree *fstree.Root, o SendOptions) (theirs state, err error) {
	h := hello{Oldest: protocolVersion, Newest: protocolVersion, Live: o.Live}
	if !o.Live {
		h.Note = o.Note
	}
	if o.View != nil {
		h.State = o.View.state
	}
	if err = checkNote(h.Note, h.Live); err != nil {
		return theirs, err
	}
	if h.Source, err = identify(tree, o.Source); err != nil {
		return theirs, err
	}
	_, _ = rand.Read(h.Key[:]) // It never fails.
	if s.hasher, err = NewHasher(h.Key); err != nil {
		return theirs, err
	}
	if err = s.sendJSON(KindHeader, h); err != nil {
		return theirs, err
	}
	var w welcome
	if err = s.readJSON(KindHeader, &w); err == nil && w.Version != protocolVersion {
		return theirs, fmt.Errorf("the receiver has chosen the unknown version %d of the protocol", w.Version)
	}
	return w.State, err
}

func (s *sender) list(ctx context.Context) error {
	err := s.origin.list(ctx, s)
	if err != nil {
		return err
	}
	if err = s.send(&Record{Kind: KindEnd}); err != nil {
		return err
	}
	planned, err := s.expect(KindPlanned)
	if err != nil {
		return err
	}
	s.meter.total = planned.Length
	s.meter.add(0)
	return nil
}

// answer sends the entry that the receiver wants as it is now, and the blocks that it lacks.
func (s *sender) answer(ctx context.Context, want *Record) error {
	if want.Kind != KindCreate && want.Kind != KindUpdate {
		return want.Unexpected()
	}
	f, err := s.origin.open(want)
	if err != nil {
		return err
	}
	theirs := &sums{link: s.link, ended: !hasSums(want)}
	if f == nil {
		err = s.Put(&Record{Kind: KindRemove, Entry: want.Entry})
	} else {
		defer f.content.Close()
		err = s.file(ctx, want.Kind, f, theirs)
	}
	if err != nil {
		return err
	}
	return theirs.drain()
}

func (s *sender) file(ctx context.Context, kind Kind, f *offer, theirs *sums) error {
	err := s.Put(&Record{Kind: kind, Entry: f.entry, Flag: f.settled})
	if err == nil {
		err = f.content.SpansOf(s.buf, f.checks, s.check)
	}
	if err != nil {
		return err
	}
	err = f.content.SpansOf(s.buf, f.parts, func(span fstree.Span) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return s.span(span, theirs)
	})
	if err == nil && f.still != nil {
		err = checkStill(f.still)
	}
	if err != nil {
		return err
	}
	s.meter.add(max(f.entry.Used-f.parts.Bytes(), 0))
	return s.Put(&Record{Kind: KindEnd})
}

func (s *sender) check(span fstree.Span) error {
	if span.Data == nil {
		return nil
	}
	return s.Put(&Record{Kind: KindCheck, Offset: span.Offset, Length: span.Length, Sum: s.hasher.Append(nil, span.Offset, span.Data)})
}

func (s *sender) span(span fstree.Span, theirs *sums) error {
	if span.Data == nil {
		return s.Put(&Record{Kind: KindHole, Offset: span.Offset, Length: span.Length})
	}
	defer s.meter.add(span.Length)
	var buf [SumSize]byte
	differs := func(offset int64, block []byte) bool {
		sum := theirs.at(offset)
		return sum == nil || !bytes.Equal(sum, s.hasher.Append(buf[:0], offset, block))
	}
	return span.Runs(differs, func(offset int64, data []byte) error {
		if theirs.err != nil {
			return theirs.err
		}
		return s.Put(&Record{Kind: KindData, Offset: offset, Data: data, Sum: s.hasher.Append(buf[:0], offset, data)})
	})
}

package treesync

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"

	"skep/exec/fstree"
)

// SendOptions are the options of Send.
type SendOptions struct {
	// Source identifies the directory, such as by node, volume and epoch. The receiver trusts the
	// stamps of its last round only for the same source.
	Source string
	// Original is set if the directory is a mirror, and is the directory that it shows. The receiver
	// then remembers the original's stamps, so a later round from there skips what has not changed.
	Original string
	// Live says that the tree may change meanwhile. The copy is not whole afterwards, and a whole
	// one refuses. Otherwise no process may have a file open for writing, or mapped.
	Live bool
	// Note commits with the round. It has 1 to 4096 bytes, and is ignored if Live is set.
	Note []byte
	// Rate is in bytes per second; 0 is no limit.
	Rate int64
	// Progress, if set, takes the bytes that have been compared or sent, of how many.
	Progress func(done, total int64)
}

// Send makes one round with a Receive at the other end of conn, and returns its error too. An error
// of the kind errdefs.ErrUnavailable means that the connection broke. The caller closes conn
// afterwards, which ends a read that may still be waiting.
func Send(ctx context.Context, conn io.ReadWriter, dir string, o SendOptions) (Result, error) {
	s := &sender{link: newLink(ctx, conn, "receiver", o.Rate), live: o.Live, meter: meter{report: o.Progress}}
	result, err := s.run(ctx, dir, o)
	return result, s.close(ctx, err, func() {})
}

type sender struct {
	*link

	live   bool
	tree   *fstree.Root
	hasher Hasher
	meter  meter
	buf    []byte
	// mirror is nil unless the tree is one.
	mirror *mirrored
}

func (s *sender) run(ctx context.Context, dir string, o SendOptions) (result Result, err error) {
	if s.tree, err = fstree.OpenRoot(dir); err != nil {
		return Result{}, err
	}
	defer s.tree.Close()
	if o.Original != "" {
		if s.mirror, err = openMirrored(dir, o.Original, o.Source); err != nil {
			return Result{}, err
		}
		defer s.mirror.close()
	}
	if err = s.greet(o); err != nil {
		return Result{}, err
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

func (s *sender) greet(o SendOptions) (err error) {
	h := hello{Oldest: protocolVersion, Newest: protocolVersion, Live: o.Live}
	if !o.Live {
		h.Note = o.Note
	}
	if err = checkNote(h.Note, h.Live); err != nil {
		return err
	}
	if s.mirror != nil {
		h.Source = s.mirror.identity
	} else if h.Source, err = identify(s.tree, o.Source); err != nil {
		return err
	}
	_, _ = rand.Read(h.Key[:]) // It never fails.
	if s.hasher, err = NewHasher(h.Key); err != nil {
		return err
	}
	if err = s.sendJSON(KindHeader, h); err != nil {
		return err
	}
	var w welcome
	if err = s.readJSON(KindHeader, &w); err == nil && w.Version != protocolVersion {
		return fmt.Errorf("the receiver has chosen the unknown version %d of the protocol", w.Version)
	}
	return err
}

func (s *sender) list(ctx context.Context) error {
	err := walk(ctx, s.tree, func(e *fstree.Entry) error {
		if s.mirror != nil {
			e, _ = restamp(e, s.mirror.listing)
		}
		return s.Put(&Record{Kind: KindListed, Entry: e})
	})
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
	node, err := openSource(s.tree, want.Entry)
	if err != nil {
		return err
	}
	theirs := &sums{link: s.link, ended: !hasSums(want)}
	if node == nil {
		err = s.Put(&Record{Kind: KindRemove, Entry: want.Entry})
	} else {
		defer node.Close()
		err = s.file(ctx, want.Kind, node, theirs)
	}
	if err != nil {
		return err
	}
	return theirs.drain()
}

func (s *sender) file(ctx context.Context, kind Kind, node *fstree.Node, theirs *sums) error {
	entry, settled, err := s.describe(node)
	if err != nil {
		return err
	}
	if err = s.Put(&Record{Kind: kind, Entry: entry, Flag: settled}); err != nil {
		return err
	}
	err = node.Spans(s.buf, func(span fstree.Span) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return s.span(span, theirs)
	})
	if err == nil && !s.live {
		err = checkStill(node)
	}
	if err != nil {
		return err
	}
	return s.Put(&Record{Kind: KindEnd})
}

// describe returns the entry of a file for the receiver, and whether that may remember its stamp.
func (s *sender) describe(node *fstree.Node) (e *fstree.Entry, settled bool, err error) {
	if s.mirror != nil {
		e, settled = restamp(node.Entry, s.mirror.answering)
		return e, settled, nil
	}
	settled, err = node.Settled(s.live)
	return node.Entry, settled, err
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

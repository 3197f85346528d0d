package treesync

import (
	"context"
	"math"

	"skep/exec/fstree"
)

// hasSums reports whether the request for a step is followed by sums and an End.
func hasSums(step *Record) bool {
	wantsChanges := step.Flag
	return step.Kind == KindUpdate && step.Entry.IsRegular() && !wantsChanges
}

// asker sends the receiver's requests, without waiting for answers.
type asker struct {
	link   *link
	tree   *fstree.Root
	hasher Hasher
	buf    []byte
	// hashed counts the bytes whose sums the sender has not been given yet.
	hashed int64
}

func ask(ctx context.Context, l *link, dir string, steps *RecordReader, hasher Hasher) error {
	tree, err := fstree.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer tree.Close()
	a := &asker{link: l, tree: tree, hasher: hasher, buf: make([]byte, fstree.SpanSize)}
	if err = EachRecord(steps.Next, func(step *Record) error { return a.step(ctx, step) }); err != nil {
		return err
	}
	return l.send(&Record{Kind: KindEnd})
}

func (a *asker) step(ctx context.Context, step *Record) error {
	needsContent := step.Kind == KindCreate || step.Kind == KindUpdate
	if ctx.Err() != nil || !needsContent {
		return ctx.Err()
	}
	if !hasSums(step) {
		return a.link.Put(step)
	}
	// The file is opened before it is asked for, since the answer changes it.
	node, err := a.tree.Open(step.Entry.Path)
	if err != nil {
		return err
	}
	defer node.Close()
	if err = a.link.Put(step); err != nil {
		return err
	}
	if err = node.Spans(a.buf, func(span fstree.Span) error { return a.span(ctx, span) }); err != nil {
		return err
	}
	return a.link.Put(&Record{Kind: KindEnd})
}

func (a *asker) span(ctx context.Context, span fstree.Span) error {
	if ctx.Err() != nil || span.Data == nil {
		return ctx.Err()
	}
	all := make([]byte, 0, fstree.SpanSize/fstree.BlockSize*SumSize)
	for offset, block := range span.Blocks() {
		all = a.hasher.Append(all, offset, block)
	}
	if a.hashed += span.Length; a.hashed >= 4<<20 {
		a.hashed = 0
		a.link.out.flush()
	}
	return a.link.Put(&Record{Kind: KindSums, Offset: span.Offset, Data: all})
}

// sums reads the receiver's sums of one file, as the sender gets to their blocks.
type sums struct {
	link  *link
	ended bool
	err   error
	// rest begins with the sum of the block at offset.
	offset int64
	rest   []byte
}

// at returns the sum of the block that begins at an offset, or nil. Offsets must ascend.
func (s *sums) at(offset int64) []byte {
	for !s.ended {
		switch {
		case len(s.rest) < SumSize:
			s.read()
		case s.offset == offset:
			return s.rest[:SumSize]
		case s.offset > offset:
			return nil
		default:
			s.offset += fstree.BlockSize - s.offset%fstree.BlockSize
			s.rest = s.rest[SumSize:]
		}
	}
	return nil
}

func (s *sums) read() {
	r, err := s.link.next()
	switch {
	case err != nil:
		s.ended, s.err = true, err
	case r.Kind == KindEnd:
		s.ended = true
	case r.Kind != KindSums || r.Offset > math.MaxInt64-int64(len(r.Data)):
		s.ended, s.err = true, r.Unexpected()
	default:
		s.offset, s.rest = r.Offset, r.Data
	}
}

func (s *sums) drain() error {
	for !s.ended {
		s.read()
	}
	return s.err
}

package treesync

import (
	"context"

	"skep/exec/fstree"
)

// origin is what a sender reads: the tree itself, or a view of its mirror.
type origin interface {
	// list puts a record of the kind Listed for each entry.
	list(ctx context.Context, to Sink) error
	// open returns the file of a request, or nil if it has vanished. Requests come in the order of the list.
	open(want *Record) (*offer, error)
}

// offer is an open file of an origin.
type offer struct {
	entry *fstree.Entry
	// settled says that the receiver may remember the stamp.
	settled bool
	content fstree.Content
	// parts is what the receiver may lack, and checks what it is to verify of the rest.
	parts, checks fstree.Ranges
	// still is nil, or the file that must not have changed afterwards.
	still *fstree.Node
}

// treeOrigin is the tree itself.
type treeOrigin struct {
	tree *fstree.Root
	live bool
}

func (o treeOrigin) list(ctx context.Context, to Sink) error {
	return walk(ctx, o.tree, func(e *fstree.Entry) error { return to.Put(&Record{Kind: KindListed, Entry: e}) })
}

func (o treeOrigin) open(want *Record) (*offer, error) {
	node, err := openSource(o.tree, want.Entry)
	if node == nil {
		return nil, err
	}
	f := &offer{entry: node.Entry, content: node, parts: fstree.Between(0, node.Size)}
	if !o.live {
		f.still = node
	}
	if f.settled, err = node.Settled(o.live); err != nil {
		node.Close()
		return nil, err
	}
	return f, nil
}

// viewOrigin is a view. It shows the stamps of the original files where the mirror knows them, so that a later sync from
// the tree itself, such as the last of a move, skips what has not changed.
type viewOrigin struct {
	view *View
	// theirs is the snapshot that the receiver has.
	theirs state
	// rest is the listing after the last request.
	rest *RecordReader
}

func newViewOrigin(v *View, theirs state) viewOrigin { return viewOrigin{v, theirs, v.listing.Read()} }

// changes returns what has happened to a file since the receiver's snapshot, if that is known.
func (o viewOrigin) changes(e *fstree.Entry) (c change, known bool) {
	p, remembered := o.view.pasts[e.Path]
	if !remembered || !o.view.state.follows(o.theirs) {
		return c, false
	}
	return p.after(o.theirs.Number, e.Size)
}

func (o viewOrigin) list(ctx context.Context, to Sink) error {
	return EachRecord(o.view.listing.Read().Next, func(r *Record) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if r.Flag {
			r.Entry.Stamp = r.Local
		}
		_, known := o.changes(r.Entry)
		return to.Put(&Record{Kind: KindListed, Entry: r.Entry, Flag: known})
	})
}

func (o viewOrigin) open(want *Record) (*offer, error) {
	listed, err := o.find(want)
	if err != nil {
		return nil, err
	}
	f := &offer{settled: listed.Flag, parts: fstree.Between(0, listed.Entry.Size)}
	if c, known := o.changes(listed.Entry); known && want.Flag {
		f.parts, f.checks = c.written, c.checked
	}
	if f.entry, f.content, err = o.view.Open(listed.Entry); err != nil {
		return nil, err
	}
	if listed.Flag {
		f.entry.Stamp = listed.Local
	}
	return f, nil
}

func (o viewOrigin) find(want *Record) (*Record, error) {
	for {
		r, err := o.rest.Next()
		switch {
		case err != nil:
			return nil, err
		case r.Kind == KindEnd:
			return nil, want.Unexpected()
		case r.Entry.Path == want.Entry.Path:
			return r, nil
		}
	}
}

package treesync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"skep/exec/fstree"
)

// ReceiveOptions are the options of Receive.
type ReceiveOptions struct {
	// Reserve is the room that must stay free. 0 means the reserve that Room leaves; negative, none.
	Reserve int64
	// Accept, if set, sees the sender's note, which is empty in a live sync, before anything is
	// changed. It may refuse.
	Accept func(note []byte) error
	// Keep is that of [ReplicaOptions].
	Keep *Keeping
	// Dry ends the sync after its plan has been checked for room. It changes nothing,
	// so the sender may be live although the copy is whole.
	Dry bool
	// Progress is as for Send.
	Progress func(done, total int64)
}

// Receive makes dir, whose parent must exist, equal to the tree of a Send at the other end of
// conn. It calls Recover first. If it fails, a copy that was whole is whole after Recover, with the
// old note or the new one. The caller closes conn afterwards, as after Send.
func Receive(ctx context.Context, conn io.ReadWriter, dir string, o ReceiveOptions) (Result, error) {
	r := &receiver{link: newLink(ctx, conn, "sender", 0), dir: dir, meter: meter{report: o.Progress}}
	work, stop := context.WithCancel(ctx)
	result, err := r.run(work, o)
	stop()
	err = r.close(ctx, err, r.asking.Wait)
	if r.sync != nil {
		r.sync.Close()
	}
	return result, err
}

type receiver struct {
	*link

	dir    string
	hello  hello
	whole  bool
	sync   *Sync
	hasher Hasher
	asking sync.WaitGroup
	meter  meter
	sent   int64
}

func (r *receiver) run(ctx context.Context, o ReceiveOptions) (Result, error) {
	if err := r.greet(o); err != nil {
		return Result{}, err
	}
	if err := r.plan(ctx, o); err != nil {
		return Result{}, err
	}
	if o.Dry { // it asks for no file
		return Result{}, errors.Join(r.send(&Record{Kind: KindEnd}), r.sendJSON(KindEnd, Result{}))
	}
	if err := r.transfer(ctx); err != nil {
		return Result{}, err
	}
	r.asking.Wait()
	r.meter.finish()
	result := Result{Totals: r.sync.Totals, Note: r.hello.Note, Sent: r.sent}
	_ = r.sendJSON(KindEnd, result) // The sync has committed, whether or not the sender hears of it.
	return result, nil
}

func (r *receiver) greet(o ReceiveOptions) error {
	h := &r.hello
	if err := r.readJSON(KindHeader, h); err != nil {
		return err
	}
	if h.Oldest > protocolVersion || h.Newest < protocolVersion {
		return fmt.Errorf("the sender supports versions %d to %d of the sync protocol, but this node uses version %d; update the older node", h.Oldest, h.Newest, protocolVersion)
	}
	err := checkNote(h.Note, h.Live)
	if err == nil && o.Accept != nil {
		err = o.Accept(h.Note)
	}
	if err != nil {
		return err
	}
	note, err := Recover(r.dir)
	if err != nil {
		return err
	}
	r.whole = len(note) > 0
	writesLive := h.Live && !o.Dry
	if r.whole && writesLive {
		return errors.New("refused to sync the volume: the copy is consistent, and a sync without a snapshot would make it inconsistent")
	}
	last := ReplicaDir(r.dir).openManifest(h.Source)
	last.close()
	return r.sendJSON(KindHeader, welcome{protocolVersion, last.state})
}

func (r *receiver) plan(ctx context.Context, o ReceiveOptions) (err error) {
	r.sync, err = ReplicaDir(r.dir).Begin(ReplicaOptions{Source: r.hello.Source, Live: r.hello.Live, Reserve: o.Reserve, Keep: o.Keep, state: r.hello.State})
	if err != nil {
		return err
	}
	if err = r.sync.Plan(ctx, r.listed); err != nil {
		return err
	}
	times := int64(1)
	if r.whole {
		times++ // New data is in the journal too.
	}
	if err = r.sync.CheckRoom(times); err != nil {
		return err
	}
	r.meter.total = r.sync.Work
	r.meter.add(0)
	return r.send(&Record{Kind: KindPlanned, Length: r.sync.Work})
}

func (r *receiver) listed() (*Record, error) {
	next, err := r.next()
	switch {
	case err != nil:
		return nil, err
	case next.Kind == KindEnd:
		return nil, io.EOF
	case next.Kind != KindListed:
		return nil, next.Unexpected()
	}
	return next, nil
}

func (r *receiver) transfer(ctx context.Context) error {
	hasher, err := NewHasher(r.hello.Key)
	if err != nil {
		return err
	}
	r.hasher = hasher
	r.asking.Go(func() {
		if askErr := ask(ctx, r.link, r.dir, r.sync.Steps(), hasher); askErr != nil && ctx.Err() == nil {
			r.in.interrupt(askErr)
		}
	})
	if r.whole {
		return r.sync.Journaled(ctx, r.fetch, r.hello.Key, r.hello.Note)
	}
	return r.sync.InPlace(ctx, r.fetch, hasher, r.hello.Note)
}

// fetch reads the answer for a step. The sender has no say in which path that is.
func (r *receiver) fetch(step *Record, to Sink) (*Record, error) {
	first, err := r.next()
	if err != nil || first.Kind == KindRemove {
		return nil, err
	}
	e := first.Entry
	answersStep := first.Kind == step.Kind && e.Path == step.Entry.Path && e.Type() == step.Entry.Type()
	if !answersStep || e.Link != "" {
		return nil, first.Unexpected()
	}
	if err = to.Put(first); err != nil {
		return nil, err
	}
	var end, arrived int64
	err = EachRecord(r.next, func(part *Record) error {
		if part.Kind == KindCheck && step.Flag {
			return r.check(e.Path, part)
		}
		length, ok := extent(part)
		outOfRange := part.Offset < end || length > e.Size-part.Offset
		if !ok || outOfRange {
			return part.Unexpected()
		}
		end = part.Offset + length
		arrived += int64(len(part.Data))
		r.meter.add(int64(len(part.Data)))
		return to.Put(part)
	})
	r.sent += arrived
	r.meter.add(max(e.Used-arrived, 0))
	return first, err
}

// check verifies a part of a file that is not sent, because it has not changed.
func (r *receiver) check(path string, part *Record) error {
	if part.Length > fstree.SpanSize {
		return part.Unexpected()
	}
	tree, err := fstree.OpenRoot(r.dir)
	if err != nil {
		return err
	}
	defer tree.Close()
	node, err := tree.Open(path)
	if err != nil {
		return err
	}
	defer node.Close()
	node.ExpectJumps()
	data, err := node.Read(make([]byte, part.Length), part.Offset)
	if err != nil || bytes.Equal(r.hasher.Append(nil, part.Offset, data), part.Sum) {
		return err
	}
	return errors.Join(fmt.Errorf("%w, so the next sync will compare all files", differs(path)), ReplicaDir(r.dir).drop(manifestFile))
}

// extent returns the length of a record that is a part of a file.
func extent(r *Record) (length int64, ok bool) {
	if r.Kind == KindHole {
		return r.Length, r.Length > 0
	}
	fitsSpan := len(r.Data) > 0 && len(r.Data) <= fstree.SpanSize
	return int64(len(r.Data)), r.Kind == KindData && fitsSpan
}

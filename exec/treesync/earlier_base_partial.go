package treesync

import (
	"context"
	"errors"
	"time"

	"skep/exec/fstree"
)

// A complete base (earlier_base.go) doubles a standby's disk usage, although the tasks of a new home overwrite mostly the
// files that those of the old home did. A base is therefore partial: it has the content of only the files that syncs have
// changed in place, and a placeholder for each other file. A list says which is which (earlier_base_list.go).
//
// This file builds and updates such a base. The content of its placeholders is saved in earlier_base_fill.go.

// mayLeaveOut reports whether a base can do without the content of a file. Its stamp must show every later change, and
// it must have one name, since the list knows files by their paths.
func (c *copier) mayLeaveOut(e *fstree.Entry) bool {
	hasReliableStamp := c.from.SettledAt(e, time.Unix(e.Stamp.Ctime.Sec, e.Stamp.Ctime.Nsec).Add(fstree.Margin))
	return e.IsRegular() && e.Used > 0 && !e.Shared && hasReliableStamp
}

// wasRewrittenAs reports whether e is a changed version of the file f, which may be nil. A state also lists the files that
// a sync has only compared.
func (f *former) wasRewrittenAs(e *fstree.Entry) bool {
	return f != nil && !f.absent && f.entry.IsRegular() && (f.entry.Mtime != e.Mtime || f.entry.Size != e.Size)
}

// buildPartial copies the tree to base, with placeholders, and puts their records into list.
func (d ReplicaDir) buildPartial(ctx context.Context, base ReplicaDir, room ReplicaRoom, list Sink) error {
	// The last state shows which files are changing. If it cannot be read, the next one does.
	chain := d.Earlier()
	last, _ := openChain(chain[max(len(chain)-1, 0):])
	defer last.close()
	return d.withCopier(string(base), room, func(c *copier) error {
		return c.walk(ctx, func(e *fstree.Entry) error {
			if !c.mayLeaveOut(e) {
				return c.copyLive(ctx, e, nil)
			}
			was, err := last.skipTo(e.Path)
			if err == nil {
				err = c.applier.Put(&Record{Kind: KindCreate, Entry: e})
			}
			if err != nil {
				return unlessVanished(err) // its directory was not copied
			}
			if was.wasRewrittenAs(e) {
				return list.Put(listRecord(fileChanging, e))
			}
			return list.Put(listRecord(fileIdle, e))
		})
	})
}

// baseUpdate merges the changes of some earlier states into a partial base and its list. If it is interrupted, the old
// list stays true: a file that it lists as saved gets a placeholder only if the states say that it is new.
type baseUpdate struct {
	*copier

	old *RecordReader
	// ahead is the first record of the old list that has not been used.
	ahead *Record
	list  Sink
	// idleSince is that of [ReplicaDir.UpdateBase], and expired has the saved files that have not changed since.
	idleSince time.Time
	expired   []*fstree.Entry
}

// updatePartial takes a partial base through a chain that ends at the copy, whose note is given.
func (d ReplicaDir) updatePartial(ctx context.Context, chain []Earlier, note []byte, idleSince time.Time, room ReplicaRoom) error {
	base := d.Base()
	old, err := base.openList()
	if err != nil {
		return err
	}
	defer old.close()
	u := &baseUpdate{old: old.reader, idleSince: idleSince}
	err = base.writeList(note, room, func(list Sink) error {
		return d.withCopier(string(base), room, func(c *copier) error {
			u.copier, u.list = c, list
			return u.run(ctx, chain)
		})
	})
	if err != nil {
		return err
	}
	return base.free(u.expired) // only now that the list no longer relies on their content
}

func (u *baseUpdate) run(ctx context.Context, chain []Earlier) error {
	xs, err := openChain(chain)
	if err != nil {
		return err
	}
	defer xs.close()
	if u.ahead, err = u.old.Next(); err != nil {
		return err
	}
	if err = xs.each(ctx, u.change); err != nil {
		return err
	}
	return u.carryOver(func(string) bool { return true })
}

// carryOver moves records from the old list to the new one, for as long as their paths are unchanged.
func (u *baseUpdate) carryOver(isUnchanged func(path string) bool) (err error) {
	for r := u.ahead; err == nil && r.Kind != KindEnd && isUnchanged(r.Entry.Path); r = u.ahead {
		if r.Kind != fileIdle && isIdle(u.from, r.Entry, u.idleSince) {
			r.Kind = fileIdle
			u.expired = append(u.expired, r.Entry)
		}
		if err = u.list.Put(r); err == nil {
			u.ahead, err = u.old.Next()
		}
	}
	return err
}

// kindOf moves the old list past a changed path, and returns what it says of that.
func (u *baseUpdate) kindOf(changed string) (kind Kind, err error) {
	if err = u.carryOver(func(path string) bool { return fstree.Compare(path, changed) < 0 }); err != nil {
		return 0, err
	}
	if u.ahead.Kind == KindEnd || u.ahead.Entry.Path != changed {
		return fileSaved, nil
	}
	kind = u.ahead.Kind
	u.ahead, err = u.old.Next()
	return kind, err
}

// change is [copier.copyChange] for a partial base.
func (u *baseUpdate) change(ctx context.Context, f *former) error {
	kind, err := u.kindOf(f.entry.Path)
	if err != nil {
		return err
	}
	if isNew := f.absent || !f.entry.IsRegular(); isNew {
		kind = fileIdle
	}
	node, err := u.from.Open(f.entry.Path)
	if fstree.Vanished(err) {
		return u.remove(f.entry)
	}
	if err != nil {
		return err
	}
	node.Close()
	e := node.Entry
	switch mayLeaveOut := u.mayLeaveOut(e); {
	case kind == fileSaved && mayLeaveOut:
		return errors.Join(u.copyChange(ctx, f), u.list.Put(listRecord(kind, e)))
	case kind == fileSaved:
		return u.copyChange(ctx, f)
	case !mayLeaveOut:
		return u.copyChange(ctx, &former{entry: f.entry, absent: true}) // the base has none of its bytes
	case f.wasRewrittenAs(e):
		kind = fileChanging
	}
	return errors.Join(u.applier.Put(&Record{Kind: KindCreate, Entry: e}), u.list.Put(listRecord(kind, e)))
}

// free turns files of a base into placeholders.
func (d ReplicaDir) free(files []*fstree.Entry) error {
	tree, err := fstree.OpenRoot(string(d))
	if err != nil {
		return err
	}
	defer tree.Close()
	for _, e := range files {
		node, err := tree.Edit(e.Path)
		if err != nil {
			return err
		}
		err = node.Resize(0)
		node.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

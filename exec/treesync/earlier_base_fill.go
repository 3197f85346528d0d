package treesync

import (
	"context"
	"errors"
	"fmt"

	"skep/exec/fstree"
	"skep/store/durable"
)

// Earlier states can stand only on a base that has all files. The placeholders of a partial base
// (earlier_base_partial.go) are therefore filled before a move. A failover has no time for that, so they are then filled
// from the new home while its tasks run. The list has each file's stamp, which shows if a task was faster.

// FillBase saves the content of the changing files in a partial base. With all, it makes the base complete. Syncs may run
// meanwhile, on the terms of [ReplicaDir.BuildBase]. If it fails, the base is as usable as before.
func (d ReplicaDir) FillBase(ctx context.Context, all bool, room ReplicaRoom) error {
	base := d.Base()
	old, err := base.openList()
	if err != nil {
		return err
	}
	defer old.close()
	err = base.writeList(old.note, room, func(list Sink) error {
		return d.withCopier(string(base), room, func(c *copier) error {
			return EachRecord(old.reader.Next, func(r *Record) (err error) {
				if r.Kind == fileChanging || r.Kind == fileIdle && all {
					r.Kind = fileSaved
					err = c.fillLive(ctx, r.Entry)
				}
				return errors.Join(err, list.Put(r))
			})
		})
	})
	if err != nil || !all {
		return err
	}
	return base.markComplete(old.note)
}

// fillLive fills a placeholder while syncs go on. If one has removed the file, the next update does so, too.
func (c *copier) fillLive(ctx context.Context, listed *fstree.Entry) error {
	node, err := openSource(c.from, listed)
	if node == nil {
		return err
	}
	defer node.Close()
	return c.copy(ctx, KindUpdate, node, nil)
}

// markComplete follows the flush of a base that has all its content.
func (d ReplicaDir) markComplete(note []byte) error {
	if err := durable.ReplaceFile(d.file(noteFile), note, 0o600); err != nil {
		return err
	}
	return d.drop(listFile)
}

// Completion is what is left to do after [ReplicaDir.Detach] has moved a partial base. The detached tree has no states
// until it has succeeded. It cannot outlive the process, because a power cut can change a file and keep its stamp.
type Completion struct {
	// Bytes is how much it will copy.
	Bytes int64

	tree ReplicaDir
	// copier has the copy open, which is renamed when it becomes the home.
	copier *copier
}

// Close releases the copy.
func (c *Completion) Close() { c.copier.close() }

// Run copies the missing files from the former copy, to which tasks may write. It fails with ErrChanged if they have
// changed one before it was copied. It calls copied when that can no longer happen, before it waits for the disk.
func (c *Completion) Run(ctx context.Context, copied func()) error {
	for turn := range lastTurn + 1 {
		_, err := c.tree.eachListed(func(r *Record) error {
			if r.Kind == fileSaved || turnOf(r) != turn {
				return nil
			}
			return c.copier.fillUnchanged(ctx, r.Entry)
		})
		if err != nil {
			return err
		}
	}
	copied()
	if err := c.copier.finish(); err != nil {
		return err
	}
	return c.tree.markComplete([]byte(detachedNote))
}

const lastTurn = 2

// turnOf orders the files by how soon a task may change them, for the time that they take. A starting database removes
// small files, and soon overwrites its spare log segments.
func turnOf(r *Record) int {
	const logSegment = 64 << 20
	switch {
	case r.Kind == fileChanging || r.Entry.Used < busySize:
		return 0
	case r.Entry.Used <= logSegment:
		return 1
	}
	return lastTurn
}

// fillUnchanged fills a placeholder from a file that must have its listed stamp until it has been read. The copy was
// flushed to disk, so a write through a mapping changes that stamp, too.
func (c *copier) fillUnchanged(ctx context.Context, listed *fstree.Entry) error {
	node, err := openSource(c.from, listed)
	if err != nil {
		return err
	}
	if node != nil {
		defer node.Close()
	}
	if node == nil || node.Stamp != listed.Stamp {
		return fmt.Errorf("%.300q %w", "/"+listed.Path, ErrChanged)
	}
	return errors.Join(c.copy(ctx, KindUpdate, node, nil), checkStill(node))
}

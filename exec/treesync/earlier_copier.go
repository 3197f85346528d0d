package treesync

import (
	"cmp"
	"context"
	"errors"

	"skep/exec/fstree"
)

// copier copies files, or the ranges of them that earlier states list, to another tree on the same disk.
type copier struct {
	dir     string
	from    *fstree.Root
	applier *Applier
	room    ReplicaRoom
	buf     []byte
	// unsent counts the bytes that were written since the disk was last told to begin.
	unsent int
	// firstNames has the first name of each further name of a file. It is nil until such a file is met.
	firstNames map[string]string
}

// newCopier returns a copier from d into the directory to.
func (d ReplicaDir) newCopier(to string, room ReplicaRoom) (c *copier, err error) {
	c = &copier{dir: string(d), room: room, buf: make([]byte, fstree.SpanSize)}
	if c.from, err = fstree.OpenRoot(c.dir); err != nil {
		return nil, err
	}
	if c.applier, err = NewApplier(to, Hasher{}); err != nil {
		c.from.Close()
		return nil, err
	}
	return c, nil
}

func (c *copier) close() {
	c.applier.Close()
	c.from.Close()
}

// finish flushes the result to disk.
func (c *copier) finish() error { return errors.Join(c.applier.Finish(), c.applier.tree.Sync()) }

// withCopier calls use with a copier from d into the directory to, and flushes the result to disk.
func (d ReplicaDir) withCopier(to string, room ReplicaRoom, use func(*copier) error) error {
	c, err := d.newCopier(to, room)
	if err != nil {
		return err
	}
	defer c.close()
	if err = use(c); err != nil {
		return err
	}
	return c.finish()
}

func (c *copier) walk(ctx context.Context, visit func(*fstree.Entry) error) error {
	tree, err := fstree.OpenRoot(c.dir)
	if err != nil {
		return err
	}
	defer tree.Close()
	return walk(ctx, tree, visit)
}

// copyLive copies an entry of a walk during which syncs go on. If was is set, it copies only the gaps of that.
func (c *copier) copyLive(ctx context.Context, e *fstree.Entry, was *former) error {
	if e.Link != "" {
		return unlessVanished(c.applier.Put(&Record{Kind: KindLink, Entry: e}))
	}
	node, err := openSource(c.from, e)
	if node == nil {
		return unlessVanished(err)
	}
	defer node.Close()
	if e.Path == "" {
		return c.copy(ctx, KindUpdate, node, nil)
	}
	if err = c.applier.Put(&Record{Kind: KindCreate, Entry: node.Entry}); err != nil {
		return unlessVanished(err) // its directory was not copied
	}
	return c.copyRanges(ctx, node, cmp.Or(was, &former{entry: node.Entry}).gaps())
}

func unlessVanished(err error) error {
	if fstree.Vanished(err) {
		return nil
	}
	return err
}

// copyChanges copies what has changed since the first of some states, which lead to the source.
func (c *copier) copyChanges(ctx context.Context, chain []Earlier) error {
	xs, err := openChain(chain)
	if err != nil {
		return err
	}
	defer xs.close()
	return xs.each(ctx, c.copyChange)
}

// copyChange copies one path. The target may have any version of it since f, or a mixture of them.
func (c *copier) copyChange(ctx context.Context, f *former) error {
	node, err := c.from.Open(f.entry.Path)
	if fstree.Vanished(err) {
		return c.remove(f.entry)
	}
	if err != nil {
		return err
	}
	defer node.Close()
	if err = errors.Join(node.Describe(), c.findLink(ctx, node.Entry)); err != nil {
		return err
	}
	switch unchanged := f.gaps(); {
	case node.Link != "":
		return c.applier.Put(&Record{Kind: KindLink, Entry: node.Entry})
	case len(unchanged) > 0, node.IsDir() && c.hasDir(node.Path):
		return c.copy(ctx, KindUpdate, node, unchanged)
	default:
		return c.copy(ctx, KindCreate, node, nil)
	}
}

// remove removes a path from the target, unless it has gone with its directory.
func (c *copier) remove(e *fstree.Entry) error {
	return unlessVanished(c.applier.Put(&Record{Kind: KindRemove, Entry: e}))
}

func (c *copier) hasDir(path string) bool {
	node, err := c.applier.tree.Open(path)
	if err != nil {
		return false
	}
	defer node.Close()
	return node.IsDir()
}

// findLink sets e.Link. Only a walk shows which name of a file is the first.
func (c *copier) findLink(ctx context.Context, e *fstree.Entry) (err error) {
	if e.Shared && c.firstNames == nil {
		c.firstNames = map[string]string{}
		err = c.walk(ctx, func(walked *fstree.Entry) error {
			if walked.Link != "" {
				c.firstNames[walked.Path] = walked.Link
			}
			return nil
		})
	}
	e.Link = c.firstNames[e.Path]
	return err
}

// copy creates or updates an entry, with all of its bytes but the unchanged ranges.
func (c *copier) copy(ctx context.Context, kind Kind, from *fstree.Node, unchanged []part) error {
	if err := c.applier.Put(&Record{Kind: kind, Entry: from.Entry}); err != nil {
		return err
	}
	return c.copyRanges(ctx, from, (&former{entry: from.Entry, parts: unchanged}).gaps())
}

// copyRanges fills ranges of the last entry from another file, and shares their blocks if the file system can.
func (c *copier) copyRanges(ctx context.Context, from *fstree.Node, ranges []part) error {
	to := c.applier.Node()
	for _, p := range ranges {
		if to.CloneRange(from, p.offset, p.length) {
			continue
		}
		err := from.SpansIn(c.buf, p.offset, p.end(), func(span fstree.Span) error {
			if span.Data == nil {
				return to.Punch(span.Offset, span.Length)
			}
			return c.write(ctx, span.Offset, span.Data)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// write writes to the last entry.
func (c *copier) write(ctx context.Context, offset int64, data []byte) error {
	to := c.applier.Node()
	if c.unsent += len(data); c.unsent >= checkEvery {
		c.unsent = 0
		to.StartWriting() // or the flush at the end of the next sync would wait for gigabytes
	}
	return errors.Join(context.Cause(ctx), c.room.Spend(int64(len(data))), to.Write(data, offset))
}

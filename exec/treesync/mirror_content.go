package treesync

import (
	"bytes"
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
)

// compareFrozen is the size up to which a file that is probably unchanged is compared during the
// freeze, where it could be cloned.
const compareFrozen = 4 << 20

// fileCopy brings the content of one file of a mirror up to date.
type fileCopy struct {
	pass     *pass
	from, to *fstree.Node
	// large is nil for a file of which the mirror remembers nothing.
	large *largeFile
}

// chores is what a pass has to do for a file. The sets do not overlap.
type chores struct {
	// write has new data, and compare may have. audit has none, if the kernel's reports are complete.
	write, compare, audit fstree.Ranges
	// clean says that the pages have to be written out first.
	clean bool
	// advance is how far the audit of the file gets.
	advance int64
	// proves says that every byte will have been compared since the file's last change.
	proves bool
}

// run reports whether the stamp of the file can be trusted from now on. The copy has the right size already.
func (c *fileCopy) run(ctx context.Context, sizeBefore int64) (settled bool, err error) {
	live, size := c.pass.live, c.from.Size
	todo := chores{write: fstree.Between(sizeBefore, size), compare: fstree.Between(0, min(sizeBefore, size)), proves: true}
	if c.large != nil {
		if todo, err = c.large.chores(c.from.Entry, sizeBefore, live); err != nil {
			return false, err
		}
	}
	// The freeze does not wait for the disk, so what it copies is looked at again by the next snapshot.
	if live && todo.proves {
		settled, err = c.from.Settled(true)
	}
	if needsCleaning := live && todo.clean && !settled; needsCleaning {
		err = c.from.Clean()
	}
	if err == nil && size > 0 {
		err = c.content(ctx, todo)
	}
	if err == nil && c.large != nil {
		settled = c.large.done(todo, settled, live)
	}
	return settled, err
}

func (c *fileCopy) content(ctx context.Context, todo chores) error {
	m := c.pass.mirror
	if c.large != nil && m.large.untraced != nil {
		defer func(began time.Time) { m.cost.untraced += time.Since(began) }(time.Now())
	}
	// A clone changes the ctime, which a comparison that finds nothing does not.
	probablySame := len(todo.write) == 0 && c.from.Mtime == c.to.Mtime
	if compares := probablySame && (c.pass.live || c.from.Size <= compareFrozen); m.reflink && !compares {
		if cloned, err := c.clone(); cloned || err != nil {
			return err
		}
		todo = chores{write: fstree.Between(0, c.from.Size)}
	}
	if todo.write.Bytes()+todo.compare.Bytes()+todo.audit.Bytes() < c.from.Size/2 {
		c.from.ExpectJumps()
		c.to.ExpectJumps()
	}
	err := c.each(ctx, todo.write, c.put)
	if err == nil {
		err = c.each(ctx, todo.compare, func(s fstree.Span) error { return c.differences(s, c.put) })
	}
	if err == nil {
		err = c.each(ctx, todo.audit, func(s fstree.Span) error { return c.differences(s, c.putUnreported) })
	}
	return err
}

func (c *fileCopy) clone() (bool, error) {
	c.pass.mirror.views.beforeWrite(c.to, 0, c.from.Size)
	if c.large != nil {
		c.large.past = past{since: c.pass.mirror.large.next} // Nobody knows what has changed.
	}
	return c.to.Clone(c.from)
}

func (c *fileCopy) each(ctx context.Context, parts fstree.Ranges, visit func(fstree.Span) error) error {
	return c.from.SpansOf(c.pass.ours, parts, func(span fstree.Span) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		c.pass.mirror.work.Add(1)
		return visit(span)
	})
}

// differences visits the blocks of a span that the copy does not have.
func (c *fileCopy) differences(span fstree.Span, visit func(fstree.Span) error) error {
	if span.Data == nil {
		if hasData, err := c.to.HasData(span.Offset, span.Length); !hasData || err != nil {
			return err
		}
		return visit(span)
	}
	old, err := c.to.Read(c.pass.theirs[:span.Length], span.Offset)
	if err != nil {
		return err
	}
	differs := func(offset int64, block []byte) bool {
		return !bytes.HasPrefix(old[min(int(offset-span.Offset), len(old)):], block)
	}
	return span.Runs(differs, func(offset int64, data []byte) error {
		return visit(fstree.Span{Offset: offset, Length: int64(len(data)), Data: data})
	})
}

func (c *fileCopy) putUnreported(span fstree.Span) error {
	// Allocated but unwritten space is data while it is in the cache, and becomes a hole without any write.
	if span.Data != nil {
		c.large.audit.doubt(span.Offset, span.Offset+span.Length)
	}
	return c.put(span)
}

func (c *fileCopy) put(span fstree.Span) error {
	if err := c.pass.sync.Room.Spend(int64(len(span.Data))); err != nil {
		return err
	}
	c.pass.mirror.views.beforeWrite(c.to, span.Offset, span.Offset+span.Length)
	if c.large != nil {
		c.large.changed.Add(span.Offset, span.Offset+span.Length)
	}
	if span.Data == nil {
		return c.to.Punch(span.Offset, span.Length)
	}
	return c.to.Write(span.Data, span.Offset)
}

// canClone reports whether files in state can share blocks with those in dir.
func canClone(dir, state string) bool {
	var here, there unix.Statfs_t
	measured := unix.Statfs(dir, &here) == nil && unix.Statfs(state, &there) == nil
	sameFileSystem := here.Type == there.Type && here.Blocks == there.Blocks
	if !measured || !sameFileSystem {
		return false
	}
	var files [2]int
	for i := range files {
		file, err := os.OpenFile(state, os.O_RDWR|unix.O_TMPFILE, 0o600)
		if err != nil {
			return false
		}
		defer file.Close()
		files[i] = int(file.Fd())
	}
	return unix.IoctlFileClone(files[0], files[1]) == nil
}

package treesync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"skep/exec/fstree"
)

// ErrPause is wrapped by the error for a snapshot that took longer than its pause may.
var ErrPause = errors.New("the snapshot took too long")

const maxNote = 4096

// Result is what both sides return once the receiver has verified a sync, and flushed it to disk.
type Result struct {
	Totals

	// Note is the sender's.
	Note []byte
	// Sent is the bytes of files that crossed the connection.
	Sent int64
}

// StateDir returns the directory beside dir that holds its manifest, journal and note.
func StateDir(dir string) string { return ReplicaDir(dir).State() }

// Note returns the note of the last sync that has committed. It is empty while the copy is not
// whole. It is cheap, and may be called during Receive.
func Note(dir string) ([]byte, error) { return ReplicaDir(dir).Note() }

// Recover replays or discards the journal, and returns the note. After a crash or a failed
// Receive, the data is that of the note only once Recover has succeeded.
func Recover(dir string) ([]byte, error) { return ReplicaDir(dir).Recover() }

// Adopt flushes a former home's directory to disk, and makes it a whole copy with a note and no manifest.
func Adopt(dir string, note []byte) error {
	if err := checkNote(note, false); err != nil {
		return err
	}
	return ReplicaDir(dir).Adopt(note)
}

// Release makes a copy a home: it recovers, and removes StateDir(dir), if that exists. The caller
// has checked the note, and has noted elsewhere that the data is whole.
func Release(dir string) error {
	if _, err := Recover(dir); err != nil {
		return err
	}
	return ReplicaDir(dir).Forget()
}

// Measure returns the totals of a tree, which may change meanwhile.
func Measure(ctx context.Context, dir string) (Totals, error) {
	totals, _, err := LastWrite(ctx, dir)
	return totals, err
}

// MeasureIdle is Measure, and also returns the bytes of the files that have not changed since a time.
func MeasureIdle(ctx context.Context, dir string, since time.Time) (all Totals, idleBytes int64, err error) {
	tree, err := fstree.OpenRoot(dir)
	if err != nil {
		return all, 0, err
	}
	defer tree.Close()
	var idle Totals
	err = walk(ctx, tree, func(e *fstree.Entry) error {
		all.Add(e)
		if isIdle(tree, e, since) {
			idle.Add(e)
		}
		return nil
	})
	return all, idle.Size, err
}

// LastWrite is Measure, and also returns the latest time at which a file or directory was modified.
func LastWrite(ctx context.Context, dir string) (totals Totals, last time.Time, err error) {
	tree, err := fstree.OpenRoot(dir)
	if err != nil {
		return totals, last, err
	}
	defer tree.Close()
	err = walk(ctx, tree, func(e *fstree.Entry) error {
		totals.Add(e)
		if modified := time.Unix(e.Mtime.Sec, e.Mtime.Nsec); modified.After(last) {
			last = modified
		}
		return nil
	})
	return totals, last, err
}

// Full reports whether the file system of dir has less than half of the node's reserve left. A
// manager takes no more changes then.
func Full(dir string) bool {
	free, reserve, err := (&ReplicaRoom{Dir: dir}).Free()
	return err == nil && free < reserve/2
}

// Room returns the bytes that volumes may still take on the file system of dir: what is free,
// less the reserve for the node's own state.
func Room(dir string) (int64, error) {
	free, reserve, err := (&ReplicaRoom{Dir: dir}).Free()
	return max(free-reserve, 0), err
}

// CheckRoom fails with ErrNoRoom, naming needed and free bytes, unless Room(dir) is at least need.
func CheckRoom(dir string, need int64) error { return (&ReplicaRoom{Dir: dir}).Check(need) }

func checkNote(note []byte, live bool) error {
	if live != (len(note) == 0) || len(note) > maxNote {
		return fmt.Errorf("invalid volume sync request: a sync from a snapshot needs a note of 1 to %d bytes, and a live sync must have none", maxNote)
	}
	return nil
}

func walk(ctx context.Context, tree *fstree.Root, visit func(*fstree.Entry) error) error {
	for walker := tree.Walk(); ctx.Err() == nil; {
		e, err := walker.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = visit(e)
		}
		if err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// identify returns what the stamps of a tree are valid for. That ends with the machine's next start,
// since a power cut can lose a file's data and keep its stamp.
func identify(tree *fstree.Root, name string) (string, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", err
	}
	root, err := tree.Open("")
	if err != nil {
		return "", err
	}
	defer root.Close()
	return fmt.Sprintf("%s %d %q", strings.TrimSpace(string(boot)), root.Stamp.Inode, name), nil
}

// openSource opens the file of a step. It returns nil if the path has no file of that type any more.
func openSource(tree *fstree.Root, listed *fstree.Entry) (*fstree.Node, error) {
	node, err := tree.Open(listed.Path)
	if fstree.Vanished(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if node.Type() == listed.Type() {
		if err = node.Describe(); err == nil {
			return node, nil
		}
	}
	node.Close()
	return nil, err
}

// checkStill fails if a file has changed since it was opened.
func checkStill(node *fstree.Node) error {
	changed, err := node.Changed()
	if changed {
		return fmt.Errorf("%.300q %w", "/"+node.Path, ErrChanged)
	}
	return err
}

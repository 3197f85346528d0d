package containers

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"skep/exec/shim"
)

// damagedSuffix ends the name of a file that could not be read.
const damagedSuffix = ".damaged"

// damagedDir has the containers whose record cannot be read, each with all its files. They
// are kept for the user and never read again.
func (e *Engine) damagedDir() string { return e.cfg.Dir + damagedSuffix }

// Warnings returns a line for each container that was lost because its record is damaged.
func (e *Engine) Warnings() []string {
	entries, err := os.ReadDir(e.damagedDir())
	if err != nil {
		return nil // there are none
	}
	var list []string
	for _, d := range entries {
		list = append(list, fmt.Sprintf("container %.12s is lost: its record cannot be read. Its files are kept in %s; delete that directory when nobody needs them",
			d.Name(), filepath.Join(e.damagedDir(), d.Name())))
	}
	return list
}

// damagedRecords are the containers whose record cannot be read.
type damagedRecords struct {
	why map[string]error // by ID
	// otherKey counts the records that were not sealed with the node's key.
	otherKey int
}

func (d *damagedRecords) note(e *Engine, id string, err error) {
	d.why[id] = err
	if b, unread := os.ReadFile(filepath.Join(e.dir(id), recordFile)); unread == nil && len(b) > 0 && !e.cfg.Sealer.Current(b) {
		d.otherKey++
	}
}

// wrongKey returns an error if none of several records opens, and none was sealed with this
// node's key: then the key is wrong, and the records are not damaged.
func (d *damagedRecords) wrongKey(whole int) error {
	if whole > 0 || d.otherKey < 2 || d.otherKey < len(d.why) {
		return nil
	}
	for _, err := range d.why {
		return fmt.Errorf("no container's record opens with this node's key: %w", err)
	}
	return nil
}

// setAside stops the containers whose records are damaged and moves their files to
// damagedDir.
func (e *Engine) setAside(ctx context.Context, d *damagedRecords) {
	var wg sync.WaitGroup
	for id, why := range d.why {
		wg.Go(func() {
			e.stopUnknown(ctx, id)
			to := filepath.Join(e.damagedDir(), id)
			err := errors.Join(os.MkdirAll(e.damagedDir(), 0o711), os.RemoveAll(to), os.Rename(e.dir(id), to))
			e.cfg.Logger.ErrorContext(ctx, "lost a container: its record cannot be read", "container", id[:12], "err", why, "kept", to, "kept_err", err)
		})
	}
	wg.Wait()
}

// stopUnknown ends a container that has no readable record.
func (e *Engine) stopUnknown(ctx context.Context, id string) {
	pid, err := shim.ReadPID(e.runDir(id))
	if err == nil && e.signalProcess(id, pid, syscall.SIGTERM) == nil {
		e.awaitEnd(ctx, id, defaultGrace)
	}
	if err := e.kill(ctx, id); err != nil {
		e.cfg.Logger.ErrorContext(ctx, "could not kill a container", "container", id[:12], "err", err)
	}
}

// stateOf reads the state of a container. If the file is damaged, the container counts as
// one that ran, until the shim or its exit file shows more.
func (e *Engine) stateOf(ctx context.Context, r *record) status {
	var s status
	err := e.read(r.ID, stateFile, &s)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return s // it was never started, or the machine lost power when it had just been
	}
	path := filepath.Join(e.dir(r.ID), stateFile)
	e.cfg.Logger.WarnContext(ctx, "lost the state of a container", "container", r.ID[:12], "err", err,
		"kept", path+damagedSuffix, "kept_err", os.Rename(path, path+damagedSuffix))
	return status{Running: true, StartedAt: r.Created}
}

// hasState reports whether a container has a state file. Without a record that means that
// the record was lost: a creation writes it before the state, and a removal deletes it after.
func (e *Engine) hasState(id string) bool {
	_, err := os.Stat(filepath.Join(e.dir(id), stateFile))
	return err == nil
}

package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"skep/appliance/wire"
	"skep/store/durable"
	"skep/store/object"
	"skep/store/pace"
)

const (
	// domain separates the task file's seal from those of other files.
	domain = "agent/tasks"
	// saveDelay is the time from the first change of a status until the file is written.
	saveDelay = time.Second
)

// content is the content of the task file: tasks with their current status, and the
// objects that they refer to.
type content struct{ Items []wire.Item }

// load reads the task file. items is nil if there is none. With an error, items are
// those that could be decoded, if any.
func (a *Agent) load() (items map[item]wire.Item, err error) {
	a.fileMu.Lock() // Reseal ends later, and until then the file's key is kept
	defer a.fileMu.Unlock()
	var c content
	if found, err := a.readFile("task file", a.cfg.File, domain, &c); !found {
		return nil, err
	}
	items = map[item]wire.Item{}
	for _, i := range c.Items {
		if _, unpackErr := i.Unpack(); unpackErr != nil {
			err = errors.Join(err, fmt.Errorf("decode task file: %w", unpackErr))
			continue
		}
		items[item{i.Kind, i.Key}] = i
	}
	return items, err
}

// readFile decodes a sealed file, and reports whether it has. A missing file is no error.
func (a *Agent) readFile(what, path, domain string, into any) (bool, error) {
	sealed, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read %s: %w", what, err)
	}
	plain, err := a.cfg.Sealer.Open(domain, sealed)
	if err != nil {
		return false, fmt.Errorf("open %s: %w", what, err)
	}
	if err = object.Decode(plain, into); err != nil {
		return false, fmt.Errorf("decode %s: %w", what, err)
	}
	return true, nil
}

// moveAside renames a damaged file, so that it is not overwritten, and returns the new
// path. It returns "" if the file cannot be renamed.
func moveAside(file string) string {
	aside, err := durable.SetAside(file)
	if err != nil {
		return "" // the same error has probably prevented reading
	}
	return aside
}

// save writes the task file.
func (a *Agent) save() error {
	a.fileMu.Lock()
	defer a.fileMu.Unlock()
	a.mu.Lock()
	isKnown := a.items != nil
	a.mu.Unlock()
	if !isKnown {
		return nil // with an empty file, the next process would remove the containers of all tasks
	}
	c, err := a.content()
	if err != nil {
		return err
	}
	plain, err := object.Encode(c)
	if err != nil {
		return fmt.Errorf("encode task file: %w", err)
	}
	if err := durable.ReplaceFile(a.cfg.File, a.cfg.Sealer.Seal(domain, plain), 0o600); err != nil {
		return fmt.Errorf("write task file: %w", err)
	}
	return nil
}

// dropOutdatedFile removes the task file after it could not be replaced. From that file the
// next process would start tasks that were stopped since, and remove those that were started.
// Without it, that process leaves the containers alone until the managers send their tasks.
func (a *Agent) dropOutdatedFile(ctx context.Context, cause error) {
	a.fileMu.Lock()
	defer a.fileMu.Unlock()
	pace.Signal(a.dirty) // it is written when there is room again
	err := os.Remove(a.cfg.File)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil {
		err = durable.SyncDir(filepath.Dir(a.cfg.File))
	}
	a.cfg.Logger.WarnContext(ctx, "could not store the task assignments on disk; applying them anyway", "err", errors.Join(cause, err))
}

func (a *Agent) content() (content, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := content{Items: make([]wire.Item, 0, len(a.items))}
	for k, i := range a.items {
		w := a.workers[k.key]
		if k.kind != object.KindTask || w == nil {
			c.Items = append(c.Items, i)
			continue
		}
		now, err := wire.Pack(w.task())
		if err != nil {
			return c, err
		}
		c.Items = append(c.Items, now)
	}
	slices.SortFunc(c.Items, func(a, b wire.Item) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Key, b.Key)) })
	return c, nil
}

// saveTasks writes the file [saveDelay] after a status has changed. A status that a crash
// loses is determined again, because the methods of a [Controller] are idempotent.
func (a *Agent) saveTasks(ctx context.Context) error {
	var failing bool
	for {
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), a.save())
		case <-a.dirty:
		}
		_ = pace.Pause(ctx, saveDelay) // the loop checks ctx
		err := a.save()
		if err != nil && !failing && ctx.Err() == nil {
			a.cfg.Logger.WarnContext(ctx, "could not store tasks", "err", err)
		}
		failing = err != nil
		if failing { // tasks keep running when the disk is full
			pace.Signal(a.dirty)
		}
	}
}

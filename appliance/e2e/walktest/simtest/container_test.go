package simtest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"skep/appliance/e2e/walktest"
	"skep/appliance/volumehost"
	"skep/exec/volumes"
)

// container tells the store about its volumes as exec/containers does. That of a writer
// has two. It outlives the node's process.
type container struct {
	*machine
	id    string
	visit *volumes.Visit

	mu sync.Mutex
	// store is that of the last process.
	store *volumes.Store
	// ended is nil before the start, and closed at the end.
	ended           chan struct{}
	running, frozen bool
	code            int
	// page is what it serves to visitors, if anything.
	page string
}

func (m *machine) all() (list []*container) {
	m.w.locked(func() { list = slices.Collect(maps.Values(m.containers)) })
	return list
}

func (m *machine) container(id string) (c *container) {
	m.w.locked(func() { c = m.containers[id] })
	return c
}

// create makes a container, unless it is there.
func (p *process) create(ctx context.Context, id string, task bool, grants ...volumes.Grant) error {
	if p.container(id) != nil {
		return nil
	}
	c := &container{machine: p.machine, id: id, store: p.volumes}
	c.visit = &volumes.Visit{Container: id, Runs: true, Task: task, Writes: map[string]bool{}, Grants: grants}
	for _, g := range grants {
		if err := p.volumes.Provide(ctx, g); err != nil {
			return err
		}
		c.visit.Writes[g.Name] = task
	}
	for _, g := range grants {
		if err := p.volumes.Hold(g.Name, id); err != nil {
			return err
		}
	}
	p.w.locked(func() { p.containers[id] = c })
	return nil
}

// adopt tells the store of a new process about the container.
func (c *container) adopt(s *volumes.Store) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.store = s
	c.frozen = false
	for name := range c.visit.Writes {
		_ = s.Hold(name, c.id) // the volume may be gone
	}
	if c.running {
		s.Resume(c.visit)
	}
}

func (p *process) start(ctx context.Context, id string) error {
	c := p.container(id)
	if c == nil {
		return errors.New("no such container")
	}
	if ended, _ := c.outcome(); ended != nil {
		return nil
	}
	if err := p.volumes.Enter(ctx, c.visit); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = true
	c.ended = make(chan struct{})
	if c.isWriter() {
		c.beginWritingLocked(p.volumes.Path(c.volume("_data")))
	}
	return nil
}

func (c *container) isWriter() bool { return c.visit.Task && c.w.images == nil }

func (c *container) outcome() (ended <-chan struct{}, code int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ended, c.code
}

func (c *container) stop(code int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopLocked(code)
}

func (c *container) stopLocked(code int) {
	if c.running {
		if signalled := code == 143; signalled && c.isWriter() {
			c.spoolLocked(0)
		}
		c.running = false
		c.code = code
		c.store.Leave(c.visit)
		close(c.ended)
	}
}

func (p *process) remove(id string) {
	if c := p.container(id); c != nil {
		c.stop(137)
		for name := range c.visit.Writes {
			p.volumes.Release(name, id)
		}
		p.w.locked(func() { delete(p.containers, id) })
	}
}

// volume returns the name of the container's volume that has a suffix.
func (c *container) volume(suffix string) string {
	return c.visit.Grants[slices.IndexFunc(c.visit.Grants, func(g volumes.Grant) bool { return strings.HasSuffix(g.Name, suffix) })].Name
}

// spoolLocked adds a file to the second volume for the nth record, or empties it.
func (c *container) spoolLocked(n int) {
	dir := c.store.Path(c.volume("_spool"))
	if n%16 != 0 {
		_ = os.WriteFile(filepath.Join(dir, strconv.Itoa(n)), nil, 0o644) // the disk may be full
		return
	}
	files, _ := filepath.Glob(filepath.Join(dir, "*"))
	for _, file := range files {
		_ = os.Remove(file)
	}
}

// beginWritingLocked does what writer.sh does.
func (c *container) beginWritingLocked(dir string) {
	id, path := fmt.Sprintf("%08x", rand.Uint32()), filepath.Join(dir, "records")
	text, err := os.ReadFile(path)
	if os.IsNotExist(err) {
		err = nil
		for i := 1; i <= 4 && err == nil; i++ {
			err = os.WriteFile(filepath.Join(dir, fmt.Sprint(id, ".", i)), []byte(id+"\n"), 0o644)
		}
	}
	var f, table *os.File
	if err == nil {
		table, err = os.OpenFile(filepath.Join(dir, "table"), os.O_WRONLY|os.O_CREATE, 0o644)
	}
	if err == nil {
		f, err = os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	}
	if err != nil {
		_ = table.Close() // which may be nil
		c.stopLocked(1)
		return
	}
	if walktest.Torn(dir) {
		c.w.report("torn %s %s", c.volume("_data"), c.name)
	}
	c.w.report("open %s %s %s %s %x %s", id, c.volume("_data"), c.name, c.id, sha256.Sum256(text), text[max(0, len(text)-walktest.RecordSize):])
	go c.write(f, table, id, len(text)/walktest.RecordSize, c.ended)
}

// slotOf returns the offset of a record in the table. That is smaller than writer.sh's, because thousands of walks copy it.
func slotOf(n int) int64 {
	return int64((walktest.TableSlots - n%walktest.TableSlots) * (4096 + walktest.RecordSize))
}

func (c *container) write(f, table *os.File, id string, n int, ended <-chan struct{}) {
	defer f.Close()
	defer table.Close()
	for {
		c.mu.Lock()
		if c.running && !c.frozen {
			n++
			record := walktest.AppendRecord(nil, id, n)
			_, err := table.WriteAt(record, slotOf(n))
			if err == nil {
				_, err = f.Write(record)
			}
			if err != nil {
				c.stopLocked(1)
			} else {
				// The kernel knows nothing of the simulated time.
				_ = os.Chtimes(fmt.Sprint("/proc/self/fd/", f.Fd()), time.Time{}, time.Now())
				_ = os.Chtimes(fmt.Sprint("/proc/self/fd/", table.Fd()), time.Time{}, time.Now())
				c.w.report("ack %s %d", id, n)
				c.spoolLocked(n)
			}
		}
		c.mu.Unlock()
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ended:
			return
		}
	}
}

// freezer implements [volumehost.Containers]. The walk's volumes have no commands to run.
type freezer struct {
	volumehost.Containers
	process *process
}

func (freezer) UnmergedLogs(_, _ string) []string { return nil }

func (f freezer) Remove(_ context.Context, id string, _, _ bool) error {
	f.process.remove(id)
	return nil
}

func (f freezer) Freeze(_ context.Context, volume string) (thaw func() error, err error) {
	_, release, err := f.process.volumes.HoldStill(volume)
	if err != nil {
		return nil, err
	}
	set := func(frozen bool) {
		for _, c := range f.process.all() {
			if _, mounts := c.visit.Writes[volume]; mounts {
				c.mu.Lock()
				c.frozen = frozen
				c.mu.Unlock()
			}
		}
	}
	set(true)
	return sync.OnceValue(func() error {
		set(false)
		release()
		return nil
	}), nil
}

package simtest

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// world implements [walktest.World].
type world struct {
	t        *testing.T
	dir      string
	machines map[string]*machine
	// images is nil if all tasks are writers, which need none.
	images *images

	// mu guards the rest, and the fields of the machines. Nothing waits while it is held.
	mu sync.Mutex
	// rewired is closed when a machine becomes reachable or unreachable.
	rewired chan struct{}
	reports []string
	// stalled is nil, or closed when backups may go on.
	stalled chan struct{}
}

// machine has a disk, containers while it has power, and a node's process.
type machine struct {
	w                *world
	name, disk       string
	off, cut, broken bool
	process          *process
	containers       map[string]*container // by task, or by name
	// wasShutDown is set from an orderly shutdown until the next boot.
	wasShutDown bool
	// member is the part of the disk that is kept in memory, and imaged is that of the last image.
	member, imaged member
}

const diskSize = 1 << 30

func newWorld(t *testing.T, names []string, images *images) *world {
	t.Helper()
	// Machines of real nodes drop the mounts with this prefix, of which they get copies.
	dir, err := os.MkdirTemp("", "skep-walk-") //nolint:usetesting // as above
	must(t, err)
	t.Cleanup(func() { must(t, os.Remove(dir)) })
	must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=700"))
	t.Cleanup(func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	w := &world{t: t, dir: dir, images: images, machines: map[string]*machine{}, rewired: make(chan struct{})}
	for i, name := range names {
		if i > 0 && name[0] == 'm' {
			t.Fatal("the simulation has one manager: replay this script with make walk")
		}
		m := &machine{w: w, name: name, disk: filepath.Join(dir, name), containers: map[string]*container{}}
		must(t, os.Mkdir(m.disk, 0o700))
		must(t, unix.Mount("tmpfs", m.disk, "tmpfs", 0, fmt.Sprint("size=", diskSize)))
		w.machines[name] = m
	}
	for _, name := range names {
		w.Start(name)
	}
	return w
}

func (w *world) end() {
	for name := range w.machines {
		w.PowerOff(name)
	}
	time.Sleep(time.Hour) // the last requests run into their time limits
}

func (w *world) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

func (w *world) rewire(change func()) {
	w.locked(func() {
		change()
		close(w.rewired)
		w.rewired = make(chan struct{})
	})
}

func (w *world) report(format string, args ...any) {
	w.locked(func() { w.reports = append(w.reports, fmt.Sprintf(format, args...)) })
}

func (w *world) Reports() (lines []string) {
	w.locked(func() {
		lines = w.reports
		w.reports = nil
	})
	return lines
}

func (m *machine) running() (p *process) {
	m.w.locked(func() { p = m.process })
	return p
}

func (w *world) API(name string) *http.Client { return &http.Client{Transport: w.machines[name]} }

func (w *world) Start(name string) {
	m := w.machines[name]
	w.rewire(func() { m.off = false })
	if m.running() == nil {
		m.boot()
	}
}

func (w *world) Kill(name string) {
	m := w.machines[name]
	if p := m.running(); p != nil {
		w.locked(func() { m.process = nil })
		p.end()
	}
}

func (w *world) PowerOff(name string) {
	m := w.machines[name]
	w.rewire(func() { m.off = true })
	w.Kill(name)
	for _, c := range m.all() {
		c.stop(137)
	}
	w.BreakDisk(name, false)
}

func (w *world) Isolate(names []string) {
	w.rewire(func() {
		for name, m := range w.machines {
			m.cut = slices.Contains(names, name)
		}
	})
}

func (w *world) Volumes(name string) string { return filepath.Join(w.machines[name].disk, "volumes") }

// Fill makes the disk as small as what is on it.
func (w *world) Fill(name string, full bool) {
	disk := w.machines[name].disk
	var err error
	for range 100 { // a node may write meanwhile
		var st unix.Statfs_t
		must(w.t, unix.Statfs(disk, &st))
		size := int64(diskSize)
		if full {
			size = int64(max(1, st.Blocks-st.Bfree)) * st.Bsize
		}
		if err = unix.Mount("", disk, "", unix.MS_REMOUNT, fmt.Sprint("size=", size)); err == nil {
			return
		}
	}
	w.t.Fatal(err)
}

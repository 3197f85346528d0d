package rotationtest

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"path"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"skep/store/replica"
	"skep/store/storetest"
)

// restartDelay is how long the init system waits before it starts a node that has exited.
const restartDelay = 2 * time.Second

// machine has a disk, an address, and a node's process while it has power.
type machine struct {
	w         *world
	name, dir string
	addr      netip.Addr

	// The world's mu guards the rest.
	powered bool
	process *process // nil if none runs
	// ended is closed when the last process has closed its files.
	ended chan struct{}
	// cutFrom has the machines that this one's packets do not reach.
	cutFrom map[*machine]bool
	// replicas has the Raft data, by the replica's ID.
	replicas map[string]*storetest.Disk
	diskFull bool
	// logFull is set if a full disk also has no space left in the Raft log's reserve.
	logFull bool
	// resumed is not nil while the disk is paused, and is closed at the end of the pause.
	resumed chan struct{}
	// renewals counts the node's requests for a certificate since the fault was armed.
	renewals int
}

// process is one run of a node.
type process struct {
	*machine
	logger   *slog.Logger
	cancel   context.CancelFunc
	killed   <-chan struct{}
	requests sync.WaitGroup // added to under the world's mu, unless dead is set

	// The world's mu guards the rest.

	// dead is set when the process is killed. Its goroutines still have to return, but they reach neither the network,
	// the keystore nor the Raft data.
	dead     bool
	api      *api // nil until the node serves one
	listener *listener
	conns    map[*conn]bool
	// losesNextResponse is set between the header of a request whose response is to be lost, and its write.
	losesNextResponse bool
}

func (m *machine) powerOnLocked() {
	if !m.powered {
		m.w.logf("%s is switched on", m.name)
		m.powered = true
		m.startLocked()
	}
}

func (m *machine) powerOffLocked() {
	if m.powered {
		m.w.logf("%s loses power", m.name)
		m.powered = false
		m.killLocked()
	}
}

func (m *machine) startLocked() {
	if !m.powered || m.process != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{machine: m, cancel: cancel, killed: ctx.Done(), conns: map[*conn]bool{}}
	p.logger = m.w.trace.logger(m.name, p.killed)
	previous, ended := m.ended, make(chan struct{})
	m.process, m.ended = p, ended
	go func() {
		defer close(ended)
		if previous != nil {
			<-previous
		}
		if ctx.Err() == nil {
			p.exit(p.run(ctx))
		}
		p.requests.Wait()
	}()
}

func (m *machine) killLocked() {
	p := m.process
	if p == nil {
		return
	}
	m.process = nil
	p.dead = true
	for c := range p.conns {
		c.closeLocked()
	}
	for id, disk := range m.replicas {
		m.replicas[id] = disk.Crash()
	}
	p.cancel()
}

// exit ends the process because of an error. The init system starts the next one.
func (p *process) exit(err error) {
	p.w.locked(func() {
		if p.dead {
			return
		}
		p.w.logf("%s exits: %v", p.name, err)
		p.killLocked()
		time.AfterFunc(restartDelay, func() { p.w.locked(p.startLocked) })
	})
}

// serving returns the node's API, or nil.
func (m *machine) serving() (a *api) {
	m.w.locked(func() {
		if m.process != nil {
			a = m.process.api
		}
	})
	return a
}

// write is a step at which a fault may strike. It waits while the disk is paused, and returns the write's error.
func (p *process) write(what string, needsSpace func() bool) (err error) {
	var resumed chan struct{}
	p.w.locked(func() {
		if !p.dead {
			p.w.stepLocked(p.machine, what)
		}
		resumed = p.resumed
	})
	if resumed != nil {
		select {
		case <-resumed:
		case <-p.killed:
		}
	}
	p.w.locked(func() {
		switch {
		case p.dead:
			err = syscall.EIO
		case p.diskFull && needsSpace():
			err = syscall.ENOSPC
		}
	})
	return err
}

func (p *process) writesKeystore(name string) error {
	if name == "" {
		return p.write("removes a file", func() bool { return false })
	}
	return p.write("writes "+name, func() bool { return true })
}

// sendsHeader sees the header of each request to a control port.
func (p *process) sendsHeader(name string, values []string) {
	if name != ":path" {
		return
	}
	route := path.Base(values[0])
	if route != "renew" && route != "reenrol" && route != "propose" {
		return
	}
	p.w.locked(func() {
		if p.dead {
			return
		}
		p.w.stepLocked(p.machine, "sends /"+route)
		if route != "propose" {
			p.losesNextResponse = p.w.losesRenewalLocked(p)
		}
	})
}

// editReplica puts a replica's data on a simulated disk.
func (p *process) editReplica(c *replica.Config) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	if p.replicas[c.ID] == nil {
		p.replicas[c.ID] = storetest.NewDisk(0)
		_ = os.MkdirAll(c.Dir, 0o700) // the node reports a directory that is missing
	}
	disk := raftDisk{p.replicas[c.ID], p}
	if p.dead {
		disk.Disk = storetest.NewDisk(0)
	}
	c.Stores = &replica.Stores{Log: disk, Stable: disk, Snapshots: disk}
	c.Space = disk.space
}

// raftDisk applies the faults of the machine's disk to the Raft data.
type raftDisk struct {
	*storetest.Disk
	p *process
}

func (d raftDisk) write(what string) error {
	return d.p.write(what, func() bool { return d.p.logFull })
}

func (d raftDisk) StoreLogs(logs []*raft.Log) error {
	if err := d.write("appends to the Raft log"); err != nil {
		return err
	}
	if err := d.Disk.StoreLogs(logs); err != nil {
		return err
	}
	d.p.w.locked(func() { d.p.w.stepLocked(d.p.machine, "has appended to the Raft log") })
	return nil
}

func (d raftDisk) SetUint64(key []byte, value uint64) error {
	if err := d.write("stores " + string(key)); err != nil {
		return err
	}
	return d.Disk.SetUint64(key, value)
}

func (d raftDisk) space() (replica.Space, error) {
	s := replica.Space{Free: 10 << 30, Total: 20 << 30}
	d.p.w.locked(func() {
		if d.p.diskFull {
			s.Free = 0
		}
	})
	return s, nil
}

package simtest_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/exec/taskerr"
	"skep/net/lease"
	"skep/store/object"
	"skep/store/volumes"
)

// leases has the keepers and shims of all machines, and the datagrams between them. It checks that:
//
//  1. No two machines run tasks of one volume at the same time.
//  2. A failover loses the writes of no longer than max_loss, and of the lease of a home that is cut off.
//  3. No task is stopped and no volume fails over unless a machine was off or cut off.
type leases struct {
	s *swarmed
	// harmed is set once a machine was off or cut off.
	harmed atomic.Bool

	mu       sync.Mutex
	machines []*leaseMachine
	leaders  map[string]func(question []byte, reply func([]byte)) // by host
}

type leaseMachine struct {
	*worker
	addr netip.Addr
	dir  lease.Dir
	// warden is nil while the machine is off. booted is when it was switched on, in Unix nanoseconds.
	warden atomic.Pointer[lease.Warden]
	booted atomic.Int64
	// shutdown is set while the machine ends in order, and diskFailed is since when its disk has failed.
	shutdown   atomic.Pointer[volumes.Shutdown]
	diskFailed atomic.Int64
}

const maxLoss = 20 * time.Second

func (l *leases) add(w *worker) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := &leaseMachine{worker: w, addr: netip.AddrFrom4([4]byte{192, 0, 2, byte(10 + len(l.machines))})}
	rate := 0.95 + l.s.rng.Float64()/10
	m.dir = lease.Dir{Path: filepath.Join(l.s.dir, w.host+"-leases"), Now: func() time.Duration {
		return time.Duration(float64(time.Since(time.Unix(0, m.booted.Load()))) * rate)
	}}
	m.switchOn()
	l.machines = append(l.machines, m)
}

func (m *leaseMachine) switchOn() {
	if m.warden.Load() == nil {
		m.booted.Store(time.Now().UnixNano())
		m.warden.Store(lease.NewWarden(m.dir))
	}
}

func (m *leaseMachine) switchOff() {
	m.warden.Store(nil)
	m.stop()
	m.halt()
	m.plane.clear()
	_ = m.dir.Clear()
	m.shutdown.Store(nil)
}

// of returns the machine of a host, or of its node.
func (l *leases) of(name string) *leaseMachine {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.machines[slices.IndexFunc(l.machines, func(m *leaseMachine) bool { return m.host == strings.TrimSuffix(name, "-1") })]
}

func (l *leases) listener(host string) lease.Listener {
	return func(ctx context.Context, take func([]byte, func([]byte))) error {
		l.mu.Lock()
		l.leaders[host] = take
		l.mu.Unlock()
		<-ctx.Done()
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.leaders, host)
		return ctx.Err()
	}
}

// send loses some datagrams, and repeats some much later.
func (l *leases) send(from, to *leaseMachine, deliver func()) {
	if !l.s.cluster.Net.Reaches(from.host, to.host) || rand.IntN(10) == 0 {
		return
	}
	time.AfterFunc(rand.N(50*time.Millisecond), deliver)
	if rand.IntN(50) == 0 {
		time.AfterFunc(rand.N(2*lease.Wait), deliver)
	}
}

// ask carries a question to a machine's keeper and to its manager, and their promises back.
func (l *leases) ask(from, to *leaseMachine, question []byte) {
	reply := func(promise []byte) {
		l.send(to, from, func() {
			if w := from.warden.Load(); w != nil {
				w.Renew(promise)
			}
		})
	}
	l.send(from, to, func() {
		if w := to.warden.Load(); w != nil {
			if promise := w.Promise(question); promise != nil {
				reply(promise)
			}
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if take := l.leaders[to.host]; take != nil {
			take(question, reply)
		}
	})
}

// run is the keepers, the shims and the writes of the tasks, until ctx ends.
func (l *leases) run(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(lease.Interval) {
		for _, m := range l.machines {
			w := m.warden.Load()
			if w == nil {
				continue
			}
			for _, q := range w.Questions(time.Now()) {
				for _, to := range l.machines {
					if slices.Contains(q.To, to.addr) {
						l.ask(m, to, q.Data)
					}
				}
			}
			l.fence(m)
			for _, state := range m.dir.States() {
				if since := m.diskFailed.Load(); state.Begun && state.Notice.DiskFailed != since {
					_ = m.dir.NoteFailure(state.Volume, since)
				}
				if state.Lapsed {
					_ = m.dir.Release(state.Volume, func() error { return nil }) // its boxes are fenced
				}
			}
		}
		l.s.storage.write()
	}
}

// fence kills the boxes of a machine whose leases are over.
func (l *leases) fence(m *leaseMachine) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, b := range m.boxes {
		if b.running && m.lapsed(b.task.Task) {
			l.s.trace.Log("%s fences task %s", m.host, b.task.Task.ID)
			if !l.harmed.Load() {
				l.s.trace.Violate("a healthy task is stopped on %s", m.host)
			}
			b.stop(137)
			l.s.storage.locked(func() { l.s.storage.did["fence"]++ })
		}
	}
}

func (m *leaseMachine) lapsed(t *object.Task) bool {
	return slices.ContainsFunc(t.Volumes, func(v object.TaskVolume) bool { return m.dir.Lapsed(v.ID) })
}

func (l *leases) mount(t *object.Task) (release func(), err error) {
	if m := l.of(t.NodeID); m.lapsed(t) || m.shutdown.Load() != nil {
		return nil, taskerr.ErrTemporary
	}
	st := l.s.storage
	st.locked(func() {
		for _, v := range t.Volumes {
			l.checkMount(t.NodeID, v)
		}
	})
	return st.mount(t)
}

func (l *leases) checkMount(node string, v object.TaskVolume) {
	st := l.s.storage
	for _, m := range l.machines {
		if m.node() != node && st.runs(slot{node: m.node(), volume: v.ID}) {
			l.s.trace.Violate("%s is written on %s and on %s at one time", v.Name, m.node(), node)
		}
	}
	d, last := st.dirs[slot{node: node, volume: v.ID}], st.latest[v.ID]
	if d == nil || last == nil || d.Epoch <= last.Epoch {
		return
	}
	lost := slices.DeleteFunc(slices.Clone(last.data), func(n int) bool { return slices.Contains(d.data, n) })
	if len(lost) == 0 {
		return
	}
	st.did["failover"]++
	if !l.harmed.Load() {
		l.s.trace.Violate("%s loses writes, although no machine was off or cut off", v.Name)
	}
	// The lease of a slow clock is longer, and a shim looks once in an interval here.
	if span := st.times[lost[len(lost)-1]-1].Sub(st.times[lost[0]-1]); span > maxLoss+lease.Wait {
		l.s.trace.Violate("%s loses the writes of %v", v.Name, span)
	}
}

// SetLease follows the contract of [volumerpc.Nodes.SetLease].
func (n volumeNodes) SetLease(ctx context.Context, node string, c volumerpc.LeaseChange) error {
	dir := n.s.leases.of(node).dir
	err := n.call(ctx, node, 300*time.Millisecond, func() error {
		if c.Terms != nil && n.s.leases.of(node).shutdown.Load() != nil {
			return errors.New("its machine is shutting down")
		}
		return dir.Replace(c.ID, c.Was, c.Terms)
	})
	n.s.trace.Log("%s: lease of %s on %s, was %q, ends %t: %v", n.leader, c.ID, node, c.Was, c.Terms == nil, err)
	if err != nil || c.Terms == nil || len(c.Terms.Ask) == 0 {
		return err
	}
	for range 5 {
		if time.Sleep(lease.Interval); dir.State(c.ID).Begun {
			return dir.NoteEnforced(c.ID, lease.TermOf(c.Terms.Key))
		}
	}
	return errors.New("the leader does not answer")
}

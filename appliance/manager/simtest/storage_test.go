package simtest_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
)

// storage is the disks of all workers. It checks the invariants of volumes at each use:
//
//  1. One epoch of a volume is mounted on one node only.
//  2. A volume that was ever mounted is never made anew.
//  3. A task finds all that was written, unless a user agreed to lose it. For failovers see [leases].
//  4. No write vanishes from all disks, unless its volume was removed.
//  5. What is mounted or backed up is of one instant.
type storage struct {
	// reliable ends the random failures of requests.
	reliable atomic.Bool
	// busyUntil is until when no home can be closed, in Unix nanoseconds.
	busyUntil atomic.Int64
	s         *swarmed

	mu   sync.Mutex
	dirs map[slot]*directoryOf
	// mirrors has the snapshots that were taken for later syncs of a group.
	mirrors map[slot]directoryOf
	aside   []*directoryOf
	backups [][]int
	mounts  map[string]*object.Task // by task
	written int
	times   []time.Time // of each write
	// These are by volume. latest is the data of its highest epoch that was mounted.
	latest  map[string]*directoryOf
	removed map[string]bool
	// mountedOn is by volume and epoch, and so is agreed: the epochs that a user's choice began.
	mountedOn map[volumerpc.Ref]string
	agreed    map[volumerpc.Ref]bool
	// did counts what has happened, to show that the simulation tests something.
	did map[string]int
}

// slot is where a node keeps one directory of a volume.
type slot struct {
	node, volume string
	unpacked     bool
}

// directoryOf is a directory of a volume. Its data is the numbers of the writes that it has.
type directoryOf struct {
	volumerpc.Held
	data []int
	torn bool
	// restored is set until a restored backup is mounted.
	restored bool
}

func newStorage(s *swarmed) *storage {
	return &storage{
		s: s, dirs: map[slot]*directoryOf{}, mounts: map[string]*object.Task{}, latest: map[string]*directoryOf{}, removed: map[string]bool{},
		mirrors: map[slot]directoryOf{}, mountedOn: map[volumerpc.Ref]string{}, agreed: map[volumerpc.Ref]bool{}, did: map[string]int{},
	}
}

func (st *storage) locked(do func()) {
	st.mu.Lock()
	defer st.mu.Unlock()
	do()
}

func (st *storage) mount(t *object.Task) (release func(), err error) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if len(t.Volumes) == 0 {
		st.s.trace.Violate("task %s starts without its volumes", t.ID)
	}
	for _, v := range t.Volumes {
		ref, at := volumerpc.Ref{ID: v.ID, Name: v.Name, Epoch: v.Epoch}, slot{node: t.NodeID, volume: v.ID}
		if st.dirs[at] == nil && v.New {
			st.create(at, ref)
		}
		if d := st.dirs[at]; d == nil || d.Ref != ref || d.Role != volumerpc.Home || st.runs(at) {
			return nil, errors.New("the volume is not here, or is in use")
		}
	}
	for _, v := range t.Volumes {
		st.checkMount(t.NodeID, st.dirs[slot{node: t.NodeID, volume: v.ID}])
	}
	st.mounts[t.ID] = t
	st.did["mount"]++
	st.writeFor(t)
	return func() {
		st.locked(func() {
			st.writeFor(t) // as a database does when it stops
			delete(st.mounts, t.ID)
		})
	}, nil
}

func (st *storage) create(at slot, ref volumerpc.Ref) {
	if st.latest[ref.ID] != nil && !st.removed[ref.ID] {
		st.s.trace.Violate("%s is made anew on %s", ref.Name, at.node)
	}
	st.dirs[at] = &directoryOf{Held: volumerpc.Held{Ref: ref, Role: volumerpc.Home}}
}

func (st *storage) checkMount(node string, d *directoryOf) {
	if other := st.mountedOn[d.Ref]; other != "" && other != node {
		st.s.trace.Violate("epoch %d of %s is mounted on %s and on %s", d.Epoch, d.Name, other, node)
	}
	st.mountedOn[d.Ref] = node
	if d.torn {
		st.s.trace.Violate("%s mounts %s, which is of no one instant", node, d.Name)
	}
	last := st.latest[d.ID]
	if last != nil && last.Epoch > d.Epoch {
		return // a former home that has not heard of the promotion
	}
	if last != nil && !slices.Equal(last.data, d.data) && !d.restored && st.s.leases == nil && !st.agreedBetween(last.Ref, d.Epoch) {
		st.s.trace.Violate("%s mounts %s at epoch %d with %d writes, and epoch %d had %d", node, d.Name, d.Epoch, len(d.data), last.Epoch, len(last.data))
	}
	d.restored = false
	st.latest[d.ID] = &directoryOf{Held: d.Held, data: d.data}
}

func (st *storage) agreedBetween(from volumerpc.Ref, to uint64) bool {
	for from.Epoch++; from.Epoch <= to; from.Epoch++ {
		if st.agreed[from] {
			return true
		}
	}
	return false
}

// write lets every running task write once.
func (st *storage) write() {
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, t := range st.mounts {
		st.writeFor(t)
	}
}

func (st *storage) writeFor(t *object.Task) {
	for _, v := range t.Volumes {
		d := st.dirs[slot{node: t.NodeID, volume: v.ID}]
		if d == nil || d.Epoch != v.Epoch {
			continue // its directory was lost, or set aside
		}
		st.written++
		st.times = append(st.times, time.Now())
		d.data = append(slices.Clip(d.data), st.written)
		if last := st.latest[v.ID]; last.Epoch == d.Epoch {
			last.data = d.data
		}
	}
}

// runs reports whether a container runs with a volume.
func (st *storage) runs(at slot) bool {
	for _, t := range st.mounts {
		if t.NodeID == at.node && slices.ContainsFunc(t.Volumes, func(v object.TaskVolume) bool { return v.ID == at.volume }) {
			return true
		}
	}
	return false
}

// replace puts d, which may be nil, in the place of a directory.
func (st *storage) replace(at slot, d *directoryOf, why string) {
	old := st.dirs[at]
	if delete(st.dirs, at); d != nil {
		st.dirs[at] = d
	}
	if old == nil || old.torn || at.unpacked || len(old.data) == 0 || st.removed[at.volume] {
		return
	}
	last := old.data[len(old.data)-1]
	has := func(o *directoryOf) bool { return !o.torn && slices.Contains(o.data, last) }
	inBackup := slices.ContainsFunc(st.backups, func(b []int) bool { return slices.Contains(b, last) })
	if !inBackup && !slices.ContainsFunc(slices.Concat(st.aside, slices.Collect(maps.Values(st.dirs))), has) {
		st.s.trace.Violate("%s of %s on %s loses write %d, which no other disk has", why, old.Name, at.node, last)
	}
}

func (st *storage) setAside(at slot) {
	if d := st.dirs[at]; d != nil {
		st.aside = append(st.aside, d)
		st.did["set aside"]++
		delete(st.dirs, at)
	}
}

// activate follows the contract of [volumerpc.Nodes.Activate].
func (st *storage) activate(node string, ref volumerpc.Ref, origin object.VolumeOrigin) error {
	at, from := slot{node: node, volume: ref.ID}, slot{node, ref.ID, true}
	d := st.dirs[at]
	switch {
	case d != nil && d.Ref == ref && d.Role == volumerpc.Home:
		return nil
	case d != nil && d.Epoch >= ref.Epoch:
		return fmt.Errorf("the disk has epoch %d", d.Epoch)
	case origin == object.OriginNew && d == nil:
		st.create(at, ref)
		return nil
	case origin == object.OriginBackup && st.dirs[from] != nil:
		st.setAside(at)
		d = st.dirs[from]
		delete(st.dirs, from)
		st.dirs[at], d.restored = d, true
	case origin == object.OriginHome && d != nil && d.Role != volumerpc.Copy:
	case origin == object.OriginCopy && d != nil && (d.Role == volumerpc.Closed || d.Role == volumerpc.Copy && d.Taken != 0):
	default:
		return fmt.Errorf("there is no data of origin %s", origin)
	}
	d.Ref, d.Role, d.Taken = ref, volumerpc.Home, 0
	st.did["activate "+string(origin)]++
	return nil
}

// read returns what a sync sends.
func (st *storage) read(r volumerpc.SyncRequest) (*directoryOf, error) {
	d := st.dirs[slot{node: r.From, volume: r.ID}]
	if d == nil || d.Ref != r.Ref || d.Role == volumerpc.Copy || r.Mode == volumerpc.Final && d.Role != volumerpc.Closed {
		return nil, errors.New("the source has no such home")
	}
	if m := st.mirrors[slot{node: r.From, volume: r.ID}]; r.At != 0 && m.Taken == r.At && m.Ref == r.Ref {
		return &m, nil
	}
	sent := &directoryOf{Held: volumerpc.Held{Ref: r.Ref, Role: volumerpc.Copy}, data: d.data, torn: r.Mode == volumerpc.Live, restored: d.restored}
	if !sent.torn {
		sent.Taken = time.Now().UnixNano()
	}
	for _, ref := range r.With {
		at := slot{node: r.From, volume: ref.ID}
		if other := st.dirs[at]; other != nil && other.Ref == ref && other.Role == volumerpc.Home {
			st.mirrors[at] = directoryOf{Held: volumerpc.Held{Ref: ref, Role: volumerpc.Copy, Taken: sent.Taken}, data: other.data, restored: other.restored}
		}
	}
	return sent, nil
}

// receive ends a sync.
func (st *storage) receive(r volumerpc.SyncRequest, sent *directoryOf) error {
	at := slot{node: r.To, volume: r.ID}
	old := st.dirs[at]
	if old != nil && (old.Role != volumerpc.Copy || old.Epoch > r.Epoch || old.Taken > sent.Taken) {
		return errors.New("the target has something better")
	}
	if st.s.bugs.lazy && r.Mode == volumerpc.Final && old != nil {
		sent.data = old.data
	}
	st.replace(at, sent, "a sync")
	st.did[string(r.Mode)]++
	return nil
}

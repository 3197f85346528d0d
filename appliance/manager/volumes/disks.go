package volumes

import (
	"iter"
	"maps"
	"math"
	"slices"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
	rules "skep/store/volumes"
)

// The leader learns what is on a node's disk from its inventory, the list of its volume directories. This file caches
// the inventories, and tracks which parts of them are out of date. polling.go requests them.

// place is a volume on a node, by their IDs.
type place struct{ volume, node string }

// dir is a directory of a volume on a node.
type dir struct {
	volumerpc.Held
	node string
}

// nodeInventory is a node's last response to a request for its inventory.
type nodeInventory struct {
	volumerpc.Inventory
	// began is the value of disks.clock when the request was made.
	began uint64
	// ended is its value when the response was stored.
	ended uint64
	// asked is when the request was made, and at when it ended.
	asked, at time.Time
	// failing is when the requests began to fail.
	failing time.Time
	// failed is set if the node did not respond. stale is set if the node should be asked again, usually because a step
	// has finished there since.
	failed, stale bool
}

// disks is what the leader knows about the nodes' disks.
//
// Steps change the disks, and an inventory can be in flight at the same time. A decision based on such an inventory
// could repeat the step, or delete the wrong directory. So an inventory is valid for a volume only if it was requested
// after the last step for that volume on that node had finished.
type disks struct {
	// began is when this leader's loop started.
	began time.Time
	// clock is a logical clock that orders inventory requests, their responses, and the completions of steps.
	clock uint64
	// inventories has the last response of each node, by node ID.
	inventories map[string]nodeInventory
	// unreliable has one response from each node whose disk has failed. It is used only to keep a new volume from
	// starting empty while that disk may have its data.
	unreliable map[string]nodeInventory
	// touched has the logical time at which the last step on a place finished, until a later inventory has arrived. busy
	// counts the steps that are running on a place.
	touched map[place]uint64
	busy    map[place]int
	// quick has the last quick sync that has reached a place.
	quick map[place]quickResult
	// filling has the homes that waited for their first files in the last pass.
	filling map[place]bool
}

func newDisks() *disks {
	return &disks{
		inventories: map[string]nodeInventory{}, unreliable: map[string]nodeInventory{}, touched: map[place]uint64{}, busy: map[place]int{},
		quick: map[place]quickResult{},
	}
}

func (d *disks) tick() uint64 {
	d.clock++
	return d.clock
}

// begin and end enclose a step that changes a place.
func (d *disks) begin(p place) { d.busy[p]++ }

func (d *disks) end(p place) {
	d.busy[p]--
	if d.busy[p] == 0 {
		delete(d.busy, p)
	}
	d.invalidate(p)
}

// invalidate makes all inventories that were requested so far invalid for a place.
func (d *disks) invalidate(p place) {
	d.touched[p] = d.tick()
	d.markStale(p.node)
}

// noteFills treats a client's upload of a volume's first files as a step. An inventory from the middle of it would show
// the files as data.
func (d *disks) noteFills(volumes iter.Seq[*object.Volume]) {
	before := d.filling
	d.filling = map[place]bool{}
	for v := range volumes {
		if home := (place{v.ID, v.Home}); rules.Unfilled(v) {
			d.filling[home] = true
		} else if before[home] {
			d.invalidate(home)
		}
	}
}

// markStale makes the loop request a node's inventory again. The present one stays valid until then.
func (d *disks) markStale(node string) {
	if s, ok := d.inventories[node]; ok {
		s.stale = true
		d.inventories[node] = s
	}
}

// put stores the response of a node.
func (d *disks) put(node string, s nodeInventory) {
	for p, at := range d.touched {
		switch {
		case p.node != node:
		case at < s.began:
			delete(d.touched, p) // the request was made after the step, so the response shows its result
		default:
			s.stale = true // the response may be from before the step, so the node is asked again
		}
	}
	s.ended = d.tick()
	s.failing = s.at
	if last := d.inventories[node]; last.failed {
		s.failing = last.failing
	}
	d.inventories[node] = s
}

// polledAfter reports whether node's inventory was requested after that of other had arrived.
func (d *disks) polledAfter(node, other string) bool {
	return d.inventories[node].began > d.inventories[other].ended
}

// known reports whether the leader has a valid inventory for a volume on a node.
func (d *disks) known(p place) bool {
	s, ok := d.inventories[p.node]
	_, touched := d.touched[p]
	answered := ok && !s.failed
	changed := touched || d.busy[p] != 0
	return answered && !changed
}

// free returns the free disk space of a node in bytes, or the largest int64 if that is unknown.
func (d *disks) free(node string) int64 {
	if s, ok := d.inventories[node]; ok && !s.failed {
		return s.Free
	}
	return math.MaxInt64
}

// anyLeases reports whether a node still takes part in a lease.
func (d *disks) anyLeases() bool {
	for _, s := range d.inventories {
		if len(s.Leases) > 0 {
			return true
		}
	}
	return false
}

// byVolume returns the directories that are known to exist, in the order of their nodes.
func (d *disks) byVolume() map[string][]dir {
	dirs := map[string][]dir{}
	for _, node := range slices.Sorted(maps.Keys(d.inventories)) {
		for _, h := range d.inventories[node].Held {
			if d.known(place{h.ID, node}) {
				dirs[h.ID] = append(dirs[h.ID], dir{h, node})
			}
		}
	}
	return dirs
}

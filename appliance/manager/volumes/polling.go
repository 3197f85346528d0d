package volumes

import (
	"context"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire/volumerpc"
	"skep/net/lease"
	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

// Nodes do not report changes of their volume directories, so the leader polls them for their inventories. This file
// decides how often: twice a second while a task waits for the result, and rarely if a node has no volumes.
//
// A node is "named" if a volume's record in the store refers to it, for example as its home (the node with its data) or
// as a standby (a node with a copy). p.drafts are the working copies of those records.

const (
	// These are the polling intervals: for a node that a task waits for, for one that has a problem or is measuring a
	// volume, for one that has a volume, and for any other.
	pollUrgent   = 500 * time.Millisecond
	pollTroubled = 2 * time.Second
	pollHolder   = time.Minute
	pollOther    = 10 * time.Minute
	// pollFull is the interval for a node that has too little disk space for data that needs a node.
	pollFull = 15 * time.Second

	inventoryTimeout = 10 * time.Second
	maxPolls         = 32
)

// pollsDue returns the nodes to poll now. Those that a record names come first.
func (p *pass) pollsDue() []string {
	named := p.intervals()
	unplaced, isWaiting := p.unplaced()
	var first, others []string
	for n := range p.snap.Nodes.All() {
		s, asked := p.disks.inventories[n.ID]
		every, isNamed := named[n.ID]
		if !isNamed {
			every = pollOther
		}
		lacksSpace := !s.failed && s.Free <= unplaced
		if isWaiting && lacksSpace {
			every = min(every, pollFull)
		}
		isFresh := asked && !s.stale && !p.recheck[n.ID]
		switch {
		case p.disks.needsUnreliableInventory(n) && slices.ContainsFunc(p.drafts, rules.Unused):
			others = append(others, n.ID)
		case !serves(n):
			// It cannot be asked.
		case isFresh && !p.reached(s.at.Add(min(every, pollInterval(s, isNamed)))):
			// Its last response is recent enough.
		case isNamed:
			first = append(first, n.ID)
		default:
			others = append(others, n.ID)
		}
	}
	return append(first, others...)
}

// unplaced returns the total size of the volumes that may need another node, for a copy or to finish a drain.
func (p *pass) unplaced() (size int64, found bool) {
	for _, v := range p.drafts {
		working := 0
		for _, c := range v.Copies {
			if c.Standby() && c.Error == "" {
				working++
			}
		}
		if working < p.usage.Protection(v).Standbys() || p.mustLeave(v) {
			size += v.Size
			found = true
		}
	}
	return size, found
}

// intervals returns how often the records need the inventories of the nodes that they name.
func (p *pass) intervals() map[string]time.Duration {
	every := map[string]time.Duration{}
	need := func(node string, interval time.Duration) {
		if known, ok := every[node]; !ok || interval < known {
			every[node] = interval
		}
	}
	for _, v := range p.drafts {
		for _, node := range nodesOf(v) {
			need(node, pollHolder)
		}
		holdsDrainUp := v.MoveError != "" && p.mustLeave(v)
		if v.Error != "" || holdsDrainUp {
			need(v.Home, pollTroubled)
		}
		if len(v.Copies) > 0 && p.restarting(v.Home) {
			need(v.Home, pollUrgent) // it says when the final sync can start
		}
		// Most volumes that get data get it soon, and the next backup of the swarm must not say that they have none.
		awaitsFirstFile := v.Vacant != 0 && p.now.Sub(v.CreatedAt) < vacantStep
		if awaitsFirstFile || p.mover.groupMayBeVacant(v) {
			need(v.Home, pollVacant)
		}
		protected := v.Lease != nil && v.Lease.Held && !v.Lease.Behind
		mayFailOverSoon := protected && (!p.up(v.Home) || v.NoFailover != "" || p.failovers.noticeOf(v).DiskFailed != 0)
		if mayFailOverSoon {
			need(v.Lease.Standby, lease.Interval) // it knows whether it gets heartbeats from the home
		}
		if node := p.earlierNode(v); node != "" {
			need(node, pollTroubled) // a user may remove that data
		}
	}
	for node := range every {
		if p.taskIsStartingOn(node) {
			need(node, pollUrgent)
		}
	}
	return every
}

func (p *pass) earlierNode(v *object.Volume) string {
	if !rules.Unused(v) {
		return ""
	}
	return p.reconciler.earlierData(v)
}

// taskIsStartingOn reports whether a task with volumes is about to start on a node. The node may have restarted without
// the leader noticing, and the task then waits until its homes are confirmed again.
func (p *pass) taskIsStartingOn(node string) bool {
	for t := range p.snap.Tasks.By(store.ByNode, node) {
		isStarting := wanted(t) && t.Status.State != swarm.TaskStateRunning
		if len(t.Volumes) > 0 && isStarting {
			return true
		}
	}
	return false
}

// pollInterval returns how soon a node is polled again, given its last response. named is set if a record names it.
func pollInterval(s nodeInventory, named bool) time.Duration {
	measuring := slices.ContainsFunc(s.Held, func(h volumerpc.Held) bool { return h.Role == volumerpc.Home && h.Size < 0 })
	namedButSilent := s.failed && named
	switch {
	case s.failed && s.at.Sub(s.failing) < inventoryWait:
		return pollUrgent
	case measuring || namedButSilent:
		return pollTroubled
	case s.failed || len(s.Held) > 0:
		return pollHolder
	default:
		return pollOther
	}
}

// forgetAbsent drops the inventories of nodes that are not up, because their disks may change meanwhile. If a node is
// up but its disk has failed, its inventory is kept as unreliable.
func (ctl *controller) forgetAbsent(nodes func(string) (*object.Node, bool)) {
	for id, s := range ctl.disks.inventories {
		if n, ok := nodes(id); !ok || !serves(n) {
			ctl.disks.unreliable[id] = s
			delete(ctl.disks.inventories, id)
		}
	}
	for id := range ctl.disks.unreliable {
		if n, ok := nodes(id); !ok || !upOnFailedDisk(n) {
			delete(ctl.disks.unreliable, id)
		}
	}
}

func upOnFailedDisk(n *object.Node) bool {
	return n.Status.State == swarm.NodeStateReady && rules.AllOnFailedDisk(n)
}

// needsUnreliableInventory reports whether a node whose disk has failed still has to be asked what it can list.
func (d *disks) needsUnreliableInventory(n *object.Node) bool {
	_, asked := d.unreliable[n.ID]
	return upOnFailedDisk(n) && !asked
}

// pollInventory asks a node for its inventory, unless such a request is in progress or too many are.
func (ctl *controller) pollInventory(ctx context.Context, node string) {
	if ctl.asking[node] || len(ctl.asking) >= maxPolls {
		return
	}
	ctl.asking[node] = true
	began := ctl.disks.tick()
	asked := time.Now()
	ctl.spawn(ctx, func() func() error {
		limited, cancel := context.WithTimeout(ctx, inventoryTimeout)
		defer cancel()
		inventory, err := ctl.Nodes.List(limited, node, backedUpOn(ctl.Store.Snapshot(), node)...)
		return func() error {
			delete(ctl.asking, node)
			ctl.disks.put(node, nodeInventory{Inventory: inventory, began: began, asked: asked, at: time.Now(), failed: err != nil})
			return nil
		}
	})
}

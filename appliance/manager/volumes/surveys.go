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

const (
	// These are the intervals of inventories: of a node that a task waits for, of one that something
	// is wrong with or that is measuring, of one that has a volume, and of any other.
	watchAwaited  = 500 * time.Millisecond
	watchTroubled = 2 * time.Second
	watchHolder   = time.Minute
	watchOther    = 10 * time.Minute
	// watchRoom is that of a node which has no room for data that needs a place.
	watchRoom = 15 * time.Second

	surveyTimeout = 10 * time.Second
	maxSurveys    = 32
)

// surveysDue returns the nodes to ask for their inventories, those that records name first.
func (r *round) surveysDue() []string {
	named := r.intervals()
	unplaced, isWaiting := r.unplaced()
	var first, others []string
	for n := range r.snap.Nodes.All() {
		s, asked := r.disks.surveys[n.ID]
		every, isNamed := named[n.ID]
		if !isNamed {
			every = watchOther
		}
		lacksRoom := !s.failed && s.Free <= unplaced
		if isWaiting && lacksRoom {
			every = min(every, watchRoom)
		}
		isCurrent := asked && !s.stale && !r.recheck[n.ID]
		switch {
		case r.disks.owesUnsure(n) && slices.ContainsFunc(r.drafts, rules.Unused):
			others = append(others, n.ID)
		case !serves(n):
			// It cannot be asked.
		case isCurrent && !r.reached(s.at.Add(min(every, interval(s, isNamed)))):
			// Its last answer is recent enough.
		case isNamed:
			first = append(first, n.ID)
		default:
			others = append(others, n.ID)
		}
	}
	return append(first, others...)
}

// unplaced returns the size of the volumes that may need another node, for a copy or to end a drain.
func (r *round) unplaced() (size int64, found bool) {
	for _, v := range r.drafts {
		working := 0
		for _, c := range v.Copies {
			if c.Standby() && c.Error == "" {
				working++
			}
		}
		if working < r.usage.Protection(v).Copies-1 || r.drained(v.Home) {
			size, found = size+v.Size, true
		}
	}
	return size, found
}

// intervals returns how often the records need the inventories of the nodes that they name.
func (r *round) intervals() map[string]time.Duration {
	every := map[string]time.Duration{}
	need := func(node string, interval time.Duration) {
		if known, ok := every[node]; !ok || interval < known {
			every[node] = interval
		}
	}
	for _, v := range r.drafts {
		for _, node := range nodesOf(v) {
			need(node, watchHolder)
		}
		holdsDrainUp := v.MoveError != "" && r.drained(v.Home)
		if v.Error != "" || holdsDrainUp {
			need(v.Home, watchTroubled)
		}
		if len(v.Copies) > 0 && r.restarting(v.Home) {
			need(v.Home, watchAwaited) // it says when the last round can begin
		}
		if r.mover.groupMayBeVacant(v) {
			need(v.Home, watchVacant)
		}
		protected := v.Lease != nil && v.Lease.Held && !v.Lease.Behind
		mayFailOverSoon := protected && (!r.up(v.Home) || v.NoFailover != "" || r.guardian.noticeOf(v).DiskFailed != 0)
		if mayFailOverSoon {
			need(v.Lease.Standby, lease.Interval) // it knows whether it hears the home
		}
		if node := r.earlierNode(v); node != "" {
			need(node, watchTroubled) // a user may remove that data
		}
	}
	for node := range every {
		if r.awaited(node) {
			need(node, watchAwaited)
		}
	}
	return every
}

func (r *round) earlierNode(v *object.Volume) string {
	if !rules.Unused(v) {
		return ""
	}
	return r.reconciler.earlierData(v)
}

// awaited reports whether a task with volumes is about to start on a node. The node may have
// restarted without being missed, and its homes then need to be confirmed.
func (r *round) awaited(node string) bool {
	for t := range r.snap.Tasks.By(store.ByNode, node) {
		isStarting := wanted(t) && t.Status.State != swarm.TaskStateRunning
		if len(t.Volumes) > 0 && isStarting {
			return true
		}
	}
	return false
}

// interval returns how soon a node is asked again, given its last answer. named is set if a record names it.
func interval(s survey, named bool) time.Duration {
	measuring := slices.ContainsFunc(s.Held, func(h volumerpc.Held) bool { return h.Role == volumerpc.Home && h.Size < 0 })
	namedButSilent := s.failed && named
	switch {
	case s.failed && s.at.Sub(s.failing) < inventoryWait:
		return watchAwaited
	case measuring || namedButSilent:
		return watchTroubled
	case s.failed || len(s.Held) > 0:
		return watchHolder
	default:
		return watchOther
	}
}

// forgetAbsent drops the inventories of nodes that are not up. Their disks may change meanwhile. That of
// a node whose disk has failed becomes unsure.
func (k *keeper) forgetAbsent(nodes func(string) (*object.Node, bool)) {
	for id, s := range k.disks.surveys {
		if n, ok := nodes(id); !ok || !serves(n) {
			k.disks.unsure[id] = s
			delete(k.disks.surveys, id)
		}
	}
	for id := range k.disks.unsure {
		if n, ok := nodes(id); !ok || !upOnFailedDisk(n) {
			delete(k.disks.unsure, id)
		}
	}
}

func upOnFailedDisk(n *object.Node) bool {
	return n.Status.State == swarm.NodeStateReady && rules.AllOnFailedDisk(n)
}

// owesUnsure reports whether a node whose disk has failed has yet to say what it believes to have.
func (d *disks) owesUnsure(n *object.Node) bool {
	_, asked := d.unsure[n.ID]
	return upOnFailedDisk(n) && !asked
}

// survey asks a node for its inventory, unless that is under way.
func (k *keeper) survey(ctx context.Context, node string) {
	if k.asking[node] || len(k.asking) >= maxSurveys {
		return
	}
	k.asking[node] = true
	began, asked := k.disks.tick(), time.Now()
	k.spawn(ctx, func() func() error {
		limited, cancel := context.WithTimeout(ctx, surveyTimeout)
		defer cancel()
		inventory, err := k.Nodes.List(limited, node, backedUpOn(k.Store.Snapshot(), node)...)
		return func() error {
			delete(k.asking, node)
			k.disks.put(node, survey{Inventory: inventory, began: began, asked: asked, at: time.Now(), failed: err != nil})
			return nil
		}
	})
}

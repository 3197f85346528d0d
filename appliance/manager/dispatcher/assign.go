package dispatcher

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/store"
	"skep/store/object"
)

// item identifies an object that a node can be sent.
type item struct {
	kind object.Kind
	key  string
}

// sent records what a node was sent in a session.
type sent struct {
	// items holds a stamp for each object. A different stamp means that the object
	// has changed in a way that matters to the node.
	items map[item]int
	count uint64            // sets so far
	swarm [sha256.Size]byte // hash of the last wire.Swarm
	nodes uint64            // position in the nodeAddresses
	// noNodes: it was sent an empty list, which ends its gossip.
	noNodes bool
	// ipsec is the hash of the keys of encrypted networks that it was sent.
	ipsec [sha256.Size]byte
	// networks are the parts of the current set that are still to be sent. When
	// applyTimer fires, the next set is sent although the last one was not confirmed.
	networks   []*wire.Networks
	applyTimer *time.Timer
}

// nextAssignments returns the next set of assignments for the node, or nil if
// nothing changed. The first set is complete. held reports whether the stop of a
// task has to wait: until then the node is told to keep it running.
func (s *sent) nextAssignments(snap *store.Snapshot, node string, held func(task string) bool) (*wire.Assignments, error) {
	want := make(map[item]need, len(s.items)+2)
	needs(want, snap, node, held)
	set := &wire.Assignments{Complete: s.count == 0}
	for i := range s.items {
		if _, ok := want[i]; !ok {
			set.Items = append(set.Items, wire.Item{Kind: i.kind, Key: i.key})
			delete(s.items, i)
		}
	}
	for i, w := range want {
		if stamp, ok := s.items[i]; ok && stamp == w.stamp {
			continue
		}
		packed, err := wire.Pack(w.object)
		if err != nil {
			return nil, err
		}
		set.Items, s.items[i] = append(set.Items, packed), w.stamp
	}
	if len(set.Items) == 0 && !set.Complete {
		return nil, nil
	}
	slices.SortFunc(set.Items, func(a, b wire.Item) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Key, b.Key)) })
	if s.count > 0 {
		set.AppliesTo = version(s.count)
	}
	s.count++
	set.ResultsIn = version(s.count)
	return set, nil
}

type need struct {
	object object.Object
	stamp  int
}

// needs adds to want the objects that a node must have: its tasks and what they refer
// to. Only the desired state of a task and the default log driver change for the node.
func needs(want map[item]need, snap *store.Snapshot, node string, held func(task string) bool) {
	add := func(o object.Object, stamp int) { want[item{o.Kind(), o.Key()}] = need{o, stamp} }
	for t := range object.Prefetched(snap.Tasks.By(store.ByNode, node)) {
		if object.Rank(t.Status.State) < object.Rank(swarm.TaskStateAssigned) {
			continue
		}
		if object.Ended(t.DesiredState) && held(t.ID) {
			t = t.Clone().(*object.Task)
			t.DesiredState = swarm.TaskStateRunning
		}
		add(t, object.Rank(t.DesiredState))
		rev := snap.Revision(t.ServiceID, t.SpecVersion)
		if rev == nil {
			continue
		}
		add(withLogDriver(snap, rev))
		// Tasks that ended, or are to end, no longer need secrets and configs.
		if c := rev.Spec.ContainerSpec; c != nil && !object.Ended(t.Status.State) && !object.Ended(t.DesiredState) {
			for _, ref := range c.Secrets {
				if s, ok := snap.Secrets.Get(ref.SecretID); ok {
					add(s, 1)
				}
			}
			for _, ref := range c.Configs {
				if s, ok := snap.Configs.Get(ref.ConfigID); ok {
					add(s, 1)
				}
			}
		}
	}
}

// assignment is all that needs depends on of a task that changes.
type assignment struct {
	node    string
	desired swarm.TaskState
	ended   bool
}

func assignmentOf(snap *store.Snapshot, task string) assignment {
	t, ok := snap.Tasks.Get(task)
	if !ok || object.Rank(t.Status.State) < object.Rank(swarm.TaskStateAssigned) {
		return assignment{}
	}
	return assignment{t.NodeID, t.DesiredState, object.Ended(t.Status.State)}
}

// withLogDriver returns a revision with the swarm's default log driver, unless it has its own,
// and its stamp. A new default is for containers that are created afterwards.
func withLogDriver(snap *store.Snapshot, rev *object.Revision) (_ object.Object, stamp int) {
	d := snap.LogDriver(rev)
	if d == rev.Spec.LogDriver {
		return rev, 1
	}
	with := *rev
	with.Spec.LogDriver = d
	return &with, int(crc32.ChecksumIEEE(fmt.Appendf(nil, "%q", *d)))
}

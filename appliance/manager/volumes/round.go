package volumes

import (
	"reflect"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/volumerpc"
	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

// round is one decision, on one snapshot and what is known of the disks. It does no I/O.
type round struct {
	snap  *store.Snapshot
	usage *rules.Usage
	disks *disks
	dirs  map[string][]dir
	now   time.Time
	// next is when to decide again at the latest, or zero.
	next time.Time
	// recheck has the nodes whose inventories are needed again at once.
	recheck map[string]bool

	// drafts are copies of the records, which decide changes. byID has the same ones.
	drafts []*object.Volume
	byID   map[string]*object.Volume
}

func newRound(s *store.Snapshot, d *disks, now time.Time) *round {
	r := &round{snap: s, usage: rules.NewUsage(s), disks: d, dirs: d.byVolume(), now: now, byID: map[string]*object.Volume{}, recheck: map[string]bool{}}
	for v := range s.Volumes.All() {
		v = object.Copy(v)
		r.drafts, r.byID[v.ID] = append(r.drafts, v), v
	}
	return r
}

// decide returns the changes of the records. They are one transaction, so the volumes of a task
// change their home together.
func (r *round) decide() *store.Tx {
	for _, v := range r.drafts {
		if !v.Removing && r.surveyed(v) {
			r.reconcile(v)
		}
	}
	for _, v := range r.drafts {
		if !v.Removing && r.surveyed(v) {
			r.advance(v)
			r.followArrival(v)
			r.drain(v)
			r.chooseStandbys(v)
			r.noteBackups(v)
		}
	}
	tx := store.Begin(r.snap)
	for _, v := range r.drafts {
		old, _ := r.snap.Volumes.Get(v.ID)
		object.Lower(v, r.snap.Cluster().Level())
		if v.Removing && r.vanished(v) {
			tx.Delete(v)
		} else if !same(old, v) {
			tx.Update(v)
		}
	}
	return tx
}

func same(a, b *object.Volume) bool {
	x, y := *a, *b
	x.Copies, y.Copies = nil, nil
	return slices.Equal(a.Copies, b.Copies) && reflect.DeepEqual(x, y)
}

// nodesOf returns the nodes that a record names.
func nodesOf(v *object.Volume) []string {
	nodes := []string{v.Home, v.Rival}
	if v.Move != nil {
		nodes = append(nodes, v.Move.To)
	}
	for _, c := range v.Copies {
		nodes = append(nodes, c.Node)
	}
	return slices.DeleteFunc(nodes, func(n string) bool { return n == "" })
}

// surveyed reports whether the nodes of a record have been asked for their inventories. The record
// of a restored swarm may be older than the disks, so nothing is done before.
func (r *round) surveyed(v *object.Volume) bool {
	return !slices.ContainsFunc(nodesOf(v), func(node string) bool {
		_, asked := r.disks.surveys[node]
		return !asked && r.serves(node)
	})
}

// vanished reports whether no node that can be asked has anything of a volume.
func (r *round) vanished(v *object.Volume) bool {
	return len(r.dirs[v.ID]) == 0 && !slices.ContainsFunc(nodesOf(v), func(node string) bool {
		return r.serves(node) && !r.disks.known(place{v.ID, node}) || !r.up(node) && !r.gone(node)
	})
}

// dirOn returns the directory of a volume on a node, other than an unpacked backup, or nil.
func (r *round) dirOn(v *object.Volume, node string) *dir {
	for i, d := range r.dirs[v.ID] {
		if d.node == node && d.Role != volumerpc.Unpacked {
			return &r.dirs[v.ID][i]
		}
	}
	return nil
}

func (r *round) up(node string) bool { return rules.Up(r.snap, node) }

// serves reports whether a node is up, and has a version that knows of these volumes.
func (r *round) serves(node string) bool {
	n, ok := r.snap.Nodes.Get(node)
	return ok && serves(n)
}

func serves(n *object.Node) bool {
	return n.Status.State == swarm.NodeStateReady && object.FormatOf(&n.Description) >= rules.Format
}

// gone reports whether a node is down or removed. A node that has not yet reached a new leader is
// neither up nor gone.
func (r *round) gone(node string) bool {
	n, ok := r.snap.Nodes.Get(node)
	return !ok || n.Status.State == swarm.NodeStateDown
}

func (r *round) name(node string) string { return rules.NodeName(r.snap, node) }

// healthy reports whether the home is up and has the data.
func (r *round) healthy(v *object.Volume) bool {
	return r.up(v.Home) && v.Origin == "" && v.Error == "" && v.Rival == "" && !v.Removing
}

// inUse reports whether a task on the home may still write to a volume.
func (r *round) inUse(v *object.Volume) bool {
	if r.gone(v.Home) {
		return false
	}
	for t := range r.snap.Tasks.By(store.ByNode, v.Home) {
		if object.Over(t) || object.Rank(t.Status.State) < object.Rank(swarm.TaskStateAssigned) {
			continue
		}
		if rules.Mounts(t, v.ID) || slices.ContainsFunc(rules.UsesOf(r.snap, t), func(u rules.Use) bool { return u.Name == v.Name }) {
			return true
		}
	}
	return false
}

// tasksOf returns the tasks of the services that mount a volume, as far as they mount it.
func (r *round) tasksOf(v *object.Volume) (tasks []*object.Task) {
	for _, user := range r.usage.Users(v) {
		for t := range r.snap.Tasks.By(store.ByService, user.Service.ID) {
			mounts := slices.ContainsFunc(rules.UsesOf(r.snap, t), func(u rules.Use) bool { return u.Name == v.Name })
			if mounts && !slices.Contains(tasks, t) {
				tasks = append(tasks, t)
			}
		}
	}
	return tasks
}

// wanted reports whether a task is to run, now or later.
func wanted(t *object.Task) bool {
	return !object.Ended(t.DesiredState) && !object.Ended(t.Status.State)
}

// reached reports whether a time has come, and otherwise asks for a decision at that time.
func (r *round) reached(at time.Time) bool {
	if at.After(r.now) {
		r.next = loop.Earliest(r.next, at)
		return false
	}
	return true
}

// elapsed is reached for a wait since a time in a record. A time in the future was written by a
// clock that was wrong, and is not waited for.
func (r *round) elapsed(since int64, wait time.Duration) bool {
	const skew = time.Minute
	from := time.Unix(0, since)
	return from.After(r.now.Add(skew)) || r.reached(from.Add(wait))
}

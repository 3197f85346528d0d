package volumes

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

// evidence is the input of one pass of the leader's loop. It has the desired state, which is the volumes' records in a
// snapshot of the store, and the actual state, which is the directories that the nodes have listed in their
// inventories. Its methods are the queries that all decisions share, and change no record.
type evidence struct {
	snap *store.Snapshot
	// usage says which services mount which volumes.
	usage *rules.Usage
	// disks has the last inventory of each node, and knows whether it is still current.
	disks *disks
	// dirs has the directories of those inventories, by the volume's ID.
	dirs map[string][]dir
	// drafts are copies of the records, which the parts of the pass change. byID has the same ones.
	drafts []*object.Volume
	byID   map[string]*object.Volume
	// results has the last result of each background request.
	results map[bgKey]bgResult
}

// nodesOf returns the nodes that a record names: the home, on which the tasks run, a rival that also claims to be the
// home, the target of a move, and the nodes with copies.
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

// polled reports whether all nodes that a record names, and that can be asked, have been polled for their inventories.
// The record of a restored swarm may be older than the disks, so nothing is decided for a volume before that.
func (e *evidence) polled(v *object.Volume) bool {
	return !slices.ContainsFunc(nodesOf(v), func(node string) bool {
		_, asked := e.disks.inventories[node]
		return !asked && e.serves(node)
	})
}

// allDirsGone reports whether all directories of a volume are known to be gone, except on nodes that are down or
// removed. Its record may then be deleted.
func (e *evidence) allDirsGone(v *object.Volume) bool {
	return len(e.dirs[v.ID]) == 0 && !slices.ContainsFunc(nodesOf(v), func(node string) bool {
		unknown := e.serves(node) && !e.disks.known(place{v.ID, node})
		mayReconnect := !e.up(node) && !e.gone(node)
		return unknown || mayReconnect
	})
}

// dirOn returns the directory of a volume on a node, other than an unpacked backup, or nil.
func (e *evidence) dirOn(v *object.Volume, node string) *dir {
	for i, d := range e.dirs[v.ID] {
		if d.node == node && d.Role != volumerpc.Unpacked {
			return &e.dirs[v.ID][i]
		}
	}
	return nil
}

func (e *evidence) up(node string) bool { return rules.Up(e.snap, node) }

// serves reports whether a node can be asked for its inventory: it is up, its version supports the swarm's volumes,
// and its disk for volumes has not failed. The content of a failed disk is unknown, like that of a node that is down.
func (e *evidence) serves(node string) bool {
	n, ok := e.snap.Nodes.Get(node)
	return ok && serves(n)
}

func serves(n *object.Node) bool {
	return n.Status.State == swarm.NodeStateReady && !rules.AllOnFailedDisk(n)
}

// gone reports whether a node is down or removed. A node that has not yet reached a new leader is
// neither up nor gone.
func (e *evidence) gone(node string) bool {
	n, ok := e.snap.Nodes.Get(node)
	return !ok || n.Status.State == swarm.NodeStateDown
}

// failedDisk returns which disk of a node has failed, or "".
func (e *evidence) failedDisk(node string) string {
	if n, ok := e.snap.Nodes.Get(node); ok {
		return rules.FailedDisk(n)
	}
	return ""
}

func (e *evidence) name(node string) string { return rules.NodeName(e.snap, node) }

// healthy reports whether the home is up and has the data.
func (e *evidence) healthy(v *object.Volume) bool {
	hasData := v.Origin == "" && v.Error == "" && v.Rival == ""
	return e.up(v.Home) && hasData && !v.Removing
}

// inUse reports whether a task on the home may still write to a volume.
func (e *evidence) inUse(v *object.Volume) bool {
	if e.gone(v.Home) {
		return false
	}
	for t := range e.snap.Tasks.By(store.ByNode, v.Home) {
		if object.Over(t) || object.Rank(t.Status.State) < object.Rank(swarm.TaskStateAssigned) {
			continue
		}
		if rules.Mounts(t, v.ID) || slices.ContainsFunc(rules.UsesOf(e.snap, t), func(u rules.Use) bool { return u.Name == v.Name }) {
			return true
		}
	}
	return false
}

// tasksOf returns the tasks that mount a volume, in any state.
func (e *evidence) tasksOf(v *object.Volume) (tasks []*object.Task) {
	for _, user := range e.usage.Users(v) {
		for t := range e.snap.Tasks.By(store.ByService, user.Service.ID) {
			mounts := slices.ContainsFunc(rules.UsesOf(e.snap, t), func(u rules.Use) bool { return u.Name == v.Name })
			if mounts && !slices.Contains(tasks, t) {
				tasks = append(tasks, t)
			}
		}
	}
	return tasks
}

// wanted reports whether a task should run, now or later.
func wanted(t *object.Task) bool {
	return !object.Ended(t.DesiredState) && !object.Ended(t.Status.State)
}

package volumes

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/homes"
	"skep/store/object"
	rules "skep/store/volumes"
)

// This file chooses a node for a group of volumes (those that tasks mount together): the target of a move off a drained
// node, or a standby. Each check returns its objection as text for the user, or "" if it has none.

// candidate is a node that could take the data of a group of volumes.
type candidate struct {
	node string
	// copies counts the volumes of the group of which it has a copy, and load the other volumes
	// that it has or is getting.
	copies, load int
	// replicas counts the other replicas of the group's service that it has.
	replicas int
}

// best returns the node that has the fewest other replicas, then the most copies, and then the fewest volumes, or "".
func best(cs []candidate) string {
	if len(cs) == 0 {
		return ""
	}
	return slices.MinFunc(cs, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.replicas, b.replicas), cmp.Compare(b.copies, a.copies), cmp.Compare(a.load, b.load), cmp.Compare(a.node, b.node))
	}).node
}

// candidates returns the active nodes, other than the group's home, to which refuse has no objection. why explains the
// first rejection, and is meant for the case that there is no candidate.
func (e *evidence) candidates(group []*object.Volume, refuse func(*object.Node) string) (cs []candidate, why string) {
	load := map[string]int{}
	for _, v := range e.drafts {
		if !slices.Contains(group, v) {
			for _, node := range nodesOf(v) {
				load[node]++
			}
		}
	}
	for n := range e.snap.Nodes.All() {
		takesTasks := n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive
		if n.ID == group[0].Home || !takesTasks {
			continue
		}
		if reason := refuse(n); reason != "" {
			why = cmp.Or(why, e.name(n.ID)+" is not eligible because "+reason)
			continue
		}
		c := candidate{node: n.ID, load: load[n.ID]}
		for _, v := range group {
			c.replicas += e.usage.Crowding(v, n.ID)
			if rules.CopyOn(v, n.ID) != nil {
				c.copies++
			}
		}
		cs = append(cs, c)
	}
	return cs, cmp.Or(why, "no other node is ready and active")
}

// nextHome chooses where a group of volumes moves, or says why there is no such node.
func (e *evidence) nextHome(group []*object.Volume) (node, why string) {
	if why = cmp.Or(e.blocksMove(group), e.usedByContainer(group)); why != "" {
		return "", why
	}
	cs, why := e.candidates(group, func(n *object.Node) string {
		return cmp.Or(e.whyCannotStore(group, n), e.whyCannotStart(group, n.ID, e.competingTasks(group, n.ID)))
	})
	return best(cs), fmt.Sprintf("no node can take the volume from %s: %s", e.name(group[0].Home), why)
}

// whyCannotStore returns why a node cannot store the data of a group of volumes, or "".
func (e *evidence) whyCannotStore(group []*object.Volume, n *object.Node) string {
	var size int64
	for _, v := range group {
		if why := e.usage.Unfit(v, n); why != "" {
			return why
		}
		// A node is occupied if a container still uses the volume's former data there. It is rejected only once it has a
		// copy entry. If there is no other node, it is thus chosen once, and the entry's error tells the user about the
		// container (noteOccupied).
		d := e.dirOn(v, n.ID)
		occupied := d != nil && d.Visitor != ""
		if rules.CopyOn(v, n.ID) != nil && occupied {
			return "a container there still uses the former data of volume " + v.Name
		}
		// A complete copy needs disk space only for changes. If its syncs fail, even that may be missing, so the full size
		// counts.
		if !hasCompleteCopy(v, n.ID) || rules.CopyOn(v, n.ID).Error != "" {
			size += v.Size
		}
	}
	if size >= e.disks.free(n.ID) {
		return "it does not have enough disk space for the data"
	}
	return ""
}

// competingTasks returns the tasks of other groups that get a node's resources before those of a group that moves
// there.
func (e *evidence) competingTasks(group []*object.Volume, node string) []*object.Task {
	return e.wantedTasks(slices.DeleteFunc(slices.Clone(e.drafts), func(v *object.Volume) bool {
		return slices.Contains(group, v) || !arrivesBefore(v, group[0], node)
	}))
}

// arrivesBefore reports whether the tasks of v get a node's resources before those of other. They do if v is there
// already, or its move is further along. If the node has resources for only one of two moves, the older move wins.
func arrivesBefore(v, other *object.Volume, node string) bool {
	switch {
	case v.Move == nil:
		return v.Home == node
	case v.Move.To != node:
		return false
	case other.Move == nil || rules.Halted(v):
		return true
	}
	return cmp.Or(cmp.Compare(v.Move.Started, other.Move.Started), cmp.Compare(v.Move.ID, other.Move.ID)) < 0
}

// wantedTasks returns the tasks that should run, and mount any of the volumes vs.
func (e *evidence) wantedTasks(vs []*object.Volume) (tasks []*object.Task) {
	for _, v := range vs {
		for _, t := range e.tasksOf(v) {
			if wanted(t) && !slices.Contains(tasks, t) {
				tasks = append(tasks, t)
			}
		}
	}
	return tasks
}

// blocksMove is [evidence.localDataLeftBehind] with a hint to use --force, which exists for a move but not for a
// failover.
func (e *evidence) blocksMove(group []*object.Volume) string {
	if why := e.localDataLeftBehind(group); why != "" {
		return why + ", or use 'skep volume move --force'"
	}
	return ""
}

// localDataLeftBehind returns which local data the tasks of a group of volumes would lose access to on another node, or
// "".
func (e *evidence) localDataLeftBehind(group []*object.Volume) string {
	for _, t := range e.wantedTasks(group) {
		svc, ok := e.snap.Services.Get(t.ServiceID)
		if !ok {
			continue
		}
		if data := homes.Tie(e.snap, svc, t.Slot, group[0].Home); data != "" {
			return fmt.Sprintf("service %s also has data in %s, which would stay on %s: keep that data in a swarm volume, too",
				svc.Spec.Name, data, e.name(group[0].Home))
		}
	}
	return ""
}

// usedByContainer names a standalone container that has one of the volumes mounted, or returns "". Such a volume cannot
// be closed for a move.
func (e *evidence) usedByContainer(group []*object.Volume) string {
	for _, v := range group {
		if home := e.openHome(v); home != nil && home.Visitor != "" {
			return fmt.Sprintf("container %.12s on %s has volume %s mounted, and does not belong to a service: stop it first", home.Visitor, e.name(v.Home), v.Name)
		}
	}
	return ""
}

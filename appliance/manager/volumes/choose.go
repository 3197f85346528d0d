package volumes

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

// candidate is a node that could take the data of a group of volumes.
type candidate struct {
	node string
	// copies counts the volumes of the group of which it has a copy, and load the other volumes
	// that it has or is getting.
	copies, load int
}

func best(cs []candidate) string {
	if len(cs) == 0 {
		return ""
	}
	return slices.MinFunc(cs, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.copies, a.copies), cmp.Compare(a.load, b.load), cmp.Compare(a.node, b.node))
	}).node
}

// candidates returns the nodes that refuse does not object to, or why the first one was refused.
func (r *round) candidates(group []*object.Volume, refuse func(*object.Node) string) (cs []candidate, why string) {
	load := map[string]int{}
	for _, v := range r.drafts {
		if !slices.Contains(group, v) {
			for _, node := range nodesOf(v) {
				load[node]++
			}
		}
	}
	for n := range r.snap.Nodes.All() {
		if n.ID == group[0].Home || n.Status.State != swarm.NodeStateReady || n.Spec.Availability != swarm.NodeAvailabilityActive {
			continue
		}
		if reason := refuse(n); reason != "" {
			why = cmp.Or(why, r.name(n.ID)+" is refused because "+reason)
			continue
		}
		c := candidate{node: n.ID, load: load[n.ID]}
		for _, v := range group {
			if rules.CopyOn(v, n.ID) != nil {
				c.copies++
			}
		}
		cs = append(cs, c)
	}
	return cs, cmp.Or(why, "no other node is ready and active")
}

// nextHome chooses where a group of volumes moves, or says why there is no such node.
func (r *round) nextHome(group []*object.Volume) (node, why string) {
	cs, why := r.candidates(group, func(n *object.Node) string {
		return cmp.Or(r.refuses(group, n), r.tooBusy(group, n))
	})
	return best(cs), why
}

// refuses returns why a node cannot have the data of volumes, or nothing.
func (r *round) refuses(group []*object.Volume, n *object.Node) string {
	var size int64
	for _, v := range group {
		if why := r.usage.Unfit(v, n); why != "" {
			return why
		}
		// A whole copy needs room only for changes, but one that fails may lack even that.
		if !wholeCopy(v, n.ID) || rules.CopyOn(v, n.ID).Error != "" {
			size += v.Size
		}
	}
	if size >= r.disks.free(n.ID) {
		return "its disk has no room for the data"
	}
	return ""
}

// tooBusy returns why the tasks that use a group of volumes would not fit on a node, or nothing.
func (r *round) tooBusy(group []*object.Volume, n *object.Node) string {
	free := scheduler.Have(&n.Description.Resources)
	for t := range r.snap.Tasks.By(store.ByNode, n.ID) {
		if rev := r.snap.Revision(t.ServiceID, t.SpecVersion); rev != nil && !object.Over(t) {
			free.Take(new(scheduler.Reserved(&rev.Spec)), 1)
		}
	}
	seen := map[string]bool{}
	for _, v := range group {
		for _, user := range r.usage.Users(v) {
			if seen[user.Service.ID] {
				continue
			}
			seen[user.Service.ID] = true
			want := scheduler.Reserved(&user.Service.Spec.TaskTemplate)
			if !free.Fits(&want) {
				return "it lacks the resources that service " + user.Service.Spec.Name + " reserves"
			}
			free.Take(&want, 1)
		}
	}
	return ""
}

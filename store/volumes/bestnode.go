package volumes

import (
	"cmp"
	"slices"

	"skep/store"
	"skep/store/object"
)

// A promotion gives a volume a new home, on a node that has a data directory of it, with a copy or with older data.
// The volumes of a group are mounted together, so they must be promoted on the same node. But one node may have the
// newest data while another has more of the volumes. This file chooses between such nodes.

// bestNode chooses the node on which a group continues, and returns the promotions there. The first one is
// for group[0]. It returns nil if no node that is up and allowed by want has data for group[0].
func bestNode(s *store.Snapshot, group []*object.Volume, dirs []DataDir, want Choice) []Promotion {
	lead := largest(group, dirs) // the volume whose data decides
	byNode := map[string][]Promotion{}
	mostVolumes := 1 // the highest number of the group's volumes that one node has
	for n := range s.Nodes.All() {
		allowed := want.Node == "" || want.Node == n.ID
		if allowed && Up(s, n.ID) {
			byNode[n.ID] = promotionsOn(s, group, lead, dirs, n.ID, want)
			mostVolumes = max(mostVolumes, len(byNode[n.ID]))
		}
	}
	// newestOf returns the newest data directory of v among the nodes that have at least minVolumes of the group.
	newestOf := func(v *object.Volume, minVolumes int) (dir DataDir, found bool) {
		var candidates []DataDir
		for n := range s.Nodes.All() {
			promotions := byNode[n.ID]
			i := slices.IndexFunc(promotions, func(p Promotion) bool { return p.Volume == v })
			if i >= 0 && len(promotions) >= minVolumes {
				candidates = append(candidates, promotions[i].DataDir)
			}
		}
		if len(candidates) == 0 {
			return DataDir{}, false
		}
		return newest(v, candidates, dirs), true
	}

	// In two cases the newest data of the largest volume decides, even if its node lacks other volumes.
	if newestAnywhere, found := newestOf(lead, 1); found && len(group) > 1 {
		if !newestAnywhere.Serves(lead) {
			// The swarm no longer copies this data, so other nodes may be months behind. Choosing again as if
			// the user had named this node makes the other volumes' leftovers there eligible, too.
			want.Node = newestAnywhere.Node
			return promotionsOn(s, group, lead, dirs, newestAnywhere.Node, want)
		}
		onFullestNode, found := newestOf(lead, mostVolumes)
		bothFresh := keptFresh(lead, &newestAnywhere) && keptFresh(lead, &onFullestNode)
		if found && !bothFresh {
			// One of the two gets no updates, so there is no limit to what the fuller node would lose.
			return byNode[newestAnywhere.Node]
		}
	}
	// Standbys differ by only one sync, so the node with the most volumes wins.
	for _, v := range []*object.Volume{lead, group[0]} {
		if d, found := newestOf(v, mostVolumes); found {
			return byNode[d.Node]
		}
	}
	return nil
}

// keptFresh reports whether d is v's home, or a standby that is updated regularly.
func keptFresh(v *object.Volume, d *DataDir) bool {
	c := CopyOn(v, d.Node)
	isStandby := c != nil && c.Standby()
	return d.isHomeOf(v) || (d.Serves(v) && isStandby)
}

// largest returns the volume of a group that has the most data, or the first of several such volumes. This
// volume decides the node, whichever one the user has named. Otherwise a small queue that happens to be
// empty on the newer node could send a whole database back to the older one.
func largest(group []*object.Volume, dirs []DataDir) *object.Volume {
	size := func(v *object.Volume) (most int64) {
		for _, d := range dirs {
			if d.Name == v.Name {
				most = max(most, d.Size)
			}
		}
		return most
	}
	return slices.MaxFunc(group, func(a, b *object.Volume) int { return cmp.Compare(size(a), size(b)) })
}

// promotionsOn returns the best data directory on a node for each volume of a group that has one there. It returns
// nil if group[0] has none. lead is the group's largest volume.
func promotionsOn(s *store.Snapshot, group []*object.Volume, lead *object.Volume, dirs []DataDir, node string, want Choice) (promotions []Promotion) {
	for i, v := range group {
		var candidates []DataDir
		for _, d := range dirs {
			// Being empty counts only against a directory of the largest volume. The smaller volumes may well
			// have been empty when that data was written.
			judged := d
			judged.Empty = d.Empty && v == lead
			if d.Node == node && eligible(s, v, &judged, dirs, want) {
				candidates = append(candidates, d)
			}
		}
		if len(candidates) > 0 {
			promotions = append(promotions, Promotion{Volume: v, DataDir: newest(v, candidates, dirs)})
		} else if i == 0 {
			return nil
		}
	}
	return promotions
}

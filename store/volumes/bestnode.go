package volumes

import (
	"cmp"
	"slices"

	"skep/store"
	"skep/store/object"
)

// A promotion gives a volume a new home, on a node that has a piece of it: a directory with a copy or with older data.
// The volumes of a group are mounted together, so they must be promoted on the same node. But one node may have the
// newest data while another has more of the volumes. This file chooses between such nodes.

// bestNode chooses the node on which a group continues, and returns the promotions there. The first one is
// for group[0]. It returns nil if no node that is up and allowed by want has data for group[0].
func bestNode(s *store.Snapshot, group []*object.Volume, pieces []Piece, want Choice) []Promotion {
	lead := largest(group, pieces) // the volume whose data decides
	byNode := map[string][]Promotion{}
	mostVolumes := 1 // the highest number of the group's volumes that one node has
	for n := range s.Nodes.All() {
		allowed := want.Node == "" || want.Node == n.ID
		if allowed && Up(s, n.ID) {
			byNode[n.ID] = promotionsOn(s, group, lead, pieces, n.ID, want)
			mostVolumes = max(mostVolumes, len(byNode[n.ID]))
		}
	}
	// newestOf returns the newest piece of v among the nodes that have at least minVolumes of the group.
	newestOf := func(v *object.Volume, minVolumes int) (piece Piece, found bool) {
		var candidates []Piece
		for n := range s.Nodes.All() {
			promotions := byNode[n.ID]
			i := slices.IndexFunc(promotions, func(p Promotion) bool { return p.Volume == v })
			if i >= 0 && len(promotions) >= minVolumes {
				candidates = append(candidates, promotions[i].Piece)
			}
		}
		if len(candidates) == 0 {
			return Piece{}, false
		}
		return newest(v, candidates, pieces), true
	}

	// In two cases the newest data of the largest volume decides, even if its node lacks other volumes.
	if newestAnywhere, found := newestOf(lead, 1); found && len(group) > 1 {
		if !newestAnywhere.Serves(lead) {
			// The swarm no longer copies this data, so other nodes may be months behind. Choosing again as if
			// the user had named this node makes the other volumes' leftovers there eligible, too.
			want.Node = newestAnywhere.Node
			return promotionsOn(s, group, lead, pieces, newestAnywhere.Node, want)
		}
		onFullestNode, found := newestOf(lead, mostVolumes)
		bothFresh := keptFresh(lead, &newestAnywhere) && keptFresh(lead, &onFullestNode)
		if found && !bothFresh {
			// One of the two gets no updates, so there is no limit to what the fuller node would lose.
			return byNode[newestAnywhere.Node]
		}
	}
	// Standbys differ by only one round of copying, so the node with the most volumes wins.
	for _, v := range []*object.Volume{lead, group[0]} {
		if p, found := newestOf(v, mostVolumes); found {
			return byNode[p.Node]
		}
	}
	return nil
}

// keptFresh reports whether p is v's home, or a standby that is updated regularly.
func keptFresh(v *object.Volume, p *Piece) bool {
	c := CopyOn(v, p.Node)
	isStandby := c != nil && c.Standby()
	return p.isHomeOf(v) || (p.Serves(v) && isStandby)
}

// largest returns the volume of a group that has the most data, or the first of several such volumes. This
// volume decides the node, whichever one the user has named. Otherwise a small queue that happens to be
// empty on the newer node could send a whole database back to the older one.
func largest(group []*object.Volume, pieces []Piece) *object.Volume {
	size := func(v *object.Volume) (most int64) {
		for _, p := range pieces {
			if p.Name == v.Name {
				most = max(most, p.Size)
			}
		}
		return most
	}
	return slices.MaxFunc(group, func(a, b *object.Volume) int { return cmp.Compare(size(a), size(b)) })
}

// promotionsOn returns the best piece on a node for each volume of a group that has one there. It returns
// nil if group[0] has none. lead is the group's largest volume.
func promotionsOn(s *store.Snapshot, group []*object.Volume, lead *object.Volume, pieces []Piece, node string, want Choice) (promotions []Promotion) {
	for i, v := range group {
		var candidates []Piece
		for _, p := range pieces {
			// Being empty counts only against a piece of the largest volume. The smaller volumes may well
			// have been empty when that data was written.
			judged := p
			judged.Empty = p.Empty && v == lead
			if p.Node == node && eligible(s, v, &judged, pieces, want) {
				candidates = append(candidates, p)
			}
		}
		if len(candidates) > 0 {
			promotions = append(promotions, Promotion{Volume: v, Piece: newest(v, candidates, pieces)})
		} else if i == 0 {
			return nil
		}
	}
	return promotions
}

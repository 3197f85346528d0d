package volumes

import (
	"cmp"
	"slices"

	"skep/store"
	"skep/store/object"
)

// Promotion is the choice of a copy that replaces a volume's home.
type Promotion struct {
	// Volume is the record before the promotion.
	Volume *object.Volume
	Node   string
	// Taken is the instant that the copy shows, in Unix nanoseconds. It is 0 if the node has no
	// copy but claims to be the home.
	Taken int64
}

// Promotions chooses the copies that would replace the lost home of v, and of the volumes that
// tasks mount with it. If node is empty, it is the one whose oldest copy is the newest.
func Promotions(s *store.Snapshot, v *object.Volume, node string) ([]Promotion, error) {
	switch {
	case v.Removing:
		return nil, refuse("volume %s is being removed", v.Name)
	case v.Rival != "" && node != v.Home && node != v.Rival:
		return nil, refuse("volume %s is on %s and on %s: choose one with --node", v.Name, NodeName(s, v.Home), NodeName(s, v.Rival))
	case v.Rival != "", v.Error != "" && node == v.Home && Up(s, node) && CopyOn(v, node) == nil:
		return []Promotion{{Volume: v, Node: node}}, nil
	case v.Home == "":
		return nil, refuse("volume %s has no data yet", v.Name)
	case !Lost(s, v):
		return nil, refuse("volume %s is on %s, which is up: skep volume move %[1]s NODE moves it and loses nothing", v.Name, NodeName(s, v.Home))
	}
	group := slices.DeleteFunc(NewUsage(s).Group(v), func(m *object.Volume) bool { return m.Home != v.Home || !Lost(s, m) })
	var best []Promotion
	for _, c := range v.Copies {
		if node != "" && c.Node != node {
			continue
		}
		if ps := promotionsOn(s, group, c.Node); better(ps, best) {
			best = ps
		}
	}
	if best == nil {
		return nil, noCopy(s, v, node)
	}
	return best, nil
}

// Lost reports whether a volume has a home that cannot provide its data.
func Lost(s *store.Snapshot, v *object.Volume) bool {
	return v.Home != "" && (!Up(s, v.Home) || v.Error != "")
}

// promotionsOn returns the whole copies of a group on a node, or nil if the first volume has none.
func promotionsOn(s *store.Snapshot, group []*object.Volume, node string) (ps []Promotion) {
	for i, m := range group {
		if c := CopyOn(m, node); c != nil && c.Taken != 0 && !c.Ahead && Up(s, node) {
			ps = append(ps, Promotion{Volume: m, Node: node, Taken: c.Taken})
		} else if i == 0 {
			return nil
		}
	}
	return ps
}

func better(a, b []Promotion) bool {
	if len(a) != len(b) || len(a) == 0 {
		return len(a) > len(b)
	}
	byAge := func(x, y Promotion) int { return cmp.Compare(x.Taken, y.Taken) }
	return slices.MinFunc(a, byAge).Taken > slices.MinFunc(b, byAge).Taken
}

func noCopy(s *store.Snapshot, v *object.Volume, node string) error {
	where := "no node that is up has a"
	if node != "" {
		where = NodeName(s, node) + " is down or has no"
	}
	next := "bring " + NodeName(s, v.Home) + " back"
	if v.Target != "" {
		next += ", or see skep volume backups " + v.Name
	}
	return refuse("%s whole copy of volume %s: %s", where, v.Name, next)
}

// Promote makes the chosen copies the homes in tx. What the former homes have is set aside when
// they return, and so are copies that are newer than the chosen ones.
func Promote(tx *store.Tx, ps []Promotion) {
	for _, p := range ps {
		v, origin := object.Copy(p.Volume), object.OriginCopy
		if p.Taken == 0 {
			origin = object.OriginHome
		}
		Rehome(v, p.Node, origin)
		Overtaken(v, p.Taken)
		Choose(tx.Base(), v)
		tx.Update(v)
	}
}

// Overtaken changes v, a copy of a record whose data went back to the instant taken, so that
// newer copies are kept.
func Overtaken(v *object.Volume, taken int64) {
	for i := range v.Copies {
		v.Copies[i].Ahead = v.Copies[i].Ahead || v.Copies[i].Taken > taken
	}
}

// Choose changes v, a copy of a record, to note that a user has chosen its data.
func Choose(s *store.Snapshot, v *object.Volume) { v.Chosen = swarmEpoch(s) + 1 }

// Chosen reports whether a user has chosen the data of v since the swarm was last recovered.
func Chosen(s *store.Snapshot, v *object.Volume) bool { return v.Chosen == swarmEpoch(s)+1 }

func swarmEpoch(s *store.Snapshot) uint64 {
	if c := s.Cluster(); c != nil {
		return c.Epoch
	}
	return 0
}

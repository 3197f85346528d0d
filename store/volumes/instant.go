package volumes

import (
	"cmp"
	"slices"
	"time"

	"skep/store/descent"
	"skep/store/object"
)

// The volumes of a group are copied at one instant, but sent one after the other. If the home is lost in
// between, a node's copies show different instants, and a database whose log is on a second volume would
// not recover from them. The node still has the earlier state of the copies that are ahead.

// GroupFormat is the format level of a node that takes the snapshots of a group in one freeze. A swarm at
// this level records the sizes of copies, and vacant volumes.
const GroupFormat object.Format = 5

// Limits returns the options max_pause and rate for the rounds of v's group: the lowest that a user has
// set for any of its volumes, or else the defaults.
func (u *Usage) Limits(v *object.Volume) (maxPause time.Duration, rate int64) {
	for _, m := range u.Group(v) {
		o := OptionsOf(m)
		if _, set := m.Options["max_pause"]; set && (maxPause == 0 || o.MaxPause < maxPause) {
			maxPause = o.MaxPause
		}
		if o.Rate != 0 && (rate == 0 || o.Rate < rate) {
			rate = o.Rate
		}
	}
	return cmp.Or(maxPause, OptionsOf(v).MaxPause), rate
}

// CopiedWith returns the volume of v's group because of which v has more copies than it asks for, or nil.
func (u *Usage) CopiedWith(v *object.Volume) *object.Volume {
	most := slices.MaxFunc(u.Group(v), func(a, b *object.Volume) int { return cmp.Compare(OptionsOf(a).Copies, OptionsOf(b).Copies) })
	if most == v { // v is the first of its group, so it wins a tie
		return nil
	}
	return most
}

// isStateOf reports whether a piece is a whole copy of v, or an earlier state of one.
func (p *Piece) isStateOf(v *object.Volume) bool {
	isOtherRole := slices.Contains([]Role{Mirror, Unpacked, Aside, Local}, p.Role)
	return p.ID == v.ID && p.Whole && p.Taken != 0 && (!isOtherRole || p.BeforeLoss)
}

// statesBefore returns the states that led to the piece of a promotion on its node, and that piece.
func (p *Promotion) statesBefore(pieces []Piece) []Piece {
	return slices.DeleteFunc(slices.Clone(pieces), func(o Piece) bool {
		diverged := o.Lineage != "" && p.Lineage != "" && !descent.Covers(p.Lineage, o.Lineage)
		return o.Node != p.Node || !o.isStateOf(p.Volume) || o.Epoch != p.Epoch || o.Taken > p.Taken || diverged
	})
}

// stateAt returns the one of states that shows an instant. It prefers the copy itself.
func stateAt(states []Piece, taken int64) (found Piece, ok bool) {
	for _, p := range states {
		if p.Taken == taken && (!ok || p.Role == Copy) {
			found, ok = p, true
		}
	}
	return found, ok
}

// align takes the copies in ps back to the newest instant that their node has of all of them. Without
// one, it changes nothing. A piece that a user has named stays, and so decides the instant.
func align(ps []Promotion, pieces []Piece, want Choice) {
	states := map[int][]Piece{}
	var instants []int64
	for i, p := range ps {
		if !p.isStateOf(p.Volume) {
			continue
		}
		states[i] = []Piece{p.Piece}
		if _, named := want.Data[p.Volume.Name]; !named {
			states[i] = p.statesBefore(pieces)
		}
		for _, state := range states[i] {
			instants = append(instants, state.Taken)
		}
	}
	instants = slices.DeleteFunc(instants, func(taken int64) bool {
		for _, own := range states {
			if _, ok := stateAt(own, taken); !ok {
				return true
			}
		}
		return false
	})
	if len(instants) == 0 {
		return
	}
	for i, own := range states {
		ps[i].Piece, _ = stateAt(own, slices.Max(instants))
	}
}

// takenWith returns promotions for others, the working volumes of a group, when a user takes one volume back
// to older data. Each goes back to the piece that was copied or set aside together with that data, if it has one.
func takenWith(named Promotion, others []*object.Volume, pieces []Piece) (ps []Promotion) {
	for _, m := range others {
		fitting := slices.DeleteFunc(slices.Clone(pieces), func(p Piece) bool { return !named.fits(m, &p) })
		if p, ok := stateAt(fitting, named.Taken); ok && m.Move == nil && !m.Removing {
			ps = append(ps, Promotion{Volume: m, Piece: p})
		}
	}
	return ps
}

// fits reports whether a piece of the volume m can be of the same instant as the promoted one.
func (p *Promotion) fits(m *object.Volume, o *Piece) bool {
	isKept := func(piece *Piece, v *object.Volume) bool {
		return piece.isStateOf(v) || piece.Role == Aside && piece.ID == v.ID && piece.Whole
	}
	if o.Node != p.Node || !isKept(&p.Piece, p.Volume) || !isKept(o, m) {
		return false
	}
	// The caller compares the times of snapshots, but a former home has none: its Taken is 0. The volumes of a
	// group begin their epochs together, so the homes that one promotion has replaced are equally many epochs old.
	return p.Taken != 0 || m.Epoch-o.Epoch == p.Volume.Epoch-p.Epoch
}

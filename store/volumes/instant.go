package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"skep/store"
	"skep/store/descent"
	"skep/store/object"
)

// The volumes of a group, which tasks mount together, are snapshotted at one instant, but sent to a standby one after
// the other. If their node is lost in between, the standby's copies show different instants, and a database whose log is
// on a second volume would not recover from them.
//
// A standby also keeps earlier states of each copy. This file uses them to choose, for a promotion, directories
// ([DataDir]) that all show the same instant. DataDir.Taken is that instant.

// Limits returns the options max_pause and rate for copying v's group: the lowest that a user has set for any of its
// volumes, or else the defaults.
func (u *Usage) Limits(v *object.Volume) (maxPause time.Duration, rate int64) {
	for _, m := range u.Group(v) {
		o := OptionsOf(m)
		isShortest := maxPause == 0 || o.MaxPause < maxPause
		if _, set := Effective(m)["max_pause"]; set && isShortest {
			maxPause = o.MaxPause
		}
		isSlowest := rate == 0 || o.Rate < rate
		if o.Rate != 0 && isSlowest {
			rate = o.Rate
		}
	}
	return cmp.Or(maxPause, OptionsOf(v).MaxPause), rate
}

// CopiedWith returns the volume of v's group that asks for the most copies, if that is more than v asks for, and
// otherwise nil. v gets that many copies, too.
func (u *Usage) CopiedWith(v *object.Volume) *object.Volume {
	most := slices.MaxFunc(u.Group(v), func(a, b *object.Volume) int { return cmp.Compare(OptionsOf(a).Copies, OptionsOf(b).Copies) })
	if most == v || refusesCopies(v) { // v is the first of its group, so it wins a tie
		return nil
	}
	return most
}

// lags reports whether the copy of v on a node has dropped out of the syncs of its group: it gets none, or it fails and
// has missed more than one. The others are not taken back to its instant, unless a user asks for that.
func (u *Usage) lags(v *object.Volume, node string) bool {
	own := CopyOn(v, node)
	isFailing := own != nil && own.Error != ""
	if !isFailing || u.Uncopied(v) {
		return u.Uncopied(v)
	}
	oneSync := u.Protection(v).Every * 3 / 2
	return slices.ContainsFunc(u.Group(v), func(m *object.Volume) bool {
		c := CopyOn(m, node)
		return c != nil && time.Duration(c.Taken-own.Taken) > oneSync
	})
}

// PromotedInstant returns the instant from which v would go on if its copy c were promoted. That is earlier than c.Taken
// while the node lacks the last sync of another volume of the group.
func (u *Usage) PromotedInstant(v *object.Volume, c object.VolumeCopy) int64 {
	taken := c.Taken
	if !c.Standby() || u.lags(v, c.Node) {
		return taken
	}
	for _, m := range u.Group(v) {
		other := CopyOn(m, c.Node)
		isUsable := other != nil && Usable(*other)
		if isUsable && !u.lags(m, c.Node) {
			taken = min(taken, other.Taken)
		}
	}
	return taken
}

// isStateOf reports whether d is a complete snapshot of v at a known instant: a copy, or an earlier state of one. Of the
// data that was set aside, only a state counts: one from before a large loss, or one that an unfinished promotion has built.
func (d *DataDir) isStateOf(v *object.Volume) bool {
	isOtherRole := slices.Contains([]Role{Mirror, Unpacked, Aside, Local}, d.Role)
	wasBuilt := d.Key == fmt.Sprintf("%s@%d", d.ID, d.Taken) // it keeps the key of the earlier state
	showsInstant := d.Whole && d.Taken != 0
	countsAsState := !isOtherRole || d.BeforeLoss || wasBuilt
	return d.ID == v.ID && showsInstant && countsAsState
}

// SameInstant returns the data directory that shows what the copy of p did when it was chosen. After a sync, that is an
// earlier state.
func (p *Promotion) SameInstant(dirs []DataDir) (DataDir, bool) {
	return stateAt(p.statesBefore(dirs), p.Taken)
}

// statesBefore returns the data directories to which a promotion could go back: the chosen one itself, and the older
// states of the same data on its node.
func (p *Promotion) statesBefore(dirs []DataDir) []DataDir {
	return slices.DeleteFunc(slices.Clone(dirs), func(o DataDir) bool {
		diverged := o.Lineage != "" && p.Lineage != "" && !descent.Covers(p.Lineage, o.Lineage)
		ofSameCopy := o.Node == p.Node && o.isStateOf(p.Volume) && o.Epoch == p.Epoch
		isAncestor := o.Taken <= p.Taken && !diverged
		return !ofSameCopy || !isAncestor
	})
}

// stateAt returns the data directory among states that shows the instant taken. If there are several, it prefers the
// copy itself.
func stateAt(states []DataDir, taken int64) (found DataDir, ok bool) {
	for _, d := range states {
		isPreferred := !ok || d.Role == Copy
		if d.Taken == taken && isPreferred {
			found, ok = d, true
		}
	}
	return found, ok
}

// atOneInstant returns promotions of the same volumes as ps, which are on one node, that show one instant if possible.
// Copies that lag stay as they are.
func atOneInstant(s *store.Snapshot, ps []Promotion, dirs []DataDir, want Choice) []Promotion {
	usage := NewUsage(s)
	asked := want.Fenced || len(want.Data) > 0 // a failover goes back no further than max_loss allows
	inStep := slices.DeleteFunc(slices.Clone(ps), func(p Promotion) bool { return !asked && usage.lags(p.Volume, p.Node) })
	if len(inStep) == 0 {
		return ps
	}
	if !asked {
		// A copy that has caught up alone shares only an instant from before its failures with the others.
		oldest, _ := oldestOf(inStep)
		limit := oldest - int64(max(2*usage.Protection(inStep[0].Volume).Every, time.Minute))
		dirs = slices.DeleteFunc(slices.Clone(dirs), func(d DataDir) bool { return d.Taken != 0 && d.Taken < limit })
	}
	all := slices.Clone(ps)
	for _, p := range lastCommonSync(s, inStep, dirs, want) {
		all[slices.Index(volumesOf(ps), p.Volume)] = p
	}
	return all
}

// lastCommonSync is atOneInstant for all of ps. If their node's last sync is unfinished, another standby may have
// finished a later sync than it can go back to.
func lastCommonSync(s *store.Snapshot, ps []Promotion, dirs []DataDir, want Choice) []Promotion {
	best := slices.Clone(ps)
	align(best, dirs, want)
	if _, finished := oldestOf(ps); finished || want.namesSource() {
		return best
	}
	group := volumesOf(ps)
	for _, c := range group[0].Copies {
		if !c.Standby() || !Up(s, c.Node) {
			continue
		}
		other := promotionsOn(s, group, largest(group, dirs), dirs, c.Node, want)
		align(other, dirs, want)
		if slices.EqualFunc(other, best, standsInFor) && isLaterSync(other, best) {
			best = other
			for i := range best {
				best[i].ForInstant = best[i].Taken < ps[i].Taken
			}
		}
	}
	return best
}

// isLaterSync reports whether a shows one instant, and b either an earlier one, or several that begin no later.
func isLaterSync(a, b []Promotion) bool {
	aTaken, aIsCommon := oldestOf(a)
	bTaken, bIsCommon := oldestOf(b)
	if bIsCommon {
		return aIsCommon && aTaken > bTaken
	}
	return aIsCommon && aTaken >= bTaken
}

// oldestOf returns the earliest instant of some promotions, and whether all of them show it.
func oldestOf(ps []Promotion) (taken int64, common bool) {
	byTime := func(a, b Promotion) int { return cmp.Compare(a.Taken, b.Taken) }
	taken = slices.MinFunc(ps, byTime).Taken
	return taken, taken == slices.MaxFunc(ps, byTime).Taken
}

// standsInFor reports whether p has the same data as chosen but for its age, so that times may decide between them.
func standsInFor(p, chosen Promotion) bool {
	ofSameHome := p.isStateOf(chosen.Volume) && chosen.isStateOf(chosen.Volume) && p.Epoch == chosen.Epoch
	diverged := descent.Misses(p.Lineage, chosen.Lineage) && descent.Misses(chosen.Lineage, p.Lineage)
	mayRepeatLoss := chosen.Shrinks || (p.Empty && !chosen.Empty)
	return ofSameHome && !diverged && !mayRepeatLoss
}

func volumesOf(ps []Promotion) (group []*object.Volume) {
	for _, p := range ps {
		group = append(group, p.Volume)
	}
	return group
}

// align replaces the copies in ps with their states at the newest instant that all of them have. If there is no common
// instant, it changes nothing. A data directory that a user has named is never replaced, and so decides the instant.
func align(ps []Promotion, dirs []DataDir, want Choice) {
	states := map[int][]DataDir{} // the candidates for each promotion, by its index in ps
	var instants []int64
	for i, p := range ps {
		if !p.isStateOf(p.Volume) {
			continue
		}
		states[i] = []DataDir{p.DataDir}
		if _, named := want.Data[p.Volume.Name]; !named {
			states[i] = p.statesBefore(dirs)
		}
		for _, state := range states[i] {
			instants = append(instants, state.Taken)
		}
	}
	// Keep only the instants for which every volume has a state.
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
		ps[i].DataDir, _ = stateAt(own, slices.Max(instants))
	}
}

// takenWith is for a user who takes one volume back to older data, by the promotion named. It returns promotions that
// take the group's other, intact volumes back to the same instant. A volume is left out if it has no data directory of
// that instant, or is being moved or removed.
func takenWith(named Promotion, others []*object.Volume, dirs []DataDir) (ps []Promotion) {
	for _, m := range others {
		fitting := slices.DeleteFunc(slices.Clone(dirs), func(d DataDir) bool { return !named.fits(m, &d) })
		isIdle := m.Move == nil && !m.Removing
		if d, ok := stateAt(fitting, named.Taken); ok && isIdle {
			ps = append(ps, Promotion{Volume: m, DataDir: d})
		}
	}
	return ps
}

// fits reports whether o, a data directory of the volume m, can be of the same instant as the one that p promotes.
func (p *Promotion) fits(m *object.Volume, o *DataDir) bool {
	isKept := func(dir *DataDir, v *object.Volume) bool {
		isOwnAside := dir.Role == Aside && dir.ID == v.ID && dir.Whole
		return dir.isStateOf(v) || isOwnAside
	}
	isKeptOnSameNode := o.Node == p.Node && isKept(o, m)
	if !isKeptOnSameNode || !isKept(&p.DataDir, p.Volume) {
		return false
	}
	// The caller compares the times of snapshots, but a former home has none: its Taken is 0. The volumes of a
	// group begin their epochs together, so the homes that one promotion has replaced are equally many epochs old.
	return p.Taken != 0 || m.Epoch-o.Epoch == p.Volume.Epoch-p.Epoch
}

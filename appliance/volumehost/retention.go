package volumehost

import (
	"slices"
	"time"

	"skep/exec/treesync"
)

// Each sync leaves the standby an earlier state of the volume, to which a user can return. This file
// decides which states stay: many recent ones, fewer old ones, the fullest ones, and the one before a large loss. A
// program may halve its files as a routine, so nobody is warned of such a loss.
//
// It does no I/O, and reads no clock: ages count from the time of the copy's latest snapshot, so volumes that are
// copied together keep the same instants.

// moment is a state of a copy, as far as these decisions need it.
type moment struct {
	// taken is the time of the state's snapshot, in Unix nanoseconds.
	taken  int64
	totals treesync.Totals
}

func (m moment) files() int64 { return m.totals.Files }
func (m moment) bytes() int64 { return m.totals.Size }

// tier keeps the first state of each interval, up to an age. Each interval divides the next, so a state that
// a later tier wants has survived the earlier ones.
type tier struct{ interval, upTo time.Duration }

var tiers = []tier{
	{interval: time.Minute, upTo: 5 * time.Minute},
	{interval: 5 * time.Minute, upTo: 30 * time.Minute},
	{interval: 30 * time.Minute, upTo: 3 * time.Hour},
	{interval: 3 * time.Hour, upTo: 27 * time.Hour},
}

const (
	// deletionTime is how long one deletion is taken to go on. The states of that time may lack some files already.
	deletionTime = 5 * time.Minute
	// lossLife is how long the state before a large loss is kept.
	lossLife = 7 * 24 * time.Hour
)

// surplus returns the instants of the states that need not stay. states are in the order of their syncs.
func surplus(states []moment, present int64) (instants []int64) {
	if len(states) == 0 {
		return nil
	}
	// The promotion of a group may need the last state for a common instant.
	kept := append(aroundLoss(states, present), states[len(states)-1])
	for _, span := range []time.Duration{deletionTime, time.Hour, 24 * time.Hour, lossLife} { // for a loss in small steps
		kept = append(kept, fullest(states, present, span, moment.files), fullest(states, present, span, moment.bytes))
	}
	for i, s := range states {
		age := time.Duration(present - s.taken)
		t := slices.IndexFunc(tiers, func(t tier) bool { return age <= t.upTo })
		if t >= 0 && age >= 0 { // a state from the future was timed by a wrong clock, and would never age
			interval := int64(tiers[t].interval)
			firstOfInterval := i == 0 || states[i-1].taken/interval != s.taken/interval
			if firstOfInterval {
				continue // its tier keeps it
			}
		}
		if !slices.Contains(kept, s) {
			instants = append(instants, s.taken)
		}
	}
	return instants
}

// fullest returns the largest state within span before present. It always considers the last one. Of those within 1% of
// the maximum, the latest wins.
func fullest(states []moment, present int64, span time.Duration, measure func(moment) int64) (latest moment) {
	first := len(states) - 1
	for first > 0 && states[first-1].taken < present && time.Duration(present-states[first-1].taken) <= span {
		first--
	}
	var most int64
	for _, s := range states[first:] {
		most = max(most, measure(s))
		if measure(s) >= most-most/100 {
			latest = s
		}
	}
	return latest
}

// aroundLoss returns the states before and after the last loss of more than half of the files or bytes, if that was within
// lossLife. The second stays so that the loss is found again when the volume has grown.
func aroundLoss(states []moment, present int64) []moment {
	for i := len(states) - 1; i > 0; i-- {
		before, after := states[i-1], states[i]
		halved := 2*after.files() < before.files() || 2*after.bytes() < before.bytes()
		if halved && time.Duration(present-before.taken).Abs() <= lossLife {
			return []moment{before, after}
		}
	}
	return nil
}

// unexpired returns the instants that are still worth keeping, of states to which no sync adds any more.
func unexpired(states []moment, now int64) (instants []int64) {
	lost := aroundLoss(states, now)
	for _, s := range states {
		if time.Duration(now-s.taken).Abs() <= tiers[len(tiers)-1].upTo || slices.Contains(lost, s) {
			instants = append(instants, s.taken)
		}
	}
	return instants
}

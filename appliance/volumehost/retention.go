package volumehost

import (
	"slices"
	"time"

	"skep/exec/treesync"
)

// Each round of copying leaves the standby an earlier state of the volume, to which a user can return. This file
// decides which states stay: many recent ones, fewer old ones, and the largest ones, which are needed to notice that
// most of the data was deleted. It also decides which state is the one before such a loss.
//
// It does no I/O, and reads no clock: ages count from the time of the copy's latest snapshot, so volumes that are
// copied together keep the same instants.

// moment is a state of a copy, as far as these decisions need it.
type moment struct {
	// taken is the time of the state's snapshot, in Unix nanoseconds.
	taken int64
	// lasting counts its files and bytes, without those that programs routinely make and remove.
	lasting treesync.Totals
}

// tier keeps the first state of each interval, up to an age. Each interval divides the next, so a state that
// a later tier wants has survived the earlier ones.
type tier struct{ interval, upTo time.Duration }

var tiers = []tier{
	{interval: time.Minute, upTo: 5 * time.Minute},
	{interval: 5 * time.Minute, upTo: 30 * time.Minute},
	{interval: 30 * time.Minute, upTo: 3 * time.Hour},
	{interval: 3 * time.Hour, upTo: 27 * time.Hour},
}

// lookBack has the spans within which a loss is looked for. The shortest that shows one decides, so that
// the state which is kept is as recent as it can be.
var lookBack = []time.Duration{0, 5 * time.Minute, time.Hour, 24 * time.Hour}

// surplus returns the instants of the states that need not stay. states are in the order of their rounds.
func surplus(states []moment, present int64) (instants []int64) {
	var fullest []moment
	for _, span := range lookBack {
		fullest = append(fullest, peaks(states, present, span)...) // beforeLoss may need these in a later round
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
		// The last state is always among the peaks: the promotion of a group may need it for a common instant.
		if !slices.Contains(fullest, s) {
			instants = append(instants, s.taken)
		}
	}
	return instants
}

// peaks returns two states: the one with the most files, and the one with the most bytes. It considers the
// states within span before present, and always the last one. Of those within 1% of the maximum, the latest wins.
func peaks(states []moment, present int64, span time.Duration) []moment {
	if len(states) == 0 {
		return nil
	}
	first := len(states) - 1
	for first > 0 && states[first-1].taken < present && time.Duration(present-states[first-1].taken) <= span {
		first--
	}
	peak := func(measure func(moment) int64) (latest moment) {
		var most int64
		for _, s := range states[first:] {
			most = max(most, measure(s))
			if measure(s) >= most-most/100 {
				latest = s
			}
		}
		return latest
	}
	return []moment{peak(func(s moment) int64 { return s.lasting.Files }), peak(func(s moment) int64 { return s.lasting.Size })}
}

// beforeLoss returns the state from which the present one has lost most of the data, if there is one.
func beforeLoss(states []moment, present moment) (before moment, found bool) {
	for _, span := range lookBack {
		for _, peak := range peaks(states, present.taken, span) {
			if !losesMost(peak.lasting, present.lasting) {
				continue
			}
			// A deletion can span several rounds, so peak may already lack some of the data. A recent state
			// that is larger is then the better one to keep.
			recent := peaks(states, present.taken, max(span, lookBack[1]))
			fuller := func(p moment) bool { return losesMost(p.lasting, present.lasting) && exceeds(p.lasting, peak.lasting) }
			if i := slices.IndexFunc(recent, fuller); i >= 0 {
				return recent[i], true
			}
			return peak, true
		}
	}
	return moment{}, false
}

// exceeds reports whether a is at least as large as b in both measures, and not equal.
func exceeds(a, b treesync.Totals) bool { return a != b && a.Files >= b.Files && a.Size >= b.Size }

// losesMost reports whether a volume has lost more than half of its bytes or files between two states.
func losesMost(before, after treesync.Totals) bool {
	// An ordinary change can halve a small volume, so small losses do not count.
	const (
		notable = 64 << 10 // bytes
		few     = 2        // files
	)
	bytesHalved := after.Size*2 < before.Size && before.Size-after.Size >= notable
	// Files may be created again, but empty.
	allBytesGone := after.Size == 0 && before.Size > 0 && (after.Files == 0 || before.Files > few)
	filesHalved := after.Files*2 < before.Files && before.Files-after.Files > few
	return bytesHalved || allBytesGone || filesHalved
}

package volumehost

import (
	"slices"
	"testing"
	"time"

	"skep/exec/treesync"
)

func TestSurplus_LeavesFewStatesAndOneBeforeAnyMistakeOfTheLastDay(t *testing.T) {
	const every = 10 * time.Second
	var states []moment
	start := time.Date(2026, 3, 1, 7, 3, 11, 0, time.UTC)
	for n := range int(30 * time.Hour / every) {
		taken := start.Add(time.Duration(n) * every)
		states = append(states, moment{taken: taken.UnixNano(), totals: treesync.Totals{Size: 1e9, Files: 1000}})
		present := taken.Add(every)
		gone := surplus(states, present.UnixNano())
		states = slices.DeleteFunc(states, func(s moment) bool { return slices.Contains(gone, s.taken) })
		if len(states) > 26 || states[len(states)-1].taken != taken.UnixNano() {
			t.Fatalf("sync %d leaves %v", n, states)
		}
		for ago, within := range map[time.Duration]time.Duration{10 * time.Minute: 5 * time.Minute, 2 * time.Hour: 30 * time.Minute, 23 * time.Hour: 3 * time.Hour} {
			mistake := present.Add(-ago)
			shortlyBefore := func(s moment) bool {
				return s.taken <= mistake.UnixNano() && s.taken >= mistake.Add(-within).UnixNano()
			}
			if mistake.After(start) && !slices.ContainsFunc(states, shortlyBefore) {
				t.Fatalf("sync %d has no state from before a mistake %v ago", n, ago)
			}
		}
	}
}

func TestSurplus_KeepsTheStateBeforeALargeLossForAWeek(t *testing.T) {
	const every, lastFull = 10 * time.Minute, 100
	before := int64(lastFull * every)
	var states []moment
	for n := range int64(9 * 24 * time.Hour / every) {
		size := 1000 - n // so that it is never the fullest
		if n > lastFull {
			size = 10 * (n - lastFull)
		}
		states = append(states, moment{taken: n * int64(every), totals: treesync.Totals{Size: size, Files: 10}})
		present := (n + 1) * int64(every)
		gone := surplus(states, present)
		states = slices.DeleteFunc(states, func(s moment) bool { return slices.Contains(gone, s.taken) })
		kept := slices.ContainsFunc(states, func(s moment) bool { return s.taken == before })
		want := n >= lastFull && time.Duration(present-before) <= lossLife
		if kept != want || slices.Contains(unexpired(states, present), before) != want {
			t.Fatalf("after sync %d it is kept: %t", n, kept)
		}
	}
	if left := unexpired(states, int64(11*24*time.Hour)); len(left) > 0 {
		t.Errorf("two days after the last sync, %v have not expired", left)
	}
}

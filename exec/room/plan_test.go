package room_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"skep/exec/room"
)

const mb = 1 << 20

// A disk of 16,000 MB has its floor at 800, its reserve at 1,600, its margin at 2,000, and is comfortable from 3,200.
func TestNext_TakesTheCheapestLossAndNoMore(t *testing.T) {
	now := time.Now()
	spare := func(name string, kind room.Kind, size int64, age time.Duration) room.Spare {
		return room.Spare{Name: name, Kind: kind, Size: size * mb, Used: now.Add(-age)}
	}
	const week = 7 * 24 * time.Hour
	usual := []room.Spare{
		spare("cold", room.BuildCache, 50, week), spare("warm", room.BuildCache, 50, time.Hour), spare("build", room.OldBuild, 50, week),
		spare("pulled", room.PulledImage, 50, week), spare("release", room.ReleaseImage, 50, week), spare("log", room.OldLog, 50, week),
		spare("state", room.EarlierState, 50, week), spare("last", room.LastState, 50, week), spare("mirror", room.Mirror, 50, week),
	}
	fresh := []room.Spare{spare("fresh", room.OldBuild, 900, time.Second), spare("state", room.EarlierState, 50, week)}
	manyAndLarge := []room.Spare{{Name: "many", Kind: room.TaskLayer, Files: 500}, {Name: "large", Kind: room.OldLog, Size: 900 * mb, Files: 1}}
	for name, tt := range map[string]struct {
		spares          []room.Spare
		free, freeFiles int64
		demand          room.Demand
		want            string
	}{
		"much room":                       {spares: usual, free: 3200},
		"idle things go early":            {spares: usual, free: 2500, want: "cold build pulled"},
		"only until the margin is back":   {spares: usual, free: 1760, want: "cold warm build pulled release"},
		"copies go on within the reserve": {spares: usual, free: 900, want: "cold warm build pulled release log state"},
		"the tasks get all":               {spares: usual, want: "cold warm build pulled release log state last mirror"},
		"a demand has its limit":          {spares: usual, free: 5000, demand: room.Demand{Free: 9000 * mb, UpTo: room.OldBuild}, want: "cold warm build"},
		"inodes count":                    {spares: usual, free: 9000, freeFiles: 99, want: "cold warm build pulled release log state"},
		"enough inodes":                   {spares: usual, free: 9000, freeFiles: 100},
		"empty files free inodes":         {spares: manyAndLarge, free: 9000, freeFiles: 30, want: "many"},
		"one large file frees no inodes":  {spares: []room.Spare{{Name: "dump", Kind: room.TaskLayer, Size: 200 * mb, Files: 5}, manyAndLarge[0]}, free: 9000, freeFiles: 30, want: "many"},
		"but no bytes":                    {spares: manyAndLarge, free: 1700, want: "large"},
		"a fresh build is waited for":     {spares: fresh, free: 1700},
		"but not within the reserve":      {spares: fresh, free: 1500, want: "state"},
		"the last logs stay":              {spares: []room.Spare{spare("big", room.OldLog, 90, week), spare("crash", room.OldLog, 1, 0)}, want: "big"},
		"a surplus goes anyway":           {spares: []room.Spare{{Name: "extra", Kind: room.OldBuild, Surplus: true}}, free: 9000, want: "extra"},
	} {
		space := room.Space{Size: 16000 * mb, Free: tt.free * mb}
		if tt.freeFiles > 0 {
			space.Files, space.FreeFiles = 100_000, tt.freeFiles*100
		}
		if tt.demand.Free == 0 {
			tt.demand.UpTo = room.Mirror
		}
		var taken []string
		left := slices.Clone(tt.spares)
		for i := room.Next(left, space, tt.demand, now); i >= 0; i = room.Next(left, space, tt.demand, now) {
			taken = append(taken, left[i].Name)
			space.Free += left[i].Size
			left = slices.Delete(left, i, i+1)
		}
		if got := strings.Join(taken, " "); got != tt.want {
			t.Errorf("%s: took %q, want %q", name, got, tt.want)
		}
	}
}

func TestNext_LeavesEarlierStatesOnALargeDiskUntilItsMargin(t *testing.T) {
	states := []room.Spare{{Kind: room.EarlierState, Size: 100 * mb}}
	for free, want := range map[int64]int{4400: -1, 2560: -1, 2559: 0} {
		if got := room.Next(states, room.Space{Size: 40_000 * mb, Free: free * mb}, room.Demand{UpTo: room.Mirror}, time.Now()); got != want {
			t.Errorf("with %d MB free: %d, want %d", free, got, want)
		}
	}
}

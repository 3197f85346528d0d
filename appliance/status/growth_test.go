package status

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"skep/admin/problems"
	"skep/exec/room"
)

// The disk has 1,000 bytes, of which 950 can be used.
func TestGrowth_WarnsOnceOfLastingGrowth(t *testing.T) {
	for name, tt := range map[string]struct {
		// data and spare are the bytes in use at an hour.
		data, spare func(hour int) int
		// wantDay is that of the only warning within 40 days, or 0.
		wantDay int
	}{
		"steady":           {data: func(h int) int { return 100 + h*3/4 }, wantDay: 33},
		"fast":             {data: func(h int) int { return min(h*5, 900) }, wantDay: 1},
		"on working days":  {data: func(h int) int { return 100 + h/168*120 + min(h%168, 120) }, wantDay: 29},
		"one import":       {data: func(h int) int { return 100 + min(max(h-100, 0), 7)*100 }},
		"a nightly dump":   {data: func(h int) int { return 500 + h%24*10 }},
		"only old builds":  {data: func(int) int { return 100 }, spare: func(h int) int { return min(h*5, 700) }},
		"builds give room": {data: func(h int) int { return h / 2 }, spare: func(h int) int { return 800 - h/2 }},
	} {
		var disk problems.Disk
		var spare int
		path := filepath.Join(t.TempDir(), "growth")
		var g *Growth
		var warnings []int
		warned := false
		for hour := 0; hour < 40*24; hour += 8 {
			if hour%40 == 0 { // the node restarts
				g = &Growth{Path: path, Disks: func() []problems.Disk { return []problems.Disk{disk} }}
				g.Freeable = func(context.Context, string) (map[room.Kind]int64, error) {
					return map[room.Kind]int64{room.OldBuild: int64(spare)}, nil
				}
				g.load()
			}
			if tt.spare != nil {
				spare = tt.spare(hour)
			}
			disk = problems.Disk{Path: "/data", Size: 1000, Free: uint64(1000 - tt.data(hour) - spare)}
			g.sample(t.Context(), time.Unix(int64(hour)*3600, 0))
			warns := g.Foresee(g.Disks())[0].FullIn > 0
			if warns && !warned {
				warnings = append(warnings, hour/24)
			}
			warned = warns
		}
		if len(warnings) != min(tt.wantDay, 1) || tt.wantDay > 0 && warnings[0] != tt.wantDay {
			t.Errorf("%s: warnings on days %v, want %d", name, warnings, tt.wantDay)
		}
	}
}

package status

import (
	"context"
	"encoding/json"
	"maps"
	"math"
	"os"
	"slices"
	"sync"
	"time"

	"skep/admin/problems"
	"skep/exec/room"
	"skep/store/durable"
	"skep/store/pace"
)

const (
	day = 24 * time.Hour
	// A disk is reported once it will be full within warnWithin, and until it will last for calmBeyond. The gap keeps a
	// rate that wavers from sending notice after notice.
	warnWithin, calmBeyond = 14 * day, 21 * day
	sampleEvery            = time.Hour
	sampleLife             = 30 * day
)

// Growth foresees when the node's disks will be full.
type Growth struct {
	// Path is the file in which the samples outlast a restart. To lose it only delays a warning.
	Path     string
	Disks    func() []problems.Disk
	Freeable func(ctx context.Context, dir string) (map[room.Kind]int64, error)

	mu     sync.Mutex
	trends map[string]*trend // guarded by mu; by the disk's path
}

// trend is the history of one disk. It is stored as JSON.
type trend struct {
	// Samples has the oldest first.
	Samples []sample
	// Spare is what the node could have deleted at the last sample.
	Spare  int64
	Warned bool
}

// sample is how many bytes were in use at a time of the wall clock, without those that the node could delete.
type sample struct {
	At   time.Time
	Used int64
}

// rate returns the lasting growth in bytes a day. Growth lasts if each of three periods in a row has had it, so that one
// large import is no trend. The periods have several lengths: data may grow by day and shrink by night, or rest on weekends.
func (t *trend) rate() (perDay float64) {
	for _, period := range []time.Duration{8 * time.Hour, day, 7 * day} {
		least, periods := math.Inf(1), 0
		end := t.Samples[len(t.Samples)-1]
		for _, s := range slices.Backward(t.Samples) {
			if took := end.At.Sub(s.At); took >= period && periods < 3 {
				least = min(least, float64(end.Used-s.Used)/(took.Hours()/24))
				periods++
				end = s
			}
		}
		if periods == 3 {
			perDay = max(perDay, least)
		}
	}
	return perDay
}

// Foresee returns the disks with [problems.Disk.FullIn] set where that is soon.
func (g *Growth) Foresee(disks []problems.Disk) []problems.Disk {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, d := range disks {
		t := g.trends[d.Path]
		if t == nil || d.Size == 0 {
			continue
		}
		floor := min(durable.SpaceForChanges(d.Size), d.Size/20)
		rate := t.rate()
		fullIn := float64(max(int64(d.Free)+t.Spare-int64(floor), 1)) / rate * float64(day) // infinite without growth
		limit := warnWithin
		if t.Warned {
			limit = calmBeyond
		}
		t.Warned = fullIn <= float64(limit)
		if t.Warned {
			disks[i].FullIn = max(time.Duration(fullIn), time.Hour)
			disks[i].Growth = uint64(rate)
		}
	}
	return disks
}

// Run takes samples until ctx ends.
func (g *Growth) Run(ctx context.Context) error {
	g.load()
	var last time.Time
	for pace.Pause(ctx, diskInterval) == nil {
		// The wall clock also counts the time for which a virtual machine was suspended.
		now := time.Now().Round(time.Second)
		if now.Sub(last).Abs() < sampleEvery {
			continue
		}
		last = now
		if !g.sample(ctx, now) {
			last = now.Add(time.Minute - sampleEvery)
		}
	}
	return nil
}

func (g *Growth) load() {
	var stored map[string]*trend
	if text, err := os.ReadFile(g.Path); err != nil || json.Unmarshal(text, &stored) != nil {
		return
	}
	maps.DeleteFunc(stored, func(_ string, t *trend) bool { return t == nil || len(t.Samples) == 0 })
	g.mu.Lock()
	defer g.mu.Unlock()
	g.trends = stored
}

// sample adds a sample for each disk, and reports whether it could. Without a leader it is not known which images are spare.
func (g *Growth) sample(ctx context.Context, now time.Time) (complete bool) {
	complete = true
	for _, d := range g.Disks() {
		if d.Size == 0 || d.Failure != "" {
			continue
		}
		freeable, err := g.Freeable(ctx, d.Path)
		if err != nil {
			complete = false
			continue
		}
		var spare int64
		for _, size := range freeable {
			spare += size
		}
		g.add(d.Path, sample{At: now, Used: int64(d.Size-d.Free) - spare}, spare)
	}
	g.mu.Lock()
	maps.DeleteFunc(g.trends, func(_ string, t *trend) bool { return now.Sub(t.Samples[len(t.Samples)-1].At) > sampleLife })
	text, _ := json.Marshal(g.trends) // it has only numbers and times of the clock
	g.mu.Unlock()
	_ = durable.ReplaceFile(g.Path, text, 0o600) // the next sample tries again
	return complete
}

func (g *Growth) add(path string, s sample, spare int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.trends == nil {
		g.trends = map[string]*trend{}
	}
	if g.trends[path] == nil {
		g.trends[path] = &trend{}
	}
	t := g.trends[path]
	t.Samples = slices.DeleteFunc(t.Samples, func(old sample) bool {
		age := s.At.Sub(old.At)
		return age > sampleLife || age < sampleEvery/2 // the latter after a restart, or when the clock was set back
	})
	t.Samples = append(t.Samples, s)
	t.Spare = spare
}

package room

import (
	"slices"
	"time"
)

// Nothing may vanish unnoticed, so the owner remembers what it has deleted, and which disks that did not help. Status
// reads both. Neither touches a disk, since that may hang.

const (
	// remembered is how long a deletion is reported.
	remembered = 24 * time.Hour
	// maxNames limits the names in a [Deletion].
	maxNames = 3
)

// Deletion sums up spares of one kind that were deleted for lack of space. The owner keeps one for each hour.
type Deletion struct {
	// Dir is a directory on their disk.
	Dir   string
	Kind  Kind
	Count int
	// Names has the first few of their different names.
	Names []string
	// First and Last are the times of the first and the last of them.
	First, Last time.Time
}

// add adds later deletions to d.
func (d *Deletion) add(later Deletion) {
	d.Count += later.Count
	d.Last = later.Last
	for _, name := range later.Names {
		if len(d.Names) < maxNames && !slices.Contains(d.Names, name) {
			d.Names = append(slices.Clip(d.Names), name)
		}
	}
}

// record remembers that a spare was deleted.
func (o *Owner) record(dir string, s Spare, now time.Time) {
	if s.Surplus {
		return // it was beyond a limit of its source, which says nothing about the disk
	}
	if o.OnDelete != nil {
		o.OnDelete(dir, s)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.forgetLocked(now)
	next := Deletion{Dir: dir, Kind: s.Kind, Count: 1, Names: []string{s.Name}, First: now, Last: now}
	i := slices.IndexFunc(o.deleted, func(d Deletion) bool { return d.Dir == dir && d.Kind == s.Kind && now.Sub(d.First) < time.Hour })
	if i < 0 {
		o.deleted = append(o.deleted, next)
	} else {
		o.deleted[i].add(next)
	}
}

func (o *Owner) forgetLocked(now time.Time) {
	o.deleted = slices.DeleteFunc(o.deleted, func(d Deletion) bool { return now.Sub(d.Last) >= remembered })
}

// Deleted returns the deletions of the last day in the directories that match. It sums up those of each kind, and
// returns the most valuable kind first.
func (o *Owner) Deleted(now time.Time, matches func(dir string) bool) (sums []Deletion) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.forgetLocked(now)
	for _, d := range o.deleted {
		if !matches(d.Dir) {
			continue
		}
		if i := slices.IndexFunc(sums, func(sum Deletion) bool { return sum.Kind == d.Kind }); i >= 0 {
			sums[i].add(d)
		} else {
			sums = append(sums, d)
		}
	}
	slices.SortFunc(sums, func(a, b Deletion) int { return int(b.Kind - a.Kind) })
	return sums
}

// Short returns a directory on each disk that is below its margin although the node has deleted what it can.
func (o *Owner) Short() (dirs []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for dir, isShort := range o.short {
		if isShort {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

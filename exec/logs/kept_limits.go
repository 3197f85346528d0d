package logs

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"skep/exec/room"
)

// The logs of removed tasks (kept.go) must not fill the disk. This file chooses which of them to delete, by their age,
// their number for each service, and their total size.

const (
	maxAge  = 14 * 24 * time.Hour
	maxSize = 512 << 20
	// maxPerService bounds the logs of one service, and so the list that a manager fetches from each node.
	maxPerService = 1000
	// overhead is what a log takes on a disk besides its lines.
	overhead = 12 << 10
	// briefRun is the longest run that counts as a round of a crash loop.
	briefRun = time.Minute
)

// Tidy removes the logs that are beyond the limits.
func (l *Kept) Tidy(now time.Time) (err error) {
	for _, task := range surplus(l.entries(), maxSize, now) {
		err = cmp.Or(l.remove(task), err)
	}
	return err
}

// Spares returns all logs, for a disk that lacks room.
func (l *Kept) Spares(context.Context) (spares []room.Spare, _ error) {
	all, sizes := l.entries(), map[string]int64{}
	for _, e := range all {
		sizes[e.ID] = e.Size
	}
	for _, task := range surplus(all, 0, time.Now()) {
		spares = append(spares, room.Spare{Kind: room.OldLog, Name: task, Size: sizes[task], Files: 2, Drop: func(context.Context) error { return l.remove(task) }})
	}
	return spares, nil
}

func (l *Kept) remove(task string) error {
	if err := os.RemoveAll(filepath.Join(l.dir, task)); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.all, task)
	return nil
}

// surplus returns the IDs of the tasks whose logs must be deleted so that the rest fit into limit bytes, the first to go first.
func surplus(all []entry, limit int64, now time.Time) (remove []string) {
	slices.SortFunc(all, firstToGo)
	queues := map[string][]entry{} // each service's logs, in the order of deletion
	sizes := map[string]int64{}    // by service
	var total int64
	for _, e := range all {
		if now.Sub(e.Ended) > maxAge {
			remove = append(remove, e.ID)
			continue
		}
		queues[e.Service] = append(queues[e.Service], e)
		sizes[e.Service] += e.Size
		total += e.Size
	}
	dropFirst := func(service string) {
		e := queues[service][0]
		queues[service] = queues[service][1:]
		sizes[service] -= e.Size
		total -= e.Size
		remove = append(remove, e.ID)
	}
	for service := range queues {
		for len(queues[service]) > maxPerService {
			dropFirst(service)
		}
	}
	// Delete from the service with the most bytes, so that it cannot displace the logs of the others.
	for total > limit {
		dropFirst(largest(sizes))
	}
	return remove
}

// firstToGo orders logs for deletion: brief runs before long ones, and then the oldest first. The many logs of a crash
// loop therefore do not push out the long run whose crash began it.
func firstToGo(a, b entry) int {
	worth := func(e entry) int {
		if e.Ended.Sub(e.Started) <= briefRun {
			return 0
		}
		return 1
	}
	return cmp.Or(worth(a)-worth(b), a.Ended.Compare(b.Ended))
}

// largest returns the service with the most bytes of logs.
func largest(sizes map[string]int64) (service string) {
	var most int64
	for s, size := range sizes {
		if size > most {
			service, most = s, size
		}
	}
	return service
}

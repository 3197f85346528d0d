package logs

import (
	"cmp"
	"slices"
	"time"
)

const (
	maxAge  = 14 * 24 * time.Hour
	maxSize = 512 << 20
	// freeShare keeps the logs to a tenth of the space that would be free without them.
	freeShare = 10
	// maxPerService bounds the list that a manager asks for.
	maxPerService = 1000
	// overhead is what a log takes on a disk besides its lines.
	overhead = 12 << 10
	// briefRun is the longest run that counts as a round of a crash loop.
	briefRun = time.Minute
)

// surplus returns the IDs of the tasks whose logs have to go.
func surplus(all []entry, free int64, now time.Time) (gone []string) {
	slices.SortFunc(all, firstToGo)
	queues, sizes, total := map[string][]entry{}, map[string]int64{}, int64(0)
	for _, e := range all {
		if now.Sub(e.Ended) > maxAge {
			gone, free = append(gone, e.ID), free+e.Size
			continue
		}
		queues[e.Service] = append(queues[e.Service], e)
		sizes[e.Service] += e.Size
		total += e.Size
	}
	room := min(maxSize, (free+total)/freeShare)
	dropFirst := func(service string) {
		e := queues[service][0]
		queues[service] = queues[service][1:]
		sizes[service] -= e.Size
		total -= e.Size
		gone = append(gone, e.ID)
	}
	for service := range queues {
		for len(queues[service]) > maxPerService {
			dropFirst(service)
		}
	}
	// The largest service pays, so that one that writes much does not displace the others' logs.
	for total > room {
		dropFirst(largest(sizes))
	}
	return gone
}

// firstToGo puts the rounds of a crash loop before the long run whose end began it.
func firstToGo(a, b entry) int {
	worth := func(e entry) int {
		if e.Ended.Sub(e.Started) <= briefRun {
			return 0
		}
		return 1
	}
	return cmp.Or(worth(a)-worth(b), a.Ended.Compare(b.Ended))
}

func largest(sizes map[string]int64) (service string) {
	var most int64
	for s, size := range sizes {
		if size > most {
			service, most = s, size
		}
	}
	return service
}

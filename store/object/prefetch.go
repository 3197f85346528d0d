package object

import (
	"iter"
	"runtime"
)

// Prefetched returns the same tasks, and brings them into the processor's cache ahead of the
// loop. Tasks are scattered over the heap, so a long loop would wait for each.
func Prefetched(tasks iter.Seq[*Task]) iter.Seq[*Task] {
	return func(yield func(*Task) bool) {
		some := make([]*Task, 0, 64)
		flush := func() bool {
			prefetch(some)
			for _, t := range some {
				if !yield(t) {
					return false
				}
			}
			some = some[:0]
			return true
		}
		for t := range tasks {
			if some = append(some, t); len(some) == cap(some) && !flush() {
				return
			}
		}
		flush()
	}
}

// prefetch reads tasks in loops that are so short that their cache misses overlap.
func prefetch(tasks []*Task) {
	sum := 0
	for _, t := range tasks { // a field of each cache line
		sum += len(t.ID) + len(t.ServiceID) + len(t.DesiredState) + len(t.Status.Err) + len(t.Ports) + len(t.Networks)
	}
	for _, t := range tasks {
		sum += firstByte(t.ID)
		if c := t.Status.ContainerStatus; c != nil {
			sum += firstByte(c.ContainerID)
		}
	}
	runtime.KeepAlive(sum)
}

func firstByte(s string) int {
	if s == "" {
		return 0
	}
	return int(s[0])
}

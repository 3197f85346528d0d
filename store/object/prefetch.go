package object

import "runtime"

// Prefetch brings some dozen tasks into the processor's cache. Tasks are scattered over the
// heap. In these short loops their cache misses overlap; a long one would wait for each.
func Prefetch(tasks []*Task) {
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

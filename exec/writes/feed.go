package writes

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	// allRings is the memory for events, unless each processor would get less than minRing.
	allRings, minRing = 8 << 20, 512 << 10
	onlinePath        = "/sys/devices/system/cpu/online"
)

// feed is the events of all processors.
type feed struct {
	rings []*ring
	// online is the kernel's list of the processors that have a ring.
	online string
	// stop is an eventfd that ends the goroutine.
	stop    int
	waiting sync.WaitGroup
}

// openFeed begins to collect events. A goroutine calls filling whenever a ring should be drained.
func openFeed(formats map[uint16]*format, filling func()) (*feed, error) {
	online, err := os.ReadFile(onlinePath)
	if err != nil {
		return nil, err
	}
	f := &feed{online: string(online)}
	if f.stop, err = unix.Eventfd(0, unix.EFD_CLOEXEC); err != nil {
		return nil, err
	}
	cpus, size := processors(f.online), allRings/2
	for size > minRing && size*len(cpus) > allRings {
		size /= 2
	}
	for _, cpu := range cpus {
		r, err := openRing(cpu, size, formats)
		if err != nil {
			f.close()
			return nil, err
		}
		f.rings = append(f.rings, r)
	}
	f.waiting.Go(func() { f.wait(filling) })
	return f, nil
}

// processors reads a list such as "0-3,6".
func processors(list string) (cpus []int) {
	for part := range strings.SplitSeq(list, ",") {
		var first, last int
		_, _ = fmt.Sscanf(part, "%d-%d", &first, &last) // A single number has no last.
		for cpu := first; cpu <= max(first, last); cpu++ {
			cpus = append(cpus, cpu)
		}
	}
	return cpus
}

func (f *feed) wait(filling func()) {
	fds := make([]int, len(f.rings))
	for i, r := range f.rings {
		fds[i] = r.owner
	}
	whileReadable(fds, f.stop, filling)
}

// whileReadable calls read whenever one of the descriptors is readable, until stop is. If it ends early, the kernel's
// buffer overflows, which its reader notices.
func whileReadable(fds []int, stop int, read func()) {
	var polled []unix.PollFd
	for _, fd := range append([]int{stop}, fds...) {
		polled = append(polled, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
	}
	for {
		_, err := unix.Poll(polled, -1)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		broken := err != nil || slices.ContainsFunc(polled, func(p unix.PollFd) bool { return p.Revents&^unix.POLLIN != 0 })
		if broken || polled[0].Revents != 0 {
			return
		}
		read()
	}
}

// signal makes an eventfd readable.
func signal(fd int) { _, _ = unix.Write(fd, []byte{1, 0, 0, 0, 0, 0, 0, 1}) }

// whole reports whether every processor has had a working ring all the time.
func (f *feed) whole() bool {
	online, _ := os.ReadFile(onlinePath) // Without it, they differ.
	return string(online) == f.online && !slices.ContainsFunc(f.rings, func(r *ring) bool { return !r.runs() })
}

// close waits for the goroutine, so the caller holds no lock that filling takes.
func (f *feed) close() {
	signal(f.stop)
	f.waiting.Wait()
	_ = unix.Close(f.stop)
	for _, r := range f.rings {
		r.close()
	}
}

package stats

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"os"
	"runtime"
	"strconv"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"skep/exec/syspaths"
)

// Usage is a container's state and the resources that it uses.
type Usage struct {
	Name     string
	Labels   map[string]string // shared; must not be changed
	State    container.ContainerState
	Health   container.HealthStatus // empty without a health check
	Started  time.Time
	Restarts int
	// CPULimited is set if it can be throttled.
	CPULimited bool
	// Measured is set if the fields below are known: the container's process runs.
	Measured            bool
	CPU, Throttled      time.Duration
	Memory, MemoryLimit uint64 // bytes; the limit is 0 if there is none
	// Read and Written are bytes of disk I/O. They are 0 if the kernel does not count them.
	Read, Written uint64
	// Network is the sum of its devices, nil without a network namespace of its own.
	Network *container.NetworkStats
}

// maxUsageReaders limits the goroutines that measure containers.
const maxUsageReaders = 4

// usageReader reads the kernel's counters into one buffer.
type usageReader struct {
	root    string
	unified bool            // cgroup version 2
	devices string          // the directory that has the block devices by number
	stacked map[string]bool // caches isStacked
	err     error           // the first one for the current container
	buffer  [16 << 10]byte
}

func newUsageReader() *usageReader {
	return &usageReader{root: syspaths.CgroupRoot, unified: cgroups.IsCgroup2UnifiedMode(), devices: "/sys/dev/block"}
}

// Target is a container to be measured.
type Target struct {
	// Known has the fields that need no measurement.
	Known       Usage
	Cgroup      string
	PID         int
	NetworkMode container.NetworkMode
}

func (r *usageReader) usage(t Target) (Usage, error) {
	u, pid, mode := t.Known, t.PID, t.NetworkMode
	if u.State != container.StateRunning && u.State != container.StatePaused {
		return u, nil
	}
	r.err = nil
	r.readCgroup(t.Cgroup, &u)
	r.readIO(t.Cgroup, &u)
	if !mode.IsHost() && !mode.IsContainer() {
		devices, err := interfaces(pid)
		u.Network = sumOfDevices(devices)
		r.err = cmp.Or(r.err, err)
	}
	u.Measured = r.err == nil
	if r.err != nil && errors.Is(unix.Access("/proc/"+strconv.Itoa(pid)+"/net/dev", unix.F_OK), fs.ErrNotExist) {
		return u, nil // it has just ended
	}
	return u, r.err
}

func (r *usageReader) readCgroup(cgroup string, u *Usage) {
	var inactive uint64
	if dir := r.root + cgroup; r.unified {
		cpu := r.read(dir + "/cpu.stat")
		u.CPU = time.Duration(counterIn(cpu, "usage_usec ")) * time.Microsecond
		u.Throttled = time.Duration(counterIn(cpu, "throttled_usec ")) * time.Microsecond
		u.Memory = counterIn(r.read(dir+"/memory.current"), "")
		inactive = counterIn(r.read(dir+"/memory.stat"), "inactive_file ")
	} else {
		u.CPU = time.Duration(counterIn(r.read(r.root+"/cpuacct"+cgroup+"/cpuacct.usage"), ""))
		if u.CPULimited {
			u.Throttled = time.Duration(counterIn(r.read(r.root+"/cpu"+cgroup+"/cpu.stat"), "throttled_time "))
		}
		u.Memory = counterIn(r.read(r.root+"/memory"+cgroup+"/memory.usage_in_bytes"), "")
		inactive = counterIn(r.read(r.root+"/memory"+cgroup+"/memory.stat"), "total_inactive_file ")
	}
	u.Memory -= min(inactive, u.Memory)
}

// readIO adds up the I/O on all disks. The controller is optional, so a missing file is no error.
func (r *usageReader) readIO(cgroup string, u *Usage) {
	defer func(earlier error) { r.err = earlier }(r.err)
	if r.unified {
		text := r.read(r.root + cgroup + "/io.stat")
		u.Read = r.sumAfter(text, " rbytes=")
		u.Written = r.sumAfter(text, " wbytes=")
		return
	}
	text := r.read(r.root + "/blkio" + cgroup + "/blkio.throttle.io_service_bytes_recursive")
	u.Read = r.sumAfter(text, " Read ")
	u.Written = r.sumAfter(text, " Write ")
}

// sumAfter adds up the numbers that follow key, in lines that start with a device's number.
func (r *usageReader) sumAfter(text []byte, key string) (sum uint64) {
	for line := range bytes.Lines(text) {
		device, _, _ := bytes.Cut(line, []byte(" "))
		if _, rest, ok := bytes.Cut(line, []byte(key)); ok && !r.isStacked(device) {
			digits, _, _ := bytes.Cut(rest, []byte(" "))
			sum += counterIn(digits, "")
		}
	}
	return sum
}

// isStacked reports whether a device, such as one of LVM or dm-crypt, passes its I/O on to others. The kernel counts
// that I/O again for those.
func (r *usageReader) isStacked(device []byte) bool {
	if stacked, ok := r.stacked[string(device)]; ok {
		return stacked
	}
	below, _ := os.ReadDir(r.devices + "/" + string(device) + "/slaves") // an unknown device counts
	if r.stacked == nil {
		r.stacked = map[string]bool{}
	}
	r.stacked[string(device)] = len(below) > 0
	return len(below) > 0
}

// read returns a file's content, which is valid until the next call. os.ReadFile would
// need twice as many system calls.
func (r *usageReader) read(path string) []byte {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	size := 0
	if err == nil {
		for n := 1; n > 0 && size < len(r.buffer); size += max(n, 0) {
			n, err = unix.Read(fd, r.buffer[size:])
		}
		_ = unix.Close(fd)
	}
	if err != nil && r.err == nil {
		r.err = &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return r.buffer[:size]
}

// counterIn returns the number in the first line that begins with key, 0 if there is none.
func counterIn(text []byte, key string) uint64 {
	for line := range bytes.Lines(text) {
		if value, ok := bytes.CutPrefix(line, []byte(key)); ok {
			n, _ := strconv.ParseUint(string(bytes.TrimSpace(value)), 10, 64)
			return n
		}
	}
	return 0
}

func sumOfDevices(devices map[string]container.NetworkStats) *container.NetworkStats {
	var sum container.NetworkStats
	for _, d := range devices {
		sum.RxBytes, sum.TxBytes = sum.RxBytes+d.RxBytes, sum.TxBytes+d.TxBytes
		sum.RxPackets, sum.TxPackets = sum.RxPackets+d.RxPackets, sum.TxPackets+d.TxPackets
		sum.RxErrors, sum.TxErrors = sum.RxErrors+d.RxErrors, sum.TxErrors+d.TxErrors
		sum.RxDropped, sum.TxDropped = sum.RxDropped+d.RxDropped, sum.TxDropped+d.TxDropped
	}
	return &sum
}

// Final reads the CPU time and the I/O of a container that has exited, while its cgroup still exists.
func Final(t Target) Usage {
	r := newUsageReader()
	u := t.Known
	r.readCgroup(t.Cgroup, &u)
	r.readIO(t.Cgroup, &u)
	u.Memory = 0 // only caches are left
	u.MemoryLimit = 0
	u.Measured = r.err == nil
	return u
}

// Measure measures n containers. It calls target for each just before, from several goroutines.
func Measure(n int, target func(i int) Target) ([]Usage, error) {
	out, errs := make([]Usage, n), make([]error, n)
	readers := min(runtime.GOMAXPROCS(0), maxUsageReaders)
	var wg sync.WaitGroup
	for first := range readers {
		wg.Go(func() {
			r := newUsageReader()
			for i := first; i < n; i += readers {
				out[i], errs[i] = r.usage(target(i))
			}
		})
	}
	wg.Wait()
	return out, cmp.Or(errs...)
}

package writes

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// headerSize is that of struct perf_event_header: a type, flags, and the size of the record.
	headerSize = 8
	// maxRecord is more than the largest record, that of a mapping with the longest path.
	maxRecord = 2 * unix.PathMax
)

// ring is the buffer to which the kernel writes the events of one processor: see perf_event_open(2).
type ring struct {
	// owner is the event that has the buffer. It reports new mappings, and points are the tracepoints.
	owner  int
	points []int
	memory []byte
	// joined holds a record that wraps around the end of the buffer.
	joined []byte
}

func openRing(cpu, size int, formats map[uint16]*format) (*ring, error) {
	owner, err := openEvent(cpu, unix.PerfEventAttr{
		Type: unix.PERF_TYPE_SOFTWARE, Config: unix.PERF_COUNT_SW_DUMMY, Read_format: unix.PERF_FORMAT_TOTAL_TIME_ENABLED,
		Bits: unix.PerfBitMmap | unix.PerfBitMmapData | unix.PerfBitMmap2 | unix.PerfBitWatermark, Wakeup: uint32(size / 16),
	})
	if err != nil {
		return nil, err
	}
	r := &ring{owner: owner}
	r.memory, err = unix.Mmap(owner, 0, os.Getpagesize()+size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	for _, f := range formats {
		if err == nil {
			err = r.add(cpu, f)
		}
	}
	if err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

func openEvent(cpu int, attr unix.PerfEventAttr) (int, error) {
	const everyProcess, noGroup = -1, -1
	attr.Size = unix.PERF_ATTR_SIZE_VER5
	fd, err := unix.PerfEventOpen(&attr, everyProcess, cpu, noGroup, unix.PERF_FLAG_FD_CLOEXEC)
	return fd, os.NewSyscallError("perf_event_open", err)
}

func (r *ring) add(cpu int, f *format) error {
	// With a period of one event, the kernel never throttles.
	fd, err := openEvent(cpu, unix.PerfEventAttr{Type: unix.PERF_TYPE_TRACEPOINT, Config: uint64(f.id), Sample: 1, Sample_type: unix.PERF_SAMPLE_RAW})
	if err != nil {
		return err
	}
	r.points = append(r.points, fd)
	if f.filter != "" {
		text := append([]byte(f.filter), 0)
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.PERF_EVENT_IOC_SET_FILTER, uintptr(unsafe.Pointer(&text[0]))); errno != 0 {
			return fmt.Errorf("set the filter %q: %w", f.filter, errno)
		}
	}
	return unix.IoctlSetInt(fd, unix.PERF_EVENT_IOC_SET_OUTPUT, r.owner)
}

func (r *ring) close() {
	_ = unix.Munmap(r.memory) // It fails only if there is none.
	for _, fd := range append(r.points, r.owner) {
		_ = unix.Close(fd)
	}
}

// drain visits the records that have arrived, and reports whether the kernel may have dropped any.
func (r *ring) drain(visit func(kind uint32, body []byte)) (lost bool) {
	control := (*unix.PerfEventMmapPage)(unsafe.Pointer(&r.memory[0]))
	data := r.memory[os.Getpagesize():]
	size := uint64(len(data))
	first, head := control.Data_tail, atomic.LoadUint64(&control.Data_head)
	for at := first; at < head; {
		record := data[at%size:] // Records are aligned, so a header never wraps.
		kind, length := binary.NativeEndian.Uint32(record), int(binary.NativeEndian.Uint16(record[6:]))
		if length > len(record) {
			r.joined = append(append(r.joined[:0], record...), data[:length-len(record)]...)
			record = r.joined
		}
		lost = lost || kind == unix.PERF_RECORD_LOST || kind == unix.PERF_RECORD_THROTTLE
		visit(kind, record[headerSize:length])
		at += uint64(length)
	}
	atomic.StoreUint64(&control.Data_tail, head)
	// The kernel tells of a loss only with the next event, which may never come.
	wasFull := atomic.LoadUint64(&control.Data_head)-first > size-maxRecord
	return lost || wasFull
}

// runs reports whether the events still count. They end for good when their processor goes offline, as in a suspend.
func (r *ring) runs() bool {
	var before, after [16]byte // a count, and the nanoseconds for which the event was enabled
	_, err := unix.Read(r.owner, before[:])
	for try := 0; err == nil && try < 100_000; try++ { // the clock may have coarse ticks
		if _, err = unix.Read(r.owner, after[:]); err == nil && after != before {
			return true
		}
	}
	return false
}

// intercepted reports whether a BPF program is attached to one of the tracepoints. It could hide events from all readers.
func (r *ring) intercepted() bool {
	for _, fd := range r.points {
		var query struct{ room, programs uint32 }
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.PERF_EVENT_IOC_QUERY_BPF, uintptr(unsafe.Pointer(&query)))
		if query.programs > 0 || errors.Is(errno, unix.ENOSPC) {
			return true
		}
	}
	return false
}

// mappedFile returns the file of a record of the type PERF_RECORD_MMAP2, and whether the mapping can write to it.
func mappedFile(body []byte) (device, inode uint64, writes bool) {
	const majorAt, minorAt, inodeAt, protectionAt, flagsAt = 32, 36, 40, 56, 60
	number := func(at int) uint32 { return binary.NativeEndian.Uint32(body[at:]) }
	writes = number(protectionAt)&unix.PROT_WRITE != 0 && number(flagsAt)&unix.MAP_SHARED != 0
	return unix.Mkdev(number(majorAt), number(minorAt)), binary.NativeEndian.Uint64(body[inodeAt:]), writes
}

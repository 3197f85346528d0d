package treetest

import (
	"crypto/rand"
	"errors"
	"os"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Page is how much one change of a [Writer] covers.
const Page = 8192

// Writer changes a file in every way that Linux has, and keeps its size.
type Writer struct {
	Path string
	FD   int

	size          int64
	direct        int
	page, mapping []byte
}

// Way is a kind of change at an offset, which is a multiple of [Page].
type Way struct {
	Name   string
	Change func(w *Writer, offset int64) error
}

// Ways returns the kinds of change. The first four write one page.
func Ways() []Way {
	return []Way{
		{"write", (*Writer).Write},
		{"O_DIRECT", (*Writer).writeDirectly},
		{"io_submit", (*Writer).submit},
		{"mmap", (*Writer).WriteMapped},
		{"copy_file_range", func(w *Writer, offset int64) error {
			_, err := unix.CopyFileRange(w.FD, new((offset+w.size/2)%w.size), w.FD, &offset, Page, 0)
			return err
		}},
		{"punch", func(w *Writer, offset int64) error {
			return unix.Fallocate(w.FD, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset+100, Page)
		}},
		{"zero", func(w *Writer, offset int64) error { return w.fallocate(unix.FALLOC_FL_ZERO_RANGE, offset) }},
		{"collapse", func(w *Writer, offset int64) error { return w.fallocate(unix.FALLOC_FL_COLLAPSE_RANGE, offset) }},
		{"insert", func(w *Writer, offset int64) error { return w.fallocate(unix.FALLOC_FL_INSERT_RANGE, offset) }},
		{"truncate", func(w *Writer, offset int64) error {
			return errors.Join(unix.Ftruncate(w.FD, max(offset-100, 0)), unix.Ftruncate(w.FD, w.size))
		}},
	}
}

// NewWriter makes a file of random bytes, which is open until the test ends.
func NewWriter(tb testing.TB, path string, size int64) *Writer {
	tb.Helper()
	w := &Writer{Path: path, size: size}
	data := make([]byte, size)
	_, _ = rand.Read(data)
	var errs [4]error
	errs[0] = os.WriteFile(path, data, 0o600)
	w.FD, errs[1] = unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	w.direct, errs[2] = unix.Open(path, unix.O_RDWR|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	w.page, errs[3] = unix.Mmap(-1, 0, Page, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err := errors.Join(errs[:]...); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		_ = errors.Join(unix.Munmap(w.page), unix.Munmap(w.mapping), unix.Close(w.FD), unix.Close(w.direct))
	})
	return w
}

func (w *Writer) random() []byte {
	_, _ = rand.Read(w.page)
	return w.page
}

// Write writes a page through the cache.
func (w *Writer) Write(offset int64) error {
	_, err := unix.Pwrite(w.FD, w.random(), offset)
	return err
}

func (w *Writer) writeDirectly(offset int64) error {
	_, err := unix.Pwrite(w.direct, w.random(), offset)
	return err
}

// WriteMapped writes a page through a mapping, which stays.
func (w *Writer) WriteMapped(offset int64) (err error) {
	if w.mapping == nil {
		if w.mapping, err = unix.Mmap(w.FD, 0, int(w.size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err != nil {
			return err
		}
	}
	copy(w.mapping[offset:], w.random())
	return nil
}

// submit writes a page as InnoDB does, of which inotify says nothing.
func (w *Writer) submit(offset int64) error {
	var queue uintptr
	if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, 1, uintptr(unsafe.Pointer(&queue)), 0); errno != 0 {
		return errno
	}
	const pwrite = 1
	// It is a struct iocb on a little-endian machine.
	request := &[8]uint64{2: pwrite | uint64(w.direct)<<32, 3: uint64(uintptr(unsafe.Pointer(&w.random()[0]))), 4: Page, 5: uint64(offset)}
	_, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, queue, 1, uintptr(unsafe.Pointer(&request)))
	_, _, _ = unix.Syscall(unix.SYS_IO_DESTROY, queue, 0, 0) // It waits for the write.
	if errno != 0 {
		return errno
	}
	return nil
}

func (w *Writer) fallocate(mode uint32, offset int64) error {
	return errors.Join(unix.Fallocate(w.FD, mode, offset, Page), unix.Ftruncate(w.FD, w.size))
}

// Pin keeps the goroutine on one processor until undo is called.
func Pin(tb testing.TB) (undo func()) {
	tb.Helper()
	runtime.LockOSThread()
	var all, one unix.CPUSet
	err := unix.SchedGetaffinity(0, &all)
	for cpu := 0; err == nil && one.Count() == 0; cpu++ {
		if all.IsSet(cpu) {
			one.Set(cpu)
		}
	}
	if err = errors.Join(err, unix.SchedSetaffinity(0, &one)); err != nil {
		tb.Fatal(err)
	}
	return func() {
		_ = unix.SchedSetaffinity(0, &all)
		runtime.UnlockOSThread()
	}
}

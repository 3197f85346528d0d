package logs

import (
	"encoding/binary"
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"skep/store/pace"
)

// writes are the events of a log that grows or is rotated.
const writes = unix.IN_MODIFY | unix.IN_CREATE | unix.IN_MOVED_TO

// watcher reports changes of logs, each to one caller at a time. It has one instance of inotify
// for all of them, because a user may have only 128. Its zero value is ready for use.
type watcher struct {
	mu sync.Mutex
	// f is open while a log is watched. fd is its descriptor: File.Fd would make it blocking.
	f       *os.File
	fd      int
	changed map[int]chan struct{} // by watch descriptor; each holds one
}

// watch signals events in dir until stop is called.
func (w *watcher) watch(dir string, events uint32) (_ <-chan struct{}, stop func(), err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.f == nil {
		if w.fd, err = unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK); err != nil {
			return nil, nil, fmt.Errorf("watch %s: %w", dir, err)
		}
		w.f, w.changed = os.NewFile(uintptr(w.fd), "inotify"), map[int]chan struct{}{}
		go w.read(w.f) // ends when the file is closed
	}
	wd, err := unix.InotifyAddWatch(w.fd, dir, events)
	if err != nil {
		w.closeIdleLocked()
		return nil, nil, fmt.Errorf("watch %s: %w", dir, err)
	}
	w.changed[wd] = make(chan struct{}, 1)
	return w.changed[wd], func() { w.forget(wd) }, nil
}

func (w *watcher) forget(wd int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, _ = unix.InotifyRmWatch(w.fd, uint32(wd)) // it is gone if its directory is
	delete(w.changed, wd)
	w.closeIdleLocked()
}

func (w *watcher) closeIdleLocked() {
	if len(w.changed) == 0 {
		w.f.Close()
		w.f = nil
	}
}

func (w *watcher) read(f *os.File) {
	buf := make([]byte, 16<<10)
	for {
		n, err := f.Read(buf)
		if err != nil {
			return
		}
		// An event is its watch descriptor, mask, cookie, the length of a name, and that name.
		for b := buf[:n]; len(b) > 0; b = b[unix.SizeofInotifyEvent+binary.NativeEndian.Uint32(b[12:]):] {
			w.signal(int(int32(binary.NativeEndian.Uint32(b))))
		}
	}
}

func (w *watcher) signal(wd int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if wd >= 0 {
		pace.Signal(w.changed[wd])
		return
	}
	for _, c := range w.changed { // events were lost
		pace.Signal(c)
	}
}

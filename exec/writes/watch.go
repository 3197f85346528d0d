package writes

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
)

const (
	// maxPaths bounds the memory of a watch. With more changes, a walk is no slower.
	maxPaths = 50_000

	// renamings are the events after which a name may lead to another file.
	renamings = unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVED_FROM | unix.IN_MOVED_TO
	// uses are the others. A write through a mapping or by io_submit has no event, but its file has to be open.
	uses = unix.IN_MODIFY | unix.IN_ATTRIB | unix.IN_OPEN | unix.IN_CLOSE_WRITE
)

var (
	// ErrManyDirs is the error for a tree that would take more than half of the machine's watches, which tasks need too.
	ErrManyDirs = errors.New("the volume has more directories than half of the sysctl fs.inotify.max_user_watches")
	errBusy     = errors.New("too many files change at once")
)

// Watch collects the paths of a tree that may have changed since a walk has passed them. The walk calls Add for each
// directory before it lists it, and then AddOpenFiles.
type Watch struct {
	fd, stop int
	tree     *fstree.Root
	maxDirs  int
	waiting  sync.WaitGroup

	mu   sync.Mutex
	dirs map[int32]string
	// paths is true for those that may lead to another file.
	paths map[string]bool
	// walked says that the opening of a file counts.
	walked bool
	// err says why paths is incomplete.
	err error
	buf []byte
}

// NewWatch returns a watch of no directory yet.
func NewWatch(dir string) (*Watch, error) {
	limit, err := os.ReadFile("/proc/sys/fs/inotify/max_user_watches")
	if err != nil {
		return nil, err
	}
	watches, _ := strconv.Atoi(strings.TrimSpace(string(limit))) // It is a number.
	w := &Watch{fd: -1, stop: -1, maxDirs: watches / 2, dirs: map[int32]string{}, paths: map[string]bool{}, buf: make([]byte, 64<<10)}
	if w.tree, err = fstree.OpenRoot(dir); err != nil {
		return nil, err
	}
	if w.fd, err = unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK); err == nil {
		w.stop, err = unix.Eventfd(0, unix.EFD_CLOEXEC)
	}
	if err != nil {
		w.Close()
		return nil, fmt.Errorf("inotify: %w", err)
	}
	w.waiting.Go(func() { whileReadable([]int{w.fd}, w.stop, func() { w.drained(func() {}) }) })
	return w, nil
}

// Close ends the watch.
func (w *Watch) Close() {
	signal(w.stop)
	w.waiting.Wait()
	_, _ = unix.Close(w.stop), unix.Close(w.fd)
	w.tree.Close()
}

// Add watches a directory. A failure shows in Changed.
func (w *Watch) Add(dir string) {
	node, err := w.tree.Open(dir)
	if fstree.Vanished(err) {
		return // The directory above reports that.
	}
	if err == nil {
		defer node.Close()
	}
	w.drained(func() {
		if w.err == nil {
			w.err = err
		}
		if w.err == nil && node.IsDir() {
			w.err = w.add(node)
		}
	})
}

func (w *Watch) add(dir *fstree.Node) error {
	number, err := unix.InotifyAddWatch(w.fd, dir.Self(), renamings|uses)
	if errors.Is(err, unix.ENOSPC) || len(w.dirs) >= w.maxDirs {
		return ErrManyDirs
	}
	w.dirs[int32(number)] = dir.Path
	return os.NewSyscallError("inotify", err)
}

// AddOpenFiles counts the files that are open or mapped, now or from now on, as changed. walked visits the entries of
// the walk.
func (w *Watch) AddOpenFiles(walked func(visit func(*fstree.Entry)) error) error {
	w.drained(func() { w.walked = true })
	// Devices are not compared: Btrfs shows a file on one in its mapping and on another in its status.
	open := map[uint64]bool{}
	err := eachProcess(func(dir string) {
		// In this order, a file that is mapped and then closed meanwhile is found.
		eachOpenFile(dir, func(_ string, _, inode uint64) { open[inode] = true })
		eachMapping(dir, func(_, inode uint64, _ bool) { open[inode] = true })
	})
	if err != nil {
		return err
	}
	return walked(func(e *fstree.Entry) {
		if open[e.Stamp.Inode] {
			w.drained(func() { w.note(e.Path, false) })
		}
	})
}

// Changed returns the paths that may have changed since the walk. It covers those that may lead to another file.
func (w *Watch) Changed() (changed *fstree.Selection, err error) {
	w.drained(func() {
		if err = w.err; err != nil {
			return
		}
		changed = fstree.NewSelection()
		for name, renamed := range w.paths {
			if changed.Add(name); renamed {
				changed.AddTree(name)
			}
		}
	})
	return changed, err
}

func (w *Watch) note(name string, renamed bool) {
	if len(w.paths) >= maxPaths {
		w.err = errBusy
		return
	}
	w.paths[name] = w.paths[name] || renamed
}

// drained calls then under the lock, once all events so far have been taken in.
func (w *Watch) drained(then func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// It reads only what is there now, or a busy task would keep it here.
	queued, err := unix.IoctlGetUint32(w.fd, unix.TIOCINQ)
	for left := int(queued); err == nil && left > 0; {
		var n int
		if n, err = unix.Read(w.fd, w.buf); err == nil {
			w.parse(w.buf[:n])
			left -= n
		}
	}
	if err != nil {
		w.err = os.NewSyscallError("inotify", err)
	}
	then()
}

// parse takes in a series of struct inotify_event.
func (w *Watch) parse(events []byte) {
	const maskAt, lengthAt = 4, 12
	for len(events) > 0 {
		dir, mask := w.dirs[int32(binary.NativeEndian.Uint32(events))], binary.NativeEndian.Uint32(events[maskAt:])
		end := unix.SizeofInotifyEvent + binary.NativeEndian.Uint32(events[lengthAt:])
		name := bytes.TrimRight(events[unix.SizeofInotifyEvent:end], "\x00")
		events = events[end:]
		openingCounts := w.walked && mask&unix.IN_ISDIR == 0
		switch {
		case mask&(unix.IN_Q_OVERFLOW|unix.IN_UNMOUNT) != 0:
			w.err = errBusy
		case mask&unix.IN_OPEN == 0 || openingCounts:
			w.note(path.Join(dir, string(name)), mask&renamings != 0)
		}
	}
}

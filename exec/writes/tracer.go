package writes

import (
	"encoding/binary"
	"errors"
	"maps"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// maxMapped bounds the memory for files that were once mapped. Beyond it, the tracer begins anew.
const maxMapped = 1 << 18

// Tracer receives the kernel's events about the files of one file system.
type Tracer struct {
	device    uint64
	blockSize int64
	formats   map[uint16]*format
	// hearsEnds says that the kernel reports the end of a direct write, as it does from Linux 6.4 on.
	hearsEnds bool
	now       func() time.Time

	// checking is held by Check, which alone changes feed while the tracer has users.
	checking sync.Mutex

	mu    sync.Mutex
	feed  *feed
	files map[uint64][]*File
	// mapped has the inodes that a process has, or has had, mapped for writing.
	mapped map[uint64]bool
	// since is the time from which no event is missing. It is zero from a gap until the next Check.
	since time.Time
	gaps  int
}

func start(dir string, device uint64, blockSize int64, points []tracepoint) (*Tracer, error) {
	formats, err := loadFormats(points, device)
	if err != nil {
		return nil, err
	}
	t := &Tracer{device: device, blockSize: blockSize, formats: formats, now: time.Now, files: map[uint64][]*File{}, mapped: map[uint64]bool{}}
	for _, f := range formats {
		t.hearsEnds = t.hearsEnds || f.meaning == endsDirect
	}
	if err = t.Check(); err == nil {
		err = t.probe(dir)
	}
	if err != nil {
		t.replaceFeed(nil)
		return nil, err
	}
	return t, nil
}

// Check looks for the gaps that no event tells of, and begins anew after any gap. Call it before each series of
// [File.Take]. While it fails, those name the whole file.
func (t *Tracer) Check() error {
	t.checking.Lock()
	defer t.checking.Unlock()
	if t.feed == nil || !t.feed.whole() {
		next, err := openFeed(t.formats, func() { t.drained(func() {}) })
		if t.replaceFeed(next); err != nil {
			return err
		}
	}
	if t.feed.rings[0].intercepted() {
		t.Distrust()
		return errors.New("a BPF program is attached to the tracepoints of ext4")
	}
	return t.resume()
}

// Distrust makes a gap: every file has to be compared once.
func (t *Tracer) Distrust() { t.drained(t.gap) }

func (t *Tracer) gap() {
	t.since = time.Time{}
	t.gaps++
	clear(t.mapped)
}

func (t *Tracer) replaceFeed(next *feed) {
	var old *feed
	t.drained(func() {
		old, t.feed = t.feed, next
		t.gap()
	})
	if old != nil {
		old.close()
	}
}

// resume ends a gap. Mappings that were made during it have no event, so it looks at the processes.
func (t *Tracer) resume() error {
	var inGap bool
	var gaps int
	if t.drained(func() { inGap, gaps = t.since.IsZero(), t.gaps }); !inGap {
		return nil
	}
	mapped := map[uint64]bool{}
	err := eachProcess(func(dir string) {
		eachMapping(dir, func(device, inode uint64, writable bool) {
			if device == t.device && writable {
				mapped[inode] = true
			}
		})
	})
	t.drained(func() {
		if err == nil && t.gaps == gaps {
			maps.Copy(t.mapped, mapped)
			t.since = t.now()
		}
	})
	return err
}

// drained calls then under the lock, once all events so far have been taken in.
func (t *Tracer) drained(then func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.feed != nil {
		for _, r := range t.feed.rings {
			if lost := r.drain(t.record); lost || len(t.mapped) > maxMapped {
				t.gap()
			}
		}
	}
	then()
}

func (t *Tracer) record(kind uint32, body []byte) {
	switch kind {
	case unix.PERF_RECORD_SAMPLE:
		event := body[4:] // after its size
		f := t.formats[binary.NativeEndian.Uint16(event)]
		for _, file := range t.files[uint64(f.inode.in(event))] {
			file.hear(f.meaning, f.numbers[0].in(event), f.numbers[1].in(event))
		}
	case unix.PERF_RECORD_MMAP2:
		device, inode, writes := mappedFile(body)
		if concerned := writes && device == t.device; !concerned || t.mapped[inode] {
			return
		}
		t.mapped[inode] = true
		for _, file := range t.files[inode] {
			file.restart() // A page that is dirty already can now change without an event.
		}
	}
}

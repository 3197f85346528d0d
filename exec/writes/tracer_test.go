package writes

import (
	"bytes"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
	"skep/exec/treesync/treetest"
)

const fileSize = 16 << 20

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

func without(name string) []tracepoint {
	return slices.DeleteFunc(tracepoints(), func(p tracepoint) bool { return strings.Contains(p.name, name) })
}

func startIn(t *testing.T, dir string, points []tracepoint) (*Tracer, error) {
	t.Helper()
	device, blockSize, err := ext4Of(dir)
	must(t, err)
	tracer, err := start(dir, device, blockSize, points)
	if err == nil {
		t.Cleanup(func() { tracer.replaceFeed(nil) })
	}
	return tracer, err
}

// reader keeps a copy of a file by the tracer's reports alone.
type reader struct {
	*treetest.Writer

	t    *testing.T
	file *File
	has  []byte
}

func newReader(t *testing.T, tracer *Tracer, w *treetest.Writer) *reader {
	t.Helper()
	var st unix.Stat_t
	must(t, unix.Stat(w.Path, &st))
	r := &reader{Writer: w, t: t, file: tracer.Follow(st.Ino), has: make([]byte, fileSize)}
	t.Cleanup(r.file.Close)
	r.settle()
	return r
}

// settle lets a minute pass, and catches up.
func (r *reader) settle() {
	tracer := r.file.tracer
	tracer.drained(func() {
		before := tracer.now
		tracer.now = func() time.Time { return before().Add(time.Minute) }
	})
	r.catchUp(true)
}

// catchUp returns how much it has read, and fails unless the copy is right then.
func (r *reader) catchUp(cleans bool) int64 {
	r.t.Helper()
	must(r.t, r.file.tracer.Check())
	c := r.file.Take(cleans)
	if c.Mapped && cleans {
		must(r.t, unix.SyncFileRange(r.FD, 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT))
	}
	actual, err := os.ReadFile(r.Path)
	must(r.t, err)
	named := c.Written.With(c.Suspect).Within(fstree.Between(0, fileSize))
	for _, part := range named {
		copy(r.has[part.From:part.To], actual[part.From:])
	}
	if !bytes.Equal(r.has, actual) {
		r.t.Fatalf("the file has changed outside of %v", named)
	}
	return named.Bytes()
}

func gapsOf(tracer *Tracer) (gaps int) {
	tracer.drained(func() { gaps = tracer.gaps })
	return gaps
}

func TestFile_NamesEveryKindOfChangeAndLittleElse(t *testing.T) {
	dir := treetest.Traced(t)
	for kernel, points := range map[string][]tracepoint{"this kernel": tracepoints(), "before 6.4": without("dio_complete")} {
		tracer, err := startIn(t, dir, points)
		if err != nil && kernel != "this kernel" {
			// A newer kernel describes the beginning of a direct write at offset 0 too poorly to go by it alone.
			tracer, err = startIn(t, dir, tracepoints())
			must(t, err)
			tracer.drained(func() { tracer.hearsEnds = false })
		}
		must(t, err)
		for _, way := range treetest.Ways() {
			t.Run(kernel+"/"+way.Name, func(t *testing.T) {
				r := newReader(t, tracer, treetest.NewWriter(t, filepath.Join(dir, "file"), fileSize))
				must(t, way.Change(r.Writer, fileSize-(64<<10))) // The first mapping costs a comparison.
				gaps := gapsOf(tracer)
				change := func() int64 {
					r.settle()
					r.settle()
					must(t, way.Change(r.Writer, fileSize-(1<<20)-8192))
					return r.catchUp(true)
				}
				// The kernel may touch the file's extents at any time, which the tracer must report too. What it reports
				// for the change itself is in both figures.
				if read := min(change(), change()); read > fileSize/4 && gapsOf(tracer) == gaps {
					t.Errorf("%d bytes were named", read)
				}
				must(t, way.Change(r.Writer, 0))
				r.catchUp(true)
			})
		}
	}
}

func TestFile_NamesMappedPagesForAsLongAsTheyAreDirty(t *testing.T) {
	dir := treetest.Traced(t)
	early := treetest.NewWriter(t, filepath.Join(dir, "mapped before the tracer"), fileSize)
	must(t, early.WriteMapped(1<<20))
	tracer, err := startIn(t, dir, tracepoints())
	must(t, err)
	for _, w := range []*treetest.Writer{early, treetest.NewWriter(t, filepath.Join(dir, "mapped later"), fileSize)} {
		r := newReader(t, tracer, w)
		for _, cleans := range []bool{true, false, false, false, true, true} {
			must(t, w.Write(1<<20)) // The folio is dirty, so the mapping's write has no event.
			r.catchUp(cleans)
			must(t, errors.Join(w.WriteMapped(1<<20), w.WriteMapped(1<<20+64<<10)))
			r.catchUp(cleans)
			if cleans {
				r.settle()
			}
		}
	}
}

func TestFile_IsComparedAfterAGap(t *testing.T) {
	dir := treetest.Traced(t)
	tracer, err := startIn(t, dir, tracepoints())
	must(t, err)
	r := newReader(t, tracer, treetest.NewWriter(t, filepath.Join(dir, "file"), fileSize))
	for name, gap := range map[string]func(){
		"the buffer overflows": func() {
			defer treetest.Pin(t)()
			for range allRings / 2 / 40 {
				_, _ = unix.Pwrite(r.FD, []byte{1}, 0)
			}
			must(t, r.Write(9<<20))
		},
		"the events end, as when a processor goes offline": func() {
			for _, ring := range tracer.feed.rings {
				for _, fd := range append(ring.points, ring.owner) {
					must(t, unix.IoctlSetInt(fd, unix.PERF_EVENT_IOC_DISABLE, 0))
				}
			}
			must(t, r.Write(9<<20))
		},
	} {
		tracer.drained(gap)
		if read := r.catchUp(true); read != fileSize {
			t.Errorf("%s: %d bytes were named", name, read)
		}
		gaps := gapsOf(tracer)
		r.settle()
		r.settle()
		must(t, r.Write(5<<20))
		if read := r.catchUp(true); read > fileSize/4 && gapsOf(tracer) == gaps {
			t.Errorf("after %s: %d bytes were named", name, read)
		}
	}
}

func TestFile_NamesADirectWriteAgainWhenItEnds(t *testing.T) {
	now := time.Now()
	for _, hearsEnds := range []bool{true, false} {
		tracer := &Tracer{hearsEnds: hearsEnds, since: now, now: func() time.Time { return now }, files: map[uint64][]*File{}}
		f := tracer.Follow(1)
		named := func(after time.Duration) int64 {
			now = now.Add(after)
			c := f.Take(true)
			return c.Written.With(c.Suspect).Bytes()
		}
		named(time.Minute)
		f.hear(beginsDirect, 1<<20, 8192)
		named(0)
		named(10 * time.Second)
		if hearsEnds {
			f.hear(endsDirect, 1<<20+8192, 8192)
			f.hear(endsDirect, 5<<20, 1<<20) // a read
		}
		if got := named(time.Minute); got != 8192 {
			t.Errorf("hears ends %t: %d bytes were named", hearsEnds, got)
		}
		if named(time.Minute); named(time.Minute) != 0 {
			t.Errorf("hears ends %t: the write is named for ever", hearsEnds)
		}
	}
}

func TestFile_IsComparedWhenItsInodeIsAnotherFiles(t *testing.T) {
	dir := treetest.Traced(t)
	tracer, err := startIn(t, dir, tracepoints())
	must(t, err)
	path := filepath.Join(dir, "file")
	must(t, errors.Join(os.WriteFile(path, []byte(rand.Text()), 0o600), os.Truncate(path, fileSize)))
	r := newReader(t, tracer, &treetest.Writer{Path: path})
	must(t, errors.Join(os.Remove(path), os.WriteFile(path, nil, 0o600), os.Truncate(path, fileSize)))
	r.catchUp(false)
}

func TestStart_RefusesAKernelThatKeepsAKindOfWriteToItself(t *testing.T) {
	dir := treetest.Traced(t)
	for missing, want := range map[string]string{"write_end": "dirty pages", "iomap_iter": "direct", "writeback_dirty": "mapping", "es_remove": "truncation"} {
		if _, err := startIn(t, dir, without(missing)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("without %s: %v", missing, err)
		}
	}
}

package treesync_test

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
	"skep/exec/treesync"
	"skep/exec/treesync/treetest"
)

// work makes a sync, and returns the bytes that it had to compare or send.
func (p *pair) work(tb testing.TB, note string) (total int64) {
	tb.Helper()
	p.send.Progress = func(_, all int64) { total = all }
	p.sync(tb, note)
	treetest.Equal(tb, p.from, p.to)
	return total
}

func TestSync_CostsOnlyWhatHasChanged(t *testing.T) {
	t.Parallel()
	p := newPair(t, disk(t, "ext4"))
	settle()
	first := p.sync(t, "")
	if want, err := treesync.Measure(t.Context(), p.from); first.Totals != want || want.Files != 24 || err != nil {
		t.Fatalf("the sync has %+v; the tree %+v, %v", first.Totals, want, err)
	}
	if work := p.work(t, "one"); work != 0 {
		t.Errorf("with no change, %d bytes were compared", work)
	}
	p.send.Source = "another"
	if work := p.work(t, "two"); work != first.Size {
		t.Errorf("of another source, %d of %d bytes were compared", work, first.Size)
	}
	// Only its own stamp shows this damage to the copy.
	damaged := filepath.Join(p.to, "a-")
	before, err := os.Stat(damaged)
	must(t, err)
	writeAt(t, damaged, 3, []byte("damage"))
	must(t, os.Chtimes(damaged, before.ModTime(), before.ModTime()))
	if work := p.work(t, "three"); work != before.Size() {
		t.Errorf("%d bytes were compared for a file of %d", work, before.Size())
	}
	writeAt(t, filepath.Join(p.from, "large"), 300_000, []byte("a page"))
	if sent := p.sync(t, "four").Sent; sent != fstree.BlockSize {
		t.Errorf("%d bytes were sent for one block", sent)
	}
	treetest.Equal(t, p.from, p.to)
}

func TestSyncs_SeeWritesThroughAMapping(t *testing.T) {
	t.Parallel()
	var pairs []*pair
	var pages [][]byte
	for _, dir := range []string{disk(t, "ext4"), disk(t, "xfs"), memory(t, "")} {
		// One is sent and one mirrored, so that neither cleans the page for the other.
		for _, name := range []string{"sent", "mirrored"} {
			p := newPair(t, filepath.Join(dir, name))
			p.to = filepath.Join(memory(t, ""), "to") // The receiver flushes its whole file system.
			f, err := os.OpenFile(filepath.Join(p.from, "large"), os.O_RDWR, 0)
			must(t, err)
			page, err := unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
			must(t, errors.Join(err, f.Close()))
			t.Cleanup(func() { must(t, unix.Munmap(page)) })
			page[0]++
			pairs, pages = append(pairs, p), append(pages, page)
		}
	}
	settle()
	for i, p := range pairs {
		if i%2 == 0 {
			p.sync(t, "")
			pages[i][1]++
			p.sync(t, "final")
		} else {
			_, err := snapshotOnce(t, p.from, p.to, func(ctx context.Context) (func(), error) {
				pages[i][1]++
				return nobodyWrites(ctx)
			}, time.Minute)
			must(t, err)
		}
		treetest.Equal(t, p.from, p.to)
	}
}

func TestSend_ReadsNothingOutsideTheTree(t *testing.T) {
	t.Parallel()
	dir := memory(t, "")
	p, outside := newPair(t, dir), filepath.Join(dir, "outside")
	must(t, os.Mkdir(outside, 0o755))
	writeAt(t, filepath.Join(outside, "x"), 0, []byte("secret"))
	for from, to := range map[string]string{outside: "empty-dir", filepath.Join(outside, "x"): "empty"} {
		must(t, unix.Mount(from, filepath.Join(p.from, to), "", unix.MS_BIND, ""))
	}
	p.send.Progress = func(done, _ int64) {
		if done == 0 { // The tree has been listed, and no file read.
			for name, target := range map[string]string{"a.d": outside, "large": filepath.Join(outside, "x")} {
				must(t, os.RemoveAll(filepath.Join(p.from, name)))
				must(t, os.Symlink(target, filepath.Join(p.from, name)))
			}
		}
	}
	p.sync(t, "")
	for _, name := range []string{"a.d/x", "large", "empty-dir/x", "empty"} {
		if _, err := os.Lstat(filepath.Join(p.to, name)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s has arrived: %v", name, err)
		}
	}
	p.send.Progress = nil
	p.sync(t, "final")
}

func TestReceive_Refuses(t *testing.T) {
	t.Parallel()
	p := newPair(t, memory(t, ""))
	p.sync(t, "old")
	old := map[string]treetest.Description{"old": treetest.Describe(t, p.to)}
	writeAt(t, filepath.Join(p.from, "large"), 0, []byte("new"))
	refused := func(q pair, note string, words ...string) {
		t.Helper()
		_, sendErr, receiveErr := q.try(t.Context(), note)
		wantError(t, sendErr, words...)
		wantError(t, receiveErr, words...)
		p.wantCopy(t, old)
	}
	refused(*p, "", "the copy is consistent")
	q := *p
	q.receive.Accept = func(note []byte) error { return errors.New("not " + string(note)) }
	refused(q, "new", "not new")
	q = *p
	q.from += "-missing"
	refused(q, "new", "no such file")
	q = *p
	q.send.Progress = func(int64, int64) { writeAt(t, filepath.Join(p.from, "large"), 0, []byte("newer")) }
	_, _, err := q.try(t.Context(), "new")
	wantError(t, err, "/large", "changed while it was copied")
	p.wantCopy(t, old)
}

func TestReceive_CommitsNothingThatItCannotStore(t *testing.T) {
	t.Parallel()
	p := newPair(t, memory(t, ""))
	p.to = filepath.Join(disk(t, "ext4"), "to")
	p.sync(t, "old")
	old := map[string]treetest.Description{"old": treetest.Describe(t, p.to)}
	writeAt(t, filepath.Join(p.from, "a-"), 0, []byte("new"))
	must(t, unix.Setxattr(filepath.Join(p.from, "large"), "user.long", make([]byte, 10_000), 0))
	_, _, err := p.try(t.Context(), "new")
	wantError(t, err, "cannot store", "large")
	p.wantCopy(t, old)
}

func TestReceive_LeavesTheReserve(t *testing.T) {
	t.Parallel()
	p := newPair(t, memory(t, ""))
	p.to = filepath.Join(memory(t, "size=20m"), "to")
	p.receive.Reserve = 8 << 20
	p.sync(t, "old")
	old := map[string]treetest.Description{"old": treetest.Describe(t, p.to)}
	writeAt(t, filepath.Join(p.from, "new"), 0, treetest.Bytes(1, 7<<20))
	_, sendErr, receiveErr := p.try(t.Context(), "new")
	for _, err := range []error{sendErr, receiveErr} {
		wantError(t, err, "(14.0 MiB) are needed", "are free", "(8.0 MiB) are reserved")
		if !errors.Is(err, treesync.ErrNoRoom) {
			t.Errorf("%v is not ErrNoRoom", err)
		}
	}
	p.wantCopy(t, old)

	// Somebody else fills the disk after the check.
	p.receive.Reserve = -1
	p.receive.Progress = func(int64, int64) { _ = os.WriteFile(p.to+"-filler", make([]byte, 17<<20), 0o600) }
	if _, sendErr, receiveErr = p.try(t.Context(), "new"); !errors.Is(sendErr, treesync.ErrNoRoom) || !errors.Is(receiveErr, treesync.ErrNoRoom) {
		t.Fatalf("sender: %v; receiver: %v", sendErr, receiveErr)
	}
	p.wantCopy(t, old)
}

func TestSend_KeepsItsRate(t *testing.T) {
	t.Parallel()
	p := newPair(t, memory(t, ""))
	p.send.Rate = 1 << 20
	start := time.Now()
	sent := p.sync(t, "").Sent
	if least := time.Duration(sent-p.send.Rate/10) * time.Second / time.Duration(p.send.Rate); time.Since(start) < least {
		t.Errorf("%d bytes took %s", sent, time.Since(start))
	}
}

func TestSync_EndsWithItsContextThoughTheConnectionHangs(t *testing.T) {
	t.Parallel()
	p := newPair(t, memory(t, ""))
	for _, side := range []func(context.Context, io.ReadWriter) (treesync.Result, error){
		func(ctx context.Context, c io.ReadWriter) (treesync.Result, error) {
			return treesync.Send(ctx, c, p.from, treesync.SendOptions{Live: true})
		},
		func(ctx context.Context, c io.ReadWriter) (treesync.Result, error) {
			return treesync.Receive(ctx, c, p.to, p.receive)
		},
	} {
		conn, _ := net.Pipe()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		if _, err := side(ctx, conn); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		cancel()
		must(t, conn.Close())
	}
}

func TestAdoptAndRelease_TurnAHomeIntoACopyAndBack(t *testing.T) {
	t.Parallel()
	p := newPair(t, memory(t, ""))
	treetest.Make(t, p.to)
	must(t, treesync.Adopt(p.to, []byte("home")))
	p.wantCopy(t, map[string]treetest.Description{"home": treetest.Describe(t, p.to)})
	if sent := p.sync(t, "copy").Sent; sent != 0 {
		t.Errorf("%d bytes were sent that the copy had", sent)
	}
	must(t, errors.Join(treesync.Release(p.to), treesync.Release(p.to)))
	p.wantCopy(t, map[string]treetest.Description{"": treetest.Describe(t, p.from)})
	if _, err := os.Stat(treesync.StateDir(p.to)); err == nil {
		t.Error("the state is still there")
	}
}

// It is not parallel, since it counts the files of the process.
func TestSyncs_LeaveNoFileOpen(t *testing.T) {
	dir := memory(t, "")
	p := newPair(t, dir)
	for _, note := range []string{"", "first", "second", ""} {
		_, _, _ = p.try(t.Context(), note)
	}
	_, err := snapshotOnce(t, p.from, p.from+"-mirror", nobodyWrites, time.Minute)
	must(t, err)
	open, err := filepath.Glob("/proc/self/fd/*")
	must(t, err)
	for _, fd := range open {
		if path, _ := os.Readlink(fd); fstree.Within(path, dir) {
			t.Errorf("%s is still open", path)
		}
	}
}

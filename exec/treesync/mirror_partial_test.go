package treesync_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
	"skep/exec/treesync"
	"skep/exec/treesync/treetest"
	"skep/store/needs"
)

// used returns the bytes that the files of a tree take on the disk.
func used(t *testing.T, dir string) int64 {
	t.Helper()
	size, err := treesync.Measure(t.Context(), dir)
	must(t, err)
	return size.Size
}

// cancelledAt returns a context that ends when work asks for the nth time whether it has.
func cancelledAt(t *testing.T, n int) context.Context {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	return stepping{ctx, func() {
		if n--; n == 0 {
			cancel()
		}
	}}
}

// refreshLeavingOut makes a sync as a home does, and has the next snapshot leave out what it has sent.
func (s *standby) refreshLeavingOut() treesync.Result {
	s.t.Helper()
	p := *s.pair
	p.send.View = s.view(nil)
	defer p.send.View.Close()
	result := p.sync(s.t, "instant")
	s.mirror.LeaveOut(treesync.Idle{Since: p.send.View.IdleSince(), ForCopy: true})
	treetest.Equal(s.t, s.from, s.to)
	return result
}

func TestMirror_KeepsOnlyTheFilesThatChange(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	s := newStandby(t, treetest.Traced(t))
	database, woken, upload := filepath.Join(s.from, "database"), filepath.Join(s.from, "woken"), filepath.Join(s.from, "upload")
	writeAt(t, database, 0, treetest.Bytes(3, databaseSize))
	writeAt(t, woken, 0, treetest.Bytes(4, databaseSize))
	writeAt(t, upload, 0, treetest.Bytes(1, databaseSize/2))
	s.refreshLeavingOut()
	writeAt(t, database, 0, []byte("a row"))
	writeAt(t, upload, databaseSize/2, treetest.Bytes(2, databaseSize/2))
	wantFiles := func(count int64) {
		t.Helper()
		s.refreshLeavingOut()
		settle()
		s.refreshLeavingOut() // After this one, a file counts as idle.
		s.refreshLeavingOut() // This one gives the copy its stamp.
		result := s.refreshLeavingOut()
		if got := used(t, s.from+"-mirror"); got/databaseSize != count || got%databaseSize > 64<<10 {
			t.Errorf("the mirror has %d bytes, want %d files of %d", got, count, databaseSize)
		}
		if want := used(t, s.from); result.Size != want || result.Sent != 0 {
			t.Errorf("a sync of %d unchanged bytes has the result %+v", want, result)
		}
	}
	wantFiles(1)
	writeMapped(t, woken)
	wantFiles(2)
}

// writeMapped changes the first byte of a file through a mapping, and closes the file.
func writeMapped(t *testing.T, path string) {
	t.Helper()
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	mapping, err := unix.Mmap(int(file.Fd()), 0, 1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	mapping[0]++
	must(t, errors.Join(unix.Munmap(mapping), file.Close()))
}

// A database that has just started, as after a failover, writes to its tables only minutes later.
func TestMirror_KeepsARestingFileWhileItIsOpenForWriting(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	s := newStandby(t, treetest.Traced(t))
	table := s.database("table")
	open := func(name string, flag int) *os.File {
		writeAt(t, filepath.Join(s.from, name), 0, treetest.Bytes(1, databaseSize))
		file, err := os.OpenFile(filepath.Join(s.from, name), flag, 0)
		must(t, err)
		return file
	}
	download, stalledUpload := open("download", os.O_RDONLY), open("upload", os.O_WRONLY)
	defer download.Close()
	settle()
	wantFiles := func(count int64) {
		t.Helper()
		for range 3 {
			s.refreshLeavingOut()
		}
		if got := used(t, s.from+"-mirror"); got/databaseSize != count {
			t.Errorf("the mirror has %d bytes, want %d files of %d", got, count, databaseSize)
		}
	}
	wantFiles(2)
	must(t, stalledUpload.Close())
	s.mirror.ForgetWriters()
	wantFiles(1)
	treetest.Equal(t, table.Path, filepath.Join(s.from+"-mirror", "table"))
}

func TestSync_FromAPartialMirrorIsOfOneInstantOrFails(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	for seed, kind := range []string{"ext4", "ext4", "xfs"} {
		t.Run(fmt.Sprint(kind, " ", seed), func(t *testing.T) {
			t.Parallel()
			followWithPlaceholders(t, newStandby(t, disk(t, kind)), rand.New(rand.NewPCG(uint64(seed), 11)))
		})
	}
}

// followWithPlaceholders syncs two copies while files change before, in and after each snapshot. The mirror leaves out
// what one of the copies has, or all that it can, or nothing.
func followWithPlaceholders(t *testing.T, s *standby, r *rand.Rand) {
	t.Helper()
	changeSome := func(most int) {
		for range r.IntN(most + 1) {
			change(r, s.from)
		}
	}
	for i := range 20 {
		writeAt(t, filepath.Join(s.from, fmt.Sprint("idle", i)), 0, treetest.Bytes(uint64(i), r.IntN(1<<20)))
	}
	copies := []string{s.to, s.to + "-second"}
	has, since := map[string]map[string]treetest.Description{}, map[string]time.Time{}
	arrived := 0
	for i := range 36 {
		if i%12 == 0 {
			settle()
		}
		p, note := *s.pair, fmt.Sprint("sync ", i)
		p.to = copies[r.IntN(2)]
		if r.IntN(4) == 0 {
			p.send.Source = note // as after a restart of the machine, the copy asks for every file
		}
		choices := []treesync.Idle{{Since: since[p.to], ForCopy: true}, {Since: time.Now().Add(-fstree.Margin)}, {}}
		if r.IntN(3) == 0 {
			s.mirror.LeaveOut(choices[r.IntN(3)])
			_, _ = treesync.Snapshot(cancelledAt(t, 1+r.IntN(150)), []*treesync.Mirror{s.mirror}, nobodyWrites, time.Minute)
		}
		s.mirror.LeaveOut(choices[r.IntN(3)])
		changeSome(3)
		p.send.View = s.view(func() { changeSome(3) })
		want := treetest.Describe(t, s.from)
		changeSome(3)
		_, sendErr, receiveErr := p.try(t.Context(), note)
		switch {
		case sendErr == nil && receiveErr == nil:
			has[p.to], since[p.to] = map[string]treetest.Description{note: want}, p.send.View.IdleSince()
			arrived++
		case !errors.Is(sendErr, treesync.ErrChanged):
			t.Fatalf("%s: sender: %v; receiver: %v", note, sendErr, receiveErr)
		}
		p.send.View.Close()
		if has[p.to] != nil {
			p.wantCopy(t, has[p.to])
		} else if got, _ := treesync.Recover(p.to); len(got) > 0 {
			t.Fatalf("a first copy that has failed has the note %q", got)
		}
	}
	if arrived < 12 {
		t.Errorf("only %d syncs have succeeded", arrived)
	}
}

func TestSnapshot_InterruptedAnywhereLeavesNoPlaceholderForData(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	s := newStandby(t, disk(t, "ext4"))
	must(t, errors.Join(os.RemoveAll(s.from), os.Mkdir(s.from, 0o700)))
	writeAt(t, filepath.Join(s.from, "file"), 0, treetest.Bytes(1, 1<<20))
	settle()
	for since, want := range map[time.Duration]int64{fstree.Margin: 1 << 20, time.Hour: 0} {
		if all, idle, err := treesync.MeasureIdle(t.Context(), s.from, time.Now().Add(-since)); err != nil || all.Size != 1<<20 || idle != want {
			t.Errorf("of %+v, %d bytes have been idle for %s, %v", all, idle, since, err)
		}
	}
	for step, err := 1, context.Canceled; err != nil; step++ {
		s.mirror.LeaveOut(treesync.Idle{Since: time.Now().Add(-fstree.Margin)})
		if s.view(nil).Close(); used(t, s.from+"-mirror") > 0 {
			t.Fatalf("after an interruption at step %d, the idle file is in the mirror", step-1)
		}
		s.mirror.LeaveOut(treesync.Idle{})
		_, err = treesync.Snapshot(cancelledAt(t, step), []*treesync.Mirror{s.mirror}, nobodyWrites, time.Minute)
		if step%2 == 0 {
			s.view(nil).Close()
			treetest.Equal(t, s.from, s.from+"-mirror")
		}
	}
}

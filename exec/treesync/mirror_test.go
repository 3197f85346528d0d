package treesync_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/treesync"
	"skep/exec/treesync/treetest"
	"skep/exec/writes"
	"skep/store/needs"
)

const databaseSize = 16 << 20

// standby is a copy that gets the snapshots of a mirror.
type standby struct {
	*pair

	t      *testing.T
	mirror *treesync.Mirror
	// narrowed says that the last freeze did without a walk.
	narrowed bool
}

func newStandby(t *testing.T, dir string) *standby {
	t.Helper()
	s := &standby{pair: newPair(t, dir), t: t}
	s.mirror = treesync.NewMirror(s.from, s.from+"-mirror", new(writes.Tracers))
	t.Cleanup(func() { s.mirror.Close(context.Canceled) })
	return s
}

func (s *standby) database(name string) *treetest.Writer {
	return treetest.NewWriter(s.t, filepath.Join(s.from, name), databaseSize)
}

func (s *standby) tryView(freeze treesync.Freeze, maxPause time.Duration) (*treesync.View, error) {
	if _, err := treesync.Snapshot(s.t.Context(), []*treesync.Mirror{s.mirror}, freeze, maxPause); err != nil {
		return nil, err
	}
	return s.mirror.View(s.t.Context())
}

// view takes a snapshot. last, if set, writes between the live passes and the freeze.
func (s *standby) view(last func()) *treesync.View {
	s.t.Helper()
	s.mirror.Expect(0, time.Minute) // It freezes once, however busy the machine is.
	v, err := s.tryView(func(context.Context) (func(), error) {
		if last != nil {
			last()
		}
		return func() { s.narrowed = s.mirror.Narrowed() }, nil
	}, time.Minute)
	must(s.t, err)
	return v
}

func (s *standby) sendTo(dir string, v *treesync.View) {
	s.t.Helper()
	defer v.Close()
	p := *s.pair
	p.to, p.send.View = dir, v
	p.sync(s.t, "instant")
}

func (s *standby) refresh(last func()) {
	s.t.Helper()
	s.sendTo(s.to, s.view(last))
	treetest.Equal(s.t, s.from, s.to)
}

// bytesRead returns how much the process reads during work, so its test cannot be parallel.
func bytesRead(t *testing.T, work func()) int64 {
	t.Helper()
	count := func() (n int64) {
		text, err := os.ReadFile("/proc/self/io")
		must(t, err)
		_, err = fmt.Sscanf(string(text), "rchar: %d", &n)
		must(t, err)
		return n
	}
	before := count()
	work()
	return count() - before
}

func TestSync_ReadsOnlyWhatWasWritten(t *testing.T) {
	needs.Slow(t)
	s := newStandby(t, treetest.Traced(t))
	w := s.database("database")
	s.refresh(nil)
	settle()
	s.refresh(nil)
	viaView := func(last func()) { s.sendTo(s.to, s.view(last)) }
	ofMove := func(last func()) {
		last()
		s.send.Mirror = s.mirror
		s.sync(t, "move")
		s.send.Mirror = nil
	}
	for _, way := range treetest.Ways()[:4] {
		for _, syncAfter := range []func(func()){viaView, ofMove} {
			// Other programs on the machine can overflow the kernel's buffer, which costs one comparison.
			read := int64(databaseSize)
			for try := 0; try < 4 && read >= databaseSize; try++ {
				must(t, way.Change(w, 3*treetest.Page))
				s.refresh(nil)
				must(t, way.Change(w, 5*treetest.Page))
				read = bytesRead(t, func() { syncAfter(func() { must(t, way.Change(w, 7*treetest.Page)) }) })
				treetest.Equal(t, s.from, s.to)
			}
			if read >= databaseSize {
				t.Errorf("after two pages by %s, a sync has read %d bytes", way.Name, read)
			}
		}
	}
}

func TestSnapshot_IsOfOneInstantUnderEveryKindOfWrite(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	s := newStandby(t, treetest.Traced(t))
	var running sync.RWMutex
	var stop atomic.Bool
	var writers sync.WaitGroup
	ways := treetest.Ways()
	for i, own := range [][]treetest.Way{ways[:3], {ways[0], ways[3]}, ways[4:]} {
		w := s.database(fmt.Sprint("database", i))
		writers.Go(func() {
			tick := time.NewTicker(2 * time.Millisecond)
			defer tick.Stop()
			for r := rand.New(rand.NewPCG(uint64(i), 3)); !stop.Load(); <-tick.C {
				way := own[r.IntN(len(own))]
				running.RLock()
				if err := way.Change(w, databaseSize-(3+r.Int64N(500))*treetest.Page); err != nil {
					t.Errorf("%s: %v", way.Name, err)
				}
				running.RUnlock()
			}
		})
	}
	defer writers.Wait()
	defer stop.Store(true)
	syncs := 10
	if needs.Short() {
		syncs = 4
	}
	for i := range syncs {
		if i%4 == 3 {
			s.mirror.AuditAll()
		}
		var want treetest.Description
		v, err := s.tryView(func(context.Context) (func(), error) {
			running.Lock()
			return func() {
				defer running.Unlock()
				want = treetest.Describe(t, s.from)
			}, nil
		}, time.Minute)
		must(t, err)
		s.sendTo(s.to, v)
		s.wantCopy(t, map[string]treetest.Description{"instant": want})
	}
	if !s.mirror.Traces() || s.mirror.TakeMiss() {
		t.Errorf("the mirror traces: %t, and has %+v", s.mirror.Traces(), s.mirror.Health())
	}
}

func TestAudit_FindsAWriteThatWasNotReported(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	s := newStandby(t, treetest.Traced(t))
	w := s.database("database")
	s.refresh(nil)
	for try := 0; try < 6 && s.mirror.Traces(); try++ { // A gap would hide the loss.
		must(t, w.Write(9<<20))
		s.mirror.LoseReports("database")
		settle() // A trusted stamp would make the damage last.
		s.sendTo(s.to, s.view(nil))
		s.mirror.AuditAll()
		s.refresh(nil)
	}
	if s.mirror.Traces() || !s.mirror.TakeMiss() {
		t.Errorf("the mirror traces: %t, and has %+v", s.mirror.Traces(), s.mirror.Health())
	}
	s.refresh(func() { must(t, w.Write(1<<20)) })
}

func TestSync_MendsACopyThatHasChanged(t *testing.T) {
	t.Parallel()
	s := newStandby(t, treetest.Traced(t))
	w := s.database("database")
	s.refresh(nil)
	writeAt(t, filepath.Join(s.to, "database"), 5<<20, []byte("by hand"))
	s.refresh(func() { must(t, w.Write(0)) })

	// A fault of the disk leaves the stamp as it is. So does a write to a page of tmpfs that is mapped already.
	s.to = filepath.Join(memory(t, ""), "to")
	s.refresh(nil)
	fd, err := unix.Open(filepath.Join(s.to, "database"), unix.O_RDWR|unix.O_CLOEXEC, 0)
	must(t, err)
	defer unix.Close(fd)
	page, err := unix.Mmap(fd, 5<<20, treetest.Page, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	defer func() { must(t, unix.Munmap(page)) }()
	page[0]++
	page[0]--
	s.refresh(func() { must(t, w.Write(0)) })
	page[0]++
	for try := 0; try < 4 && err == nil; try++ {
		s.mirror.AuditAll()
		s.send.View = s.view(func() { must(t, w.Write(0)) })
		_, _, err = s.try(t.Context(), "instant")
		s.send.View.Close()
	}
	wantError(t, err, "database", "will compare all")
	s.refresh(nil)
}

func TestSync_ReachesACopyThatHasMissedSnapshots(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	s := newStandby(t, treetest.Traced(t))
	w := s.database("database")
	s.refresh(nil)
	for _, missed := range []int64{3, 40} {
		for i := range missed {
			must(t, w.Write(i<<17))
			s.view(nil).Close()
		}
		must(t, os.Truncate(w.Path, 9<<20))
		s.view(nil).Close()
		must(t, os.Truncate(w.Path, databaseSize))
		s.refresh(nil)
	}
}

func TestView_KeepsItsInstantWhileSnapshotsGoOn(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	for _, kind := range []string{"ext4", "xfs"} {
		s := newStandby(t, disk(t, kind))
		w, r := s.database("../database"), rand.New(rand.NewPCG(5, 5))
		must(t, os.Rename(w.Path, filepath.Join(s.from, "database")))
		var views []*treesync.View
		var wants []treetest.Description
		for _, way := range treetest.Ways() {
			views, wants = append(views, s.view(nil)), append(wants, treetest.Describe(t, s.from))
			must(t, unix.Ftruncate(w.FD, databaseSize))
			must(t, way.Change(w, databaseSize-(3+r.Int64N(100))*treetest.Page))
			for range 10 {
				change(r, s.from)
			}
		}
		s.refresh(nil)
		for i, v := range views {
			s.sendTo(s.to, v)
			s.wantCopy(t, map[string]treetest.Description{"instant": wants[i]})
		}
		if left, _ := filepath.Glob(s.from + "-mirror.sync/views/*"); len(left) > 0 {
			t.Errorf("%s are left", left)
		}
	}
}

func TestSnapshot_DoesNotWalkManyFilesInTheFreeze(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	s := newStandby(t, disk(t, "ext4"))
	idle := func(dir, file int) string { return filepath.Join(s.from, "idle", fmt.Sprint(dir), fmt.Sprint(file)) }
	for i := range 2100 {
		must(t, errors.Join(os.MkdirAll(filepath.Dir(idle(i%10, 0)), 0o700), os.WriteFile(idle(i%10, i/10), []byte{byte(i)}, 0o600)))
		must(t, os.Chtimes(idle(i%10, i/10), time.Unix(1, 0), time.Unix(1, 0)))
	}
	mapped, submitted := treetest.NewWriter(t, idle(0, 0), 64<<10), treetest.NewWriter(t, idle(0, 1), 64<<10)
	must(t, errors.Join(mapped.WriteMapped(0), os.Link(idle(8, 0), idle(9, 1000))))
	settle()
	s.refresh(func() {
		must(t, errors.Join(mapped.WriteMapped(0), treetest.Ways()[2].Change(submitted, 0),
			unix.Renameat2(unix.AT_FDCWD, filepath.Dir(idle(1, 0)), unix.AT_FDCWD, filepath.Dir(idle(2, 0)), unix.RENAME_EXCHANGE),
			os.Remove(idle(3, 0)), os.Chmod(idle(3, 1), 0o644), unix.Setxattr(idle(3, 2), "user.new", nil, 0),
			os.MkdirAll(filepath.Dir(idle(77, 0)), 0o700), os.Rename(idle(4, 0), idle(77, 0)), os.RemoveAll(filepath.Dir(idle(5, 0))+"/7")))
	})
	if !s.narrowed {
		t.Error("the freeze has walked the tree")
	}
	s.refresh(func() {
		must(t, errors.Join(os.Remove(idle(8, 0)), os.WriteFile(idle(8, 0), []byte("no link"), 0o600)))
	})
	r := rand.New(rand.NewPCG(9, 9))
	for range 6 {
		s.refresh(func() {
			for range 5 {
				change(r, s.from)
			}
		})
	}
}

func TestSnapshot_GivesUpAFreezeThatShouldHaveBeenBrief(t *testing.T) {
	t.Parallel()
	s := newStandby(t, treetest.Traced(t))
	w := s.database("database")
	s.refresh(nil)
	s.mirror.Expect(0, 0)
	disk, freezes := filepath.Dir(s.from), 0
	v, err := s.tryView(func(context.Context) (func(), error) {
		if freezes++; freezes > 1 {
			return func() {}, nil
		}
		must(t, w.Write(1<<20))
		run(t, "fsfreeze", "--freeze", disk) // The pass hangs until the writers are thawed.
		return func() { run(t, "fsfreeze", "--unfreeze", disk) }, nil
	}, time.Minute)
	must(t, err)
	s.sendTo(s.to, v)
	treetest.Equal(t, s.from, s.to)
}

func TestSnapshot_NamesTheCauseBeforeAndInsteadOfAFreezeInVain(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	s := newStandby(t, memory(t, ""))
	must(t, errors.Join(os.RemoveAll(s.from), os.Mkdir(s.from, 0o700), os.WriteFile(s.from+"/database", make([]byte, 256<<20), 0o600)))
	s.view(nil).Close()
	s.mirror.Expect(1, 200*time.Millisecond)
	if h := s.mirror.HealthUnder(500 * time.Millisecond); h.Freeze != 0 {
		t.Errorf("after a brief freeze, the health is %+v", h)
	}
	s.mirror.Expect(1, 4*time.Second)
	if h := s.mirror.HealthUnder(time.Minute); h.Freeze != 0 {
		t.Errorf("far from the limit, the health is %+v", h)
	}
	if h := s.mirror.HealthUnder(10 * time.Second); h.Freeze == 0 || h.Cure != "move the volume to a node with ext4" {
		t.Errorf("the health is %+v", h)
	}
	_, err := s.tryView(nil, time.Millisecond) // A freeze would panic.
	if wantError(t, err, "not frozen", "is not ext4", "max_pause"); !errors.Is(err, treesync.ErrPause) {
		t.Error(err)
	}
}

package treesync_test

import (
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
	"skep/exec/treesync/treetest"
	"skep/store/needs"
)

// change makes one random change within dir. Many cannot be made, and that is as good.
func change(r *rand.Rand, dir string) {
	var all, files []string
	dirs := []string{dir}
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && path != dir {
			all = append(all, path)
			if d.IsDir() {
				dirs = append(dirs, path)
			} else if d.Type().IsRegular() {
				files = append(files, path)
			}
		}
		return nil
	})
	pick := func(from []string) string { return from[r.IntN(len(from))] }
	place := filepath.Join(pick(dirs), pick([]string{"a", "a.d", "a-", "b", "plain", "z", "\xff"}))
	if len(files) < 3 || r.IntN(3) == 0 {
		put(r, place, all)
		return
	}
	switch path := pick(all); r.IntN(10) {
	case 0:
		_ = os.RemoveAll(path)
	case 1:
		_ = unix.Renameat2(unix.AT_FDCWD, path, unix.AT_FDCWD, pick(all), unix.RENAME_EXCHANGE)
	case 2:
		_ = os.Rename(path, place)
	case 3:
		_ = os.Lchown(path, r.IntN(3), r.IntN(3))
	case 4:
		_ = unix.Chmod(pick(append(files, dirs...)), r.Uint32N(0o10000))
	case 5:
		_ = unix.Lsetxattr(path, "trusted.x", treetest.Bytes(r.Uint64(), r.IntN(200)), 0)
		_ = unix.Lremovexattr(pick(all), "trusted.x")
	default:
		edit(r, pick(files))
	}
}

func put(r *rand.Rand, place string, all []string) {
	_ = os.RemoveAll(place)
	switch kind := r.IntN(7); {
	case kind == 0:
		_ = os.Mkdir(place, 0o755)
	case kind == 1:
		_ = os.Symlink(strconv.Itoa(r.IntN(9)), place)
	case kind == 2:
		_ = unix.Mknod(place, unix.S_IFCHR|0o600, int(unix.Mkdev(240, r.Uint32N(3))))
	case kind <= 4 && len(all) > 0:
		_ = os.Link(all[r.IntN(len(all))], place)
	default:
		_ = os.WriteFile(place, treetest.Bytes(r.Uint64(), r.IntN(100_000)), 0o644)
	}
}

// edit changes the content of a file, and may set its time back.
func edit(r *rand.Rand, path string) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer f.Close()
	before, _ := f.Stat()
	switch offset := r.Int64N(min(before.Size(), 1<<20) + 40_000); r.IntN(4) {
	case 0:
		_ = f.Truncate(offset)
	case 1:
		_ = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, 1+r.Int64N(90_000))
	default:
		_, _ = f.WriteAt(treetest.Bytes(r.Uint64(), r.IntN(30_000)), offset)
	}
	if r.IntN(2) == 0 {
		_ = os.Chtimes(path, before.ModTime(), before.ModTime())
	}
}

// settle waits until the stamps of all that was written so far can be trusted.
func settle() { <-time.After(fstree.Margin + 20*time.Millisecond) }

func TestSyncs_FollowRandomChanges(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			dir := disk(t, kind)
			var pairs []*pair
			for seed := range 2 {
				pairs = append(pairs, newPair(t, filepath.Join(dir, strconv.Itoa(seed))))
			}
			settle()
			for seed, p := range pairs {
				followChanges(t, p, uint64(seed))
			}
		})
	}
}

// followChanges keeps a copy, a mirror and a copy of the mirror.
func followChanges(t *testing.T, p *pair, seed uint64) {
	t.Helper()
	t.Log("seed", seed)
	r := rand.New(rand.NewPCG(seed, 1))
	standby := &pair{from: p.from + "-mirror", to: p.to + "-standby"}
	for i := range 8 {
		note := fmt.Sprint("sync ", i)
		if i < 3 {
			note = ""
		}
		p.sync(t, note)
		treetest.Equal(t, p.from, p.to)
		_, err := snapshotOnce(t, p.from, standby.from, func(context.Context) (func(), error) {
			for range r.IntN(8) {
				change(r, p.from)
			}
			return func() {}, nil
		}, time.Minute)
		must(t, err)
		standby.sync(t, "instant")
		treetest.Equal(t, p.from, standby.to)
		for range r.IntN(12) {
			change(r, p.from)
		}
	}
}

func TestLiveSyncs_BearAWriterAndConverge(t *testing.T) {
	t.Parallel()
	p := newPair(t, disk(t, "ext4"))
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for r := rand.New(rand.NewPCG(7, 7)); ; change(r, p.from) {
			select {
			case <-stop:
				return
			default:
			}
		}
	}()
	halt := sync.OnceFunc(func() {
		close(stop)
		<-stopped
	})
	defer halt()
	for range 15 {
		p.sync(t, "")
	}
	mirror := p.from + "-mirror"
	_, err := snapshotOnce(t, p.from, mirror, func(context.Context) (func(), error) {
		halt()
		return func() {}, nil
	}, time.Minute)
	must(t, err)
	p.sync(t, "final")
	treetest.Equal(t, p.from, p.to)
	treetest.Equal(t, p.from, mirror)
}

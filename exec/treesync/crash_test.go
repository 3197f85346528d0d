package treesync_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"skep/exec/treesync"
	"skep/exec/treesync/treetest"
	"skep/store/needs"
)

// faulty breaks a connection after a number of bytes, or damages the next one.
type faulty struct {
	net.Conn

	left   int
	damage bool
}

func (f *faulty) Write(p []byte) (int, error) {
	at := f.left
	f.left -= len(p)
	switch {
	case at < 0 || at >= len(p):
	case f.damage:
		p = append([]byte(nil), p...)
		p[at] ^= 0x10
		defer f.Close() // A length that has grown would be waited for.
	default:
		n, _ := f.Conn.Write(p[:at])
		return n, errors.Join(io.ErrClosedPipe, f.Close())
	}
	return f.Conn.Write(p)
}

func TestWholeCopy_SurvivesAFaultAnywhereInTheStream(t *testing.T) {
	t.Parallel()
	p := newPair(t, memory(t, ""))
	p.sync(t, "old")
	old := map[string]treetest.Description{"old": treetest.Describe(t, p.to)}
	r := rand.New(rand.NewPCG(3, 3))
	for range 20 {
		change(r, p.from)
	}
	for at := 0; ; at += 97 + at/5 {
		p.wrap = func(c net.Conn) io.ReadWriter { return &faulty{c, at, at%2 == 1} }
		_, sendErr, receiveErr := p.try(t.Context(), "new")
		if receiveErr == nil {
			break
		}
		if at%2 == 0 && (!errdefs.IsUnavailable(sendErr) || !errdefs.IsUnavailable(receiveErr)) {
			t.Fatalf("after a cut at %d, the sender has %v and the receiver %v", at, sendErr, receiveErr)
		}
		p.wantCopy(t, old)
	}
	p.wantCopy(t, map[string]treetest.Description{"new": treetest.Describe(t, p.from)})
}

// protect makes a file immutable, or changeable again.
func protect(tb testing.TB, path string, on bool) {
	tb.Helper()
	f, err := os.Open(path)
	must(tb, err)
	defer f.Close()
	const immutable = 0x10
	flags := 0
	if on {
		flags = immutable
	}
	must(tb, unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, flags))
}

// interrupt leaves a journal that has committed, and was applied up to a file of the copy.
func (p *pair) interrupt(tb testing.TB, name string) {
	tb.Helper()
	protect(tb, filepath.Join(p.to, name), true)
	_, _, err := p.try(tb.Context(), "new")
	wantError(tb, err, "not permitted")
	_, err = treesync.Recover(p.to)
	wantError(tb, err, "not permitted")
	protect(tb, filepath.Join(p.to, name), false)
}

func TestRecover_FinishesAJournalFromAnyFileOn(t *testing.T) {
	t.Parallel()
	for seed, name := range []string{"a/b/c/deep", "a-", "a.d/x", "capable", "closed", "large", "setuid", "sparse"} {
		p := newPair(t, memory(t, ""))
		p.sync(t, "old")
		r := rand.New(rand.NewPCG(uint64(seed), 4))
		for range 25 {
			change(r, p.from)
		}
		p.interrupt(t, name)
		p.wantCopy(t, map[string]treetest.Description{"new": treetest.Describe(t, p.from)})
	}
}

func TestRecover_SaysThatADamagedJournalLeavesNoWholeCopy(t *testing.T) {
	t.Parallel()
	p := newPair(t, memory(t, ""))
	p.sync(t, "old")
	p.interrupt(t, "large")
	writeAt(t, filepath.Join(treesync.StateDir(p.to), "journal"), 500, []byte("damage"))
	_, err := treesync.Recover(p.to)
	wantError(t, err, "no longer consistent")
	if note, noteErr := treesync.Note(p.to); len(note) > 0 || noteErr != nil {
		t.Fatalf("the note is %q, %v", note, noteErr)
	}
	p.sync(t, "again")
	treetest.Equal(t, p.from, p.to)
}

// cutPower stops the file system at dir, which loses what it has not flushed.
func cutPower(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	const shutdown, withoutFlush = 0x8004587d, 2
	return unix.IoctlSetPointerInt(int(f.Fd()), shutdown, withoutFlush)
}

func TestWholeCopy_SurvivesPowerCuts(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	p, image := newPair(t, memory(t, "")), format(t, "ext4", 24<<20)
	p.to = filepath.Join(mount(t, image), "to")
	start := time.Now()
	p.sync(t, "first")
	took, last := time.Since(start), "first"
	r := rand.New(rand.NewPCG(5, 5))
	for i := range 12 {
		states := map[string]treetest.Description{last: treetest.Describe(t, p.to)}
		for range 10 {
			change(r, p.from)
		}
		note := fmt.Sprint("sync ", i)
		states[note] = treetest.Describe(t, p.from)
		cut := make(chan error)
		time.AfterFunc(time.Duration(r.Int64N(int64(took)*3/2)), func() { cut <- cutPower(filepath.Dir(p.to)) })
		if _, _, err := p.try(t.Context(), note); err == nil {
			delete(states, last)
		}
		must(t, <-cut)
		run(t, "cp", "--sparse=always", image, image+"+")
		image += "+"
		p.to = filepath.Join(mount(t, image), "to")
		last = p.wantCopy(t, states)
		t.Log(note, "left", last)
	}
}

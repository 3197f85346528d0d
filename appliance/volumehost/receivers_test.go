package volumehost_test

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/exec/fstree"
	"skep/exec/treesync"
	"skep/exec/treesync/treetest"
	"skep/exec/volumes"
	"skep/store/needs"
	"skep/store/object"
	rules "skep/store/volumes"
)

const uploadSize = 16 << 20

// withUpload returns a home on ext4 that has an idle file, and a node without a copy.
func withUpload(t *testing.T) (c *volumerpc.Client, a, b *machine) {
	t.Helper()
	c, a, b = pair(t)
	a.onExt4(t, c)
	if treesync.CanClone(b.Dir()) {
		needs.Extra(t, "the temporary directory has reflinks, so a base is always complete")
	}
	a.put(t, "first")
	must(t, os.WriteFile(filepath.Join(a.Path("pg"), "upload"), treetest.Bytes(1, uploadSize), 0o600))
	<-time.After(fstree.Margin + 20*time.Millisecond) // until its stamp can be trusted
	return c, a, b
}

// syncTexts makes a sync for each text, and waits for the base.
func syncTexts(t *testing.T, c *volumerpc.Client, a, b *machine, texts ...string) {
	t.Helper()
	for _, text := range texts {
		a.put(t, text)
		must(t, copyTo(t, c, volumerpc.Instant))
		b.host.AwaitBase("id1")
		dataDirsOnB(t, c, rules.Earlier) // which keeps them all
	}
}

func wantTwoCopies(t *testing.T, machines ...*machine) {
	t.Helper()
	var total int64
	for _, m := range machines {
		size, err := treesync.Measure(t.Context(), m.Dir())
		must(t, err)
		total += size.Size
	}
	if times := float64(total) / uploadSize; times < 2 || times > 2.2 {
		t.Errorf("two copies take %.2f times the size of the files", times)
	}
}

// wantFirstState clones the oldest earlier state of b.
func wantFirstState(t *testing.T, c *volumerpc.Client, b *machine) {
	t.Helper()
	states := dataDirsOnB(t, c, rules.Earlier)
	if len(states) == 0 || states[0].Size < uploadSize {
		t.Fatalf("the node has the states %+v", states)
	}
	clone := volumerpc.Ref{ID: "id2", Name: "before", Epoch: 1}
	key, err := c.Prepare(t.Context(), "b", states[0].Key, clone)
	must(t, err, c.Activate(t.Context(), "b", clone, volumerpc.Source{Origin: object.OriginKept, Key: key}))
	b.has(t, "before", "f", "first")
	b.has(t, "before", "upload", string(treetest.Bytes(1, uploadSize)))
}

func TestCopies_TakeSpaceOnlyForFilesThatChangeAndKeepTheirStatesInAFailover(t *testing.T) {
	c, a, b := withUpload(t)
	syncTexts(t, c, a, b, "first", "second", "third")
	wantTwoCopies(t, a, b)
	must(t, c.Activate(t.Context(), "b", at(2), volumerpc.Source{Origin: object.OriginCopy}))
	b.put(t, "AFTER")
	b.host.AwaitPasts()
	must(t, os.Truncate(filepath.Join(b.Path("pg"), "upload"), 5))
	wantFirstState(t, c, b)
}

func TestMove_CompletesTheBaseWhileTheTasksRun(t *testing.T) {
	c, a, b := withUpload(t)
	syncTexts(t, c, a, b, "first", "second")
	r := syncRequest(1, "a", "b", volumerpc.Instant)
	r.Move = "m"
	for sent := (volumerpc.Result{Preparing: true}); sent.Preparing; {
		var err error
		sent, err = c.Copy(t.Context(), r, nil)
		must(t, err)
	}
	syncTexts(t, c, a, b, "while another volume of the group catches up")
	held, _ := b.Slot("id1", volumes.Copy)
	treetest.Equal(t, held.Data, string(treesync.ReplicaDir(held.Data).Base()))
	must(t, c.Close(t.Context(), "a", at(1)), copyTo(t, c, volumerpc.Final))
	must(t, c.Activate(t.Context(), "b", at(2), volumerpc.Source{Origin: object.OriginCopy, Continues: true}))
	must(t, os.Truncate(filepath.Join(b.Path("pg"), "upload"), 5))
	wantFirstState(t, c, b)
}

func TestCopies_OfTheLastReleaseOpenAndShrink(t *testing.T) {
	for name, failsOver := range map[string]bool{"syncs continue": false, "it fails over at once": true} {
		t.Run(name, func(t *testing.T) {
			c, a, b := withUpload(t)
			syncTexts(t, c, a, b, "first", "second")
			// Skep 1.2 has a tree with all files on either node, and the base has the copy's note.
			held, _ := b.Slot("id1", volumes.Copy)
			copied, mirror := treesync.ReplicaDir(held.Data), filepath.Join(a.Mirror("id1"), "data")
			base := string(copied.Base())
			note, err := copied.Note()
			must(t, err, copied.Base().Delete(), os.Mkdir(base, 0o700), copied.CopyTo(t.Context(), base, treesync.ReplicaRoom{Dir: base}), treesync.Adopt(base, note))
			must(t, os.RemoveAll(a.Mirror("id1")), os.CopyFS(mirror, os.DirFS(a.Path("pg"))))
			a.restart(t, a.Dir())
			b.restart(t, b.Dir())
			if !failsOver {
				syncTexts(t, c, a, b, "third", "fourth")
				wantTwoCopies(t, a, b)
			}
			must(t, c.Activate(t.Context(), "b", at(2), volumerpc.Source{Origin: object.OriginCopy}))
			b.host.AwaitPasts()
			wantFirstState(t, c, b)
		})
	}
}

func TestFirstCopy_NeedsNoSpaceForAMirrorOfIdleFiles(t *testing.T) {
	c, a, b := pair(t)
	a.onExt4(t, c)
	a.fillShare(t, "upload", 60)
	<-time.After(fstree.Margin + 20*time.Millisecond) // until it is idle
	must(t, copyTo(t, c, volumerpc.Instant))
	held, _ := b.Slot("id1", volumes.Copy)
	treetest.Equal(t, a.Path("pg"), held.Data)
}

func TestSync_ThatAWriteToAnIdleFileOvertakesIsRepeatedWithAMirrorOfIt(t *testing.T) {
	c, a, b := withUpload(t)
	ctx, upload := t.Context(), filepath.Join(a.Path("pg"), "upload")
	syncTexts(t, c, a, b, "first", "second")
	held, _ := b.Slot("id1", volumes.Copy)
	// Without its manifest the standby asks for every file, and a task writes to one after each freeze.
	must(t, os.Remove(filepath.Join(treesync.StateDir(held.Data), "manifest")), os.WriteFile(upload+"-new", nil, 0o600))
	want := treetest.Describe(t, held.Data)
	overtaken := func(file string) error {
		r := syncRequest(1, "a", "b", volumerpc.Instant)
		here, there := net.Pipe()
		sent := make(chan error, 1)
		go func() { sent <- errors.Join(a.host.Send(ctx, here, r, nil), here.Close()) }()
		write := sync.OnceFunc(func() { must(t, os.Truncate(file, 5)) })
		_, _ = b.host.Receive(ctx, watchedConn{there, write}, r, func() {}) // the sender has the reason
		return <-sent
	}
	if err := overtaken(upload); !errdefs.IsUnavailable(err) {
		t.Fatalf("got %v, want an error after which the leader repeats the sync", err)
	}
	if diff := want.Diff(treetest.Describe(t, held.Data)); len(diff) > 0 {
		t.Fatalf("the failed sync has changed the copy: %s", diff)
	}
	want = treetest.Describe(t, a.Path("pg"))
	must(t, overtaken(filepath.Join(a.Path("pg"), "f")))
	if diff := want.Diff(treetest.Describe(t, held.Data)); len(diff) > 0 {
		t.Errorf("the copy differs from the volume at the freeze: %s", diff)
	}
}

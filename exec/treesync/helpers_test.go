package treesync_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skep/exec/treesync"
	"skep/exec/treesync/treetest"
	"skep/store/needs"
)

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// pair is a source and its copy.
type pair struct {
	from, to string
	send     treesync.SendOptions
	receive  treesync.ReceiveOptions
	// wrap, if set, is put around the sender's end of the connection.
	wrap func(net.Conn) io.ReadWriter
}

// newPair returns a tree with every kind of file, and no copy yet.
func newPair(tb testing.TB, dir string) *pair {
	tb.Helper()
	p := &pair{from: filepath.Join(dir, "from"), to: filepath.Join(dir, "to")}
	p.receive.Reserve = -1
	treetest.Make(tb, p.from)
	return p
}

// try makes a sync, which is live if the note is empty.
func (p *pair) try(ctx context.Context, note string) (result treesync.Result, sendErr, receiveErr error) {
	near, far := net.Pipe()
	received := make(chan error)
	go func() {
		_, err := treesync.Receive(ctx, far, p.to, p.receive)
		_ = far.Close()
		received <- err
	}()
	o := p.send
	o.Live, o.Note = note == "", []byte(note)
	var conn io.ReadWriter = near
	if p.wrap != nil {
		conn = p.wrap(near)
	}
	result, sendErr = treesync.Send(ctx, conn, p.from, o)
	_ = near.Close()
	return result, sendErr, <-received
}

func (p *pair) sync(tb testing.TB, note string) treesync.Result {
	tb.Helper()
	result, sendErr, receiveErr := p.try(tb.Context(), note)
	if sendErr != nil || receiveErr != nil {
		tb.Fatalf("sender: %v; receiver: %v", sendErr, receiveErr)
	}
	return result
}

// wantCopy recovers the copy, and checks that it is what its note says.
func (p *pair) wantCopy(tb testing.TB, states map[string]treetest.Description) string {
	tb.Helper()
	told, err := treesync.Note(p.to)
	must(tb, err)
	note, err := treesync.Recover(p.to)
	must(tb, err)
	want, ok := states[string(note)]
	if !ok || string(told) != string(note) {
		tb.Fatalf("the note is %q before Recover and %q after", told, note)
	}
	if diff := want.Diff(treetest.Describe(tb, p.to)); len(diff) > 0 {
		tb.Fatalf("the copy is not that of %q: %s", note, diff)
	}
	return string(note)
}

// memory mounts a tmpfs, whose flush waits for nobody else's writes.
func memory(tb testing.TB, options string) string {
	tb.Helper()
	needs.Root(tb)
	dir := tb.TempDir()
	must(tb, unix.Mount("tmpfs", dir, "tmpfs", 0, options))
	tb.Cleanup(func() { must(tb, unix.Unmount(dir, unix.MNT_DETACH)) })
	if unix.Setxattr(dir, "user.probe", nil, 0) != nil {
		needs.Extra(tb, "tmpfs has users' extended attributes only from Linux 6.6 on")
	}
	return dir
}

// disk mounts a new file system of that kind.
func disk(tb testing.TB, kind string) string {
	tb.Helper()
	return mount(tb, format(tb, kind, 400<<20))
}

// format returns a file in memory with a new file system.
func format(tb testing.TB, kind string, size int64) string {
	tb.Helper()
	image := filepath.Join(memory(tb, ""), "image")
	must(tb, os.WriteFile(image, nil, 0o600))
	must(tb, os.Truncate(image, size))
	run(tb, needs.Program(tb, "mkfs."+kind), "-q", image)
	return image
}

func mount(tb testing.TB, image string) string {
	tb.Helper()
	dir := tb.TempDir()
	if out, err := exec.CommandContext(tb.Context(), "mount", "-o", "loop", image, dir).CombinedOutput(); err != nil {
		needs.Extra(tb, "cannot mount a file system in a file: %s", out)
	}
	tb.Cleanup(func() { must(tb, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

func stamp(tb testing.TB, path string) string {
	tb.Helper()
	var st unix.Stat_t
	must(tb, unix.Lstat(path, &st))
	return fmt.Sprint(st.Ino, st.Ctim)
}

// wantError checks that an error has all the words.
func wantError(tb testing.TB, err error, words ...string) {
	tb.Helper()
	for _, word := range words {
		if err == nil || !strings.Contains(err.Error(), word) {
			tb.Fatalf("got %v, want an error with %q", err, word)
		}
	}
}

func run(tb testing.TB, name string, args ...string) {
	tb.Helper()
	if out, err := exec.CommandContext(tb.Context(), name, args...).CombinedOutput(); err != nil {
		tb.Fatalf("%s: %v: %s", name, err, out)
	}
}

func writeAt(tb testing.TB, path string, offset int64, data []byte) {
	tb.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
	must(tb, err)
	defer f.Close()
	_, err = f.WriteAt(data, offset)
	must(tb, err)
}

func nobodyWrites(context.Context) (func(), error) { return func() {}, nil }

package treesync_test

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"

	"skep/exec/treesync"
	"skep/exec/treesync/treetest"
)

type duplex struct {
	io.Reader
	io.Writer
}

// withChecksums repairs the checksums of a stream, so that changes to it get past them.
func withChecksums(stream []byte) []byte {
	stream = bytes.Clone(stream)
	var crc uint32
	for rest := stream; len(rest) >= 8; {
		end := 4 + int(binary.BigEndian.Uint32(rest))
		if end+4 > len(rest) {
			break
		}
		crc = crc32.Update(crc, crc32.MakeTable(crc32.Castagnoli), rest[4:end])
		binary.BigEndian.PutUint32(rest[end:], crc)
		rest = rest[end+4:]
	}
	return stream
}

// oldCopy makes a copy with links to what lies beside it.
func oldCopy(tb testing.TB, dir string, whole bool) {
	tb.Helper()
	must(tb, treesync.ReplicaDir(dir).Delete())
	must(tb, os.MkdirAll(filepath.Join(dir, "d"), 0o755))
	writeAt(tb, filepath.Join(dir, "d/f"), 0, []byte("old"))
	must(tb, os.Symlink("../outside", filepath.Join(dir, "ee")))
	must(tb, os.Symlink("../outside/f", filepath.Join(dir, "g")))
	if whole {
		must(tb, treesync.Adopt(dir, []byte("old")))
	}
}

// FuzzReceive checks that no sender changes anything outside the copy, or leaves a whole copy torn.
func FuzzReceive(f *testing.F) {
	dir := memory(f, "size=32m")
	p := &pair{from: filepath.Join(dir, "from"), to: filepath.Join(dir, "to"), receive: treesync.ReceiveOptions{Reserve: -1}}
	outside := filepath.Join(dir, "outside")
	for _, name := range []string{"outside", "from/d", "from/ee"} {
		must(f, os.MkdirAll(filepath.Join(dir, name), 0o755))
		writeAt(f, filepath.Join(dir, name, "f"), 8192, []byte(name))
	}
	must(f, os.Link(filepath.Join(p.from, "ee/f"), filepath.Join(p.from, "g")))
	must(f, os.Symlink("../outside", filepath.Join(p.from, "h")))
	for _, note := range []string{"", "new"} {
		var stream bytes.Buffer
		p.wrap = func(c net.Conn) io.ReadWriter { return duplex{c, io.MultiWriter(&stream, c)} }
		oldCopy(f, p.to, note != "")
		p.sync(f, note)
		for _, swap := range [][2]string{
			{"\xfe\x87\x05", "\xfc\x87\x05"}, // A symbolic link with a mode that none can be given.
			{"", ""}, {"ee/f", "../f"}, {"ee/f", "h/ff"}, {"ee/f", "/e/f"}, {"\x04ee", "\x04.."}, {"\x04ee", "\x04ef"},
		} {
			f.Add(bytes.ReplaceAll(stream.Bytes(), []byte(swap[0]), []byte(swap[1])), note != "")
		}
	}
	untouched := treetest.Describe(f, outside)
	f.Fuzz(func(t *testing.T, stream []byte, whole bool) {
		oldCopy(t, p.to, whole)
		old := treetest.Describe(t, p.to)
		_, err := treesync.Receive(t.Context(), duplex{bytes.NewReader(withChecksums(stream)), io.Discard}, p.to, p.receive)
		if whole && err != nil {
			p.wantCopy(t, map[string]treetest.Description{"old": old})
		}
		beside, _ := filepath.Glob(filepath.Join(dir, "*"))
		if diff := untouched.Diff(treetest.Describe(t, outside)); len(diff) > 0 || len(beside) > 4 {
			t.Fatalf("beside the copy are %s, with the changes %s", beside, diff)
		}
	})
}

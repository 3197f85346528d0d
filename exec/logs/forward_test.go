package logs_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/exec/logline"
	"skep/exec/logs"
)

func closed() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}

func compress(t *testing.T, dir string) {
	t.Helper()
	if err := new(logs.Compressor).Run(t.Context(), dir, closed()); err != nil {
		t.Fatal(err)
	}
}

func TestForwarder_GoesOnWhereItStopped(t *testing.T) {
	for lines := 1; lines <= 5; lines++ { // of each run
		dir := t.TempDir()
		write(t, dir, "log.2", rec(11, "stdout", "P", "a")+rec(12, "stderr", "P", "b"))
		write(t, dir, "log.1", rec(3, "stdout", "P", "c")+rec(4, "stdout", "P", "d")) // the clock was set back
		write(t, dir, "log", rec(15, "stdout", "F", "e"))
		got := ""
		for range 6 {
			left := lines
			err := new(logs.Forwarder).Run(t.Context(), dir, closed(), func(l logline.Line) bool {
				if left--; left < 0 {
					return false
				}
				if got += string(l.Text); got == "abc" { // the file is replaced while it is read
					compress(t, dir)
				}
				return true
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if got != "abcde\n" {
			t.Errorf("%d at a time: got %q", lines, got)
		}
	}
}

func TestCompressor_LeavesTheLogReadable(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "log.1", strings.Repeat(rec(1, "stdout", "F", "old"), 1000))
	write(t, dir, "log", rec(2, "stdout", "F", "new"))
	compress(t, dir)
	if b, err := os.ReadFile(filepath.Join(dir, "log.1")); err != nil || len(b) > 1000 {
		t.Errorf("the older file has %d bytes, %v", len(b), err)
	}
	for tail, old := range map[int]int{-1: 1000, 3: 2} {
		var got strings.Builder
		for l, err := range logs.Read(t.Context(), dir, both(logline.Query{Tail: tail}), nil) {
			if err != nil {
				t.Fatal(err)
			}
			got.Write(l.Text)
		}
		if got.String() != strings.Repeat("old\n", old)+"new\n" {
			t.Errorf("tail %d: got %q", tail, got.String())
		}
	}
}

package main

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"

	"skep/store/needs"
)

func TestReplace_TakesOnlyAWholeProgram(t *testing.T) {
	needs.Slow(t)
	old, next := []byte("preinit"), make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(next)
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	whole := encoder.EncodeAll(next, nil)
	half := len(whole) / 2
	for name, c := range map[string]struct{ packed, want []byte }{
		"whole":   {packed: whole, want: next},
		"cut off": {packed: whole[:half], want: old},
		// The kernel gives a file its size before it writes the content.
		"half written": {packed: slices.Concat(whole[:half], make([]byte, len(whole)-half)), want: old},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := errors.Join(os.WriteFile(dir+program, old, 0o755), os.WriteFile(dir+packed, c.packed, 0o644)); err != nil {
				t.Fatal(err)
			}
			err := replace(dir+program, dir+packed)
			if wantsError := bytes.Equal(c.want, old); wantsError != (err != nil) {
				t.Errorf("got the error %v", err)
			}
			if got, _ := os.ReadFile(dir + program); !bytes.Equal(got, c.want) {
				t.Errorf("the program has %d bytes; want %d", len(got), len(c.want))
			}
			if left, _ := os.ReadDir(dir); err == nil && len(left) != 1 {
				t.Errorf("more than the program stays in memory: %v", left)
			}
		})
	}
}

package ringfile

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"skep/pki/seal"
)

func newFile(t *testing.T) File {
	t.Helper()
	keys, err := seal.NewKeyring(seal.NewSecret())
	if err != nil {
		t.Fatal(err)
	}
	return File{Path: filepath.Join(t.TempDir(), "new", "ring"), Slots: 10, SlotSize: 8192, Keys: keys}
}

// recordOf is longer than the first read for odd numbers.
func recordOf(n int64) []byte {
	return bytes.Repeat(fmt.Appendf(nil, "record %03d", n%1000), 1+int(n%2)*500)
}

func write(t *testing.T, f File, from, to int64) {
	t.Helper()
	for n := from; n < to; n++ {
		if err := f.Write(n, recordOf(n)); err != nil {
			t.Fatal(err)
		}
	}
}

// numbers returns the numbers in a range, and checks their records.
func numbers(t *testing.T, f File, from, to int64) (all []int64) {
	t.Helper()
	for n, record := range f.Range(from, to) {
		if !bytes.Equal(record, recordOf(n)) {
			t.Errorf("record %d is %.20q", n, record)
		}
		all = append(all, n)
	}
	return all
}

func TestFile_KeepsTheLastTurnWithinItsSize(t *testing.T) {
	f := newFile(t)
	if got := numbers(t, f, 0, 10); got != nil {
		t.Errorf("a missing file has the records %v", got)
	}
	write(t, f, 0, 25)
	want := []int64{15, 16, 17, 18, 19, 20, 21, 22, 23, 24}
	if got := numbers(t, f, -5, 40); !slices.Equal(got, want) {
		t.Errorf("has %v, want %v", got, want)
	}
	if got := slices.Sorted(maps.Keys(maps.Collect(f.All()))); !slices.Equal(got, want) {
		t.Errorf("All has %v, want %v", got, want)
	}
	content, err := os.ReadFile(f.Path)
	if err != nil || len(content) > f.Slots*f.SlotSize || bytes.Contains(content, []byte("record")) {
		t.Errorf("the file has %d bytes, or plain text: %v", len(content), err)
	}
	if f.Write(1, make([]byte, f.SlotSize-Overhead)) != nil || f.Write(1, make([]byte, f.SlotSize-Overhead+1)) == nil || f.Write(-1, nil) == nil {
		t.Error("exactly the records that fit a slot must be written")
	}
}

func TestFile_ANumberFromAWrongClockCostsOneSlot(t *testing.T) {
	f := newFile(t)
	write(t, f, 0, 10)
	write(t, f, 1e9+3, 1e9+4)
	if got, want := numbers(t, f, 0, 10), []int64{0, 1, 2, 4, 5, 6, 7, 8, 9}; !slices.Equal(got, want) {
		t.Errorf("has %v, want %v", got, want)
	}
}

func TestFile_DamageCostsOnlyTheSlotsThatItHits(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	f := newFile(t)
	for range 100 {
		write(t, f, 0, 10)
		content, err := os.ReadFile(f.Path)
		if err != nil {
			t.Fatal(err)
		}
		hit := random.IntN(f.Slots)
		content[hit*f.SlotSize+random.IntN(Overhead)] ^= 1 << random.IntN(8)
		if err := os.WriteFile(f.Path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := numbers(t, f, 0, 10); len(got) != 9 || slices.Contains(got, int64(hit)) {
			t.Fatalf("after damage in slot %d it has %v", hit, got)
		}
	}
	write(t, f, 0, 10)
	if err := os.Truncate(f.Path, int64(3*f.SlotSize+firstRead+1)); err != nil {
		t.Fatal(err)
	}
	if got, want := numbers(t, f, 0, 10), []int64{0, 1, 2}; !slices.Equal(got, want) {
		t.Errorf("a file that was cut has %v, want %v", got, want)
	}
}

func TestFile_ResealKeepsTheRecordsThroughAKeyRotation(t *testing.T) {
	f := newFile(t)
	if err := f.Reseal(t.Context()); err != nil {
		t.Errorf("a missing file: %v", err)
	}
	write(t, f, 5, 15)
	f.Keys.Rotate(seal.NewSecret())
	if err := f.Reseal(t.Context()); err != nil {
		t.Fatal(err)
	}
	f.Keys.Retire()
	if got := numbers(t, f, 5, 15); len(got) != 10 {
		t.Errorf("has only %v", got)
	}
}

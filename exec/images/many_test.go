package images_test

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"

	"skep/exec/images"
	"skep/exec/images/transfer"
	"skep/store/needs"
)

// withImages returns a store with the images x:0, x:1 and so on, each with a shared layer and one of its own.
func withImages(tb testing.TB, count int) *images.Store {
	tb.Helper()
	needs.Root(tb)
	s, err := images.Open(images.Config{Dir: tb.TempDir()})
	if err != nil {
		tb.Fatal(err)
	}
	base := layer(tb, file{name: "base", body: "x"})
	for i := range count {
		archive := saved(tb, fmt.Sprint("x:", i), image(tb, runtime.GOARCH, base, layer(tb, file{name: "own", body: fmt.Sprint(i)})))
		if err = transfer.New(s, transfer.Config{}).Load(tb.Context(), bytes.NewReader(archive), nil); err != nil {
			tb.Fatal(err)
		}
	}
	return s
}

// Reading an image takes about 100 allocations, which makes them a measure that the machine's load does not change.
func TestSweep_ReadsNoImageTwice(t *testing.T) {
	const count = 20
	s := withImages(t, count)
	if each := testing.AllocsPerRun(3, func() { _, _ = s.Sweep() }) / count; each > 60 {
		t.Errorf("a sweep allocates %.0f times for each image", each)
	}
}

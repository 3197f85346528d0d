package shim_test

import (
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"testing"

	"skep/exec/logline"
	"skep/exec/logs"
)

func TestShim_RotatesOnlyTheFilesThatExist(t *testing.T) {
	const lines = 30000
	var all strings.Builder
	for i := range lines {
		fmt.Fprintln(&all, i+1)
	}
	// With the last limit, a rotation that tried every name would block the output for hours.
	for _, limit := range []int{1, 2, 3, math.MaxInt32} {
		p := plan(t, fmt.Sprint("seq ", lines))
		p.MaxSize, p.MaxFiles = 100_000, limit
		proc := begin(t, p)
		finish(t, proc.Conns[0])
		proc.Reap()
		var kept strings.Builder
		for l, err := range logs.Read(t.Context(), p.LogDir, logline.Query{Stdout: true, Tail: -1}, nil) {
			if err != nil {
				t.Fatal(err)
			}
			kept.Write(l.Text)
		}
		files, _ := filepath.Glob(p.LogDir + "/log*")
		ok := len(files) == limit && strings.HasSuffix(all.String(), kept.String())
		if limit == math.MaxInt32 {
			ok = len(files) > 3 && kept.String() == all.String()
		}
		if !ok {
			t.Errorf("limit %d: %d files with %d of %d bytes", limit, len(files), kept.Len(), all.Len())
		}
	}
}

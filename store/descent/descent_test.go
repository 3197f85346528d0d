package descent_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"skep/store/descent"
)

func TestCompare(t *testing.T) {
	for name, c := range map[string]struct {
		a, b descent.Lineage
		want descent.Relation
	}{
		"a closed home and its last copy": {a: "a:8", b: "a:8", want: descent.Same},
		"an image and a later copy":       {a: "a:5", b: "a:8", want: descent.Ancestor},
		"a restarted home and its copy":   {a: "a:9 b:2", b: "a:8", want: descent.Descendant},
		"a restarted image and the copy":  {a: "a:5 b:20", b: "a:8", want: descent.Diverged},
		"a lost home and a promoted copy": {a: "a:9", b: "a:8 c:1:77", want: descent.Diverged},
		"a home that has forgotten a":     {a: "b:3 c:1", b: "a:9 b:2", want: descent.Descendant},
		"two volumes":                     {a: "a:1", b: "z:1", want: descent.Diverged},
		"none":                            {want: descent.Diverged},
		"a damaged one":                   {a: "a:x", b: "a:x", want: descent.Diverged},
	} {
		if got := descent.Compare(c.a, c.b); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestChoice_CountsOnlySinceTheLineagesParted(t *testing.T) {
	const lost, promoted = "r:1:10 a:9", "r:1:10 a:8 c:4:77 d:2"
	if got := descent.Choice(promoted, lost); got != 77 {
		t.Errorf("the promoted copy was chosen at %d", got)
	}
	if got := descent.Choice(lost, promoted); got != 0 {
		t.Errorf("the lost home was chosen at %d", got)
	}
}

// Directories are copied, written and restarted at random. One covers another exactly if it has all
// of its writes.
func TestCovers_AgreesWithTheWrites(t *testing.T) {
	type dir struct {
		lineage descent.Lineage
		writes  []int
		owned   bool
	}
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 1))
		dirs := []dir{{lineage: descent.Lineage("").Branch("root", 0), writes: []int{0}}}
		for write := 1; write < 60; write++ {
			d := &dirs[rng.IntN(len(dirs))]
			switch {
			case rng.IntN(4) == 0:
				dirs = append(dirs, dir{lineage: d.lineage, writes: slices.Clone(d.writes)})
				continue
			case d.owned && rng.IntN(3) > 0:
				d.lineage = d.lineage.Step()
			default:
				d.lineage, d.owned = d.lineage.Branch(fmt.Sprint("b", write), 0), true
			}
			d.writes = append(d.writes, write)
		}
		for _, a := range dirs {
			for _, b := range dirs {
				want := !slices.ContainsFunc(b.writes, func(w int) bool { return !slices.Contains(a.writes, w) })
				if descent.Covers(a.lineage, b.lineage) != want {
					t.Fatalf("seed %d: %q has %v, and %q has %v", seed, a.lineage, a.writes, b.lineage, b.writes)
				}
			}
		}
	}
}

func TestBranch_StaysShort(t *testing.T) {
	var l descent.Lineage
	for i := range 1000 {
		next := l.Branch(fmt.Sprintf("%016x", i), math.MaxInt64)
		if i > 0 && descent.Compare(next, l) != descent.Descendant {
			t.Fatalf("branch %d does not continue its lineage", i)
		}
		l = next
	}
	if len(l) > 3000 {
		t.Errorf("it has %d bytes", len(l))
	}
}

func FuzzCompare(f *testing.F) {
	f.Add("a:5 b:2:77", "a:8")
	opposite := map[descent.Relation]descent.Relation{
		descent.Same: descent.Same, descent.Diverged: descent.Diverged, descent.Ancestor: descent.Descendant, descent.Descendant: descent.Ancestor,
	}
	f.Fuzz(func(t *testing.T, a, b string) {
		x, y := descent.Lineage(a), descent.Lineage(b)
		if there, back := descent.Compare(x, y), descent.Compare(y, x); opposite[there] != back {
			t.Errorf("%s, and the other way %s", there, back)
		}
	})
}

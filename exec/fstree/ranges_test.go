package fstree

import (
	"math/rand/v2"
	"testing"
)

func bitsOf(t *testing.T, rs Ranges) (bits uint64) {
	t.Helper()
	for i, r := range rs {
		if r.From >= r.To || i > 0 && r.From <= rs[i-1].To {
			t.Fatalf("%v is no set", rs)
		}
		bits |= 1<<r.To - 1<<r.From
	}
	return bits
}

func TestRanges_AgreeWithBits(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	random := func() (rs Ranges, bits uint64) {
		var heap Heap
		for range r.IntN(1 + r.IntN(100)) {
			from := r.Int64N(60)
			to := from + 1 + r.Int64N(3)
			rs.Insert(from, to)
			heap.Add(from, to)
			bits |= 1<<to - 1<<from
		}
		if bitsOf(t, rs) != bits || bitsOf(t, heap.Take()) != bits {
			t.Fatalf("%v is not %b", rs, bits)
		}
		return rs, bits
	}
	for range 2000 {
		a, x := random()
		b, y := random()
		if bitsOf(t, a.With(b)) != x|y || bitsOf(t, a.Within(b)) != x&y || bitsOf(t, a.Without(b)) != x&^y {
			t.Fatalf("wrong for %v and %v", a, b)
		}
	}
}

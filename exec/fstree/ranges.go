package fstree

import (
	"cmp"
	"math"
	"slices"
	"sort"
)

// End lies beyond the last byte of any file.
const End = math.MaxInt64

// Range is the bytes of a file from From up to, but without, To.
type Range struct{ From, To int64 }

// Ranges is a set of bytes of a file. Its ranges ascend, and none is empty or touches another. Only Insert changes it.
type Ranges []Range

// Between returns the set of the bytes between two offsets.
func Between(from, to int64) Ranges {
	if from >= to {
		return nil
	}
	return Ranges{{from, to}}
}

// Bytes returns the size of the set.
func (rs Ranges) Bytes() (n int64) {
	for _, r := range rs {
		n += r.To - r.From
	}
	return n
}

// With returns the union.
func (rs Ranges) With(other Ranges) Ranges {
	if len(other) == 0 {
		return rs
	}
	return merge(slices.Concat(rs, other))
}

// Insert adds the bytes between two offsets, which differ.
func (rs *Ranges) Insert(from, to int64) {
	set := *rs
	first := sort.Search(len(set), func(i int) bool { return set[i].To >= from })
	end := sort.Search(len(set), func(i int) bool { return set[i].From > to })
	if first < end {
		from, to = min(from, set[first].From), max(to, set[end-1].To)
	}
	*rs = slices.Replace(set, first, end, Range{from, to})
}

// Within returns the intersection. It is fastest if other is the shorter list.
func (rs Ranges) Within(other Ranges) (both Ranges) {
	for _, o := range other {
		for _, r := range rs.overlapping(o) {
			both = append(both, Range{max(r.From, o.From), min(r.To, o.To)})
		}
	}
	return both
}

// Without returns the difference.
func (rs Ranges) Without(other Ranges) (rest Ranges) {
	for _, r := range rs {
		for _, o := range other.overlapping(r) {
			rest = append(rest, Between(r.From, o.From)...)
			r.From = o.To
		}
		rest = append(rest, Between(r.From, r.To)...)
	}
	return rest
}

func (rs Ranges) overlapping(r Range) Ranges {
	rs = rs[sort.Search(len(rs), func(i int) bool { return rs[i].To > r.From }):]
	return rs[:sort.Search(len(rs), func(i int) bool { return rs[i].From >= r.To })]
}

// merge turns a list into a set, in its own memory.
func merge(list []Range) Ranges {
	slices.SortFunc(list, func(a, b Range) int { return cmp.Compare(a.From, b.From) })
	set := list[:0]
	for _, r := range list {
		if last := len(set) - 1; last >= 0 && r.From <= set[last].To {
			set[last].To = max(set[last].To, r.To)
		} else {
			set = append(set, r)
		}
	}
	return set
}

// Heap collects ranges in any order. Its memory grows with the set, not with the number of calls.
type Heap struct {
	list []Range
	// merged is the length of the list when it last was a set.
	merged int
}

// Add adds the bytes between two offsets.
func (h *Heap) Add(from, to int64) {
	if from >= to {
		return
	}
	if h.list = append(h.list, Range{from, to}); len(h.list) > 2*h.merged+64 {
		h.list = merge(h.list)
		h.merged = len(h.list)
	}
}

// Len returns how many ranges the heap holds in memory.
func (h *Heap) Len() int { return len(h.list) }

// Take returns the set, and empties the heap.
func (h *Heap) Take() Ranges {
	set := merge(h.list)
	*h = Heap{}
	return set
}

package store

import (
	"cmp"
	"slices"
)

// SortByRank sorts by rank, then by compare. It has copies of the ranks, so that it rarely
// follows a pointer: in a long list each would miss the processor's cache.
func SortByRank[T any](all []T, rank func(T) int, compare func(a, b T) int) {
	type position struct{ rank, at int }
	before, order := slices.Clone(all), make([]position, len(all))
	for i, o := range all {
		order[i] = position{rank(o), i}
	}
	slices.SortFunc(order, func(a, b position) int {
		if a.rank != b.rank {
			return cmp.Compare(a.rank, b.rank)
		}
		return compare(before[a.at], before[b.at])
	})
	for i, p := range order {
		all[i] = before[p.at]
	}
}

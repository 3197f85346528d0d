// Package usage records what a node, its containers and its HTTP routes use, and serves that for charts.
//
// A [Recorder] reads the kernel's and the proxy's counters every 15 seconds. It adds each sample to a frame, which has
// the totals and the peaks of all series in one period. Frames of a minute, a quarter of an hour and an hour are stored
// in three ring files. For a query, each node returns its frames as they are, and the manager merges them.
package usage

import (
	"cmp"
	"maps"
	"slices"

	"skep/admin/api"
)

// This file defines the series and their columns. They are a format, because frames are stored and sent: kinds and
// columns may be appended, but never changed or reordered.

// kind is the first byte of a key.
type kind byte

const (
	kindNode kind = iota
	kindDisk
	kindService
	kindContainer
	kindRoute
	kindCount
)

// key identifies a series on one node: its kind, followed by its name.
type key string

// maxName limits the name in a key, in bytes. Longer names are cut.
const maxName = 255

func keyOf(k kind, name string) key { return key(string(rune(k)) + name[:min(len(name), maxName)]) }

func (k key) kind() kind   { return kind(k[0]) }
func (k key) name() string { return string(k[1:]) }

// column describes one value of a series.
type column struct {
	metric api.MetricName
	// unit converts the stored integers to the metric's unit.
	unit float64
	// isGauge is set for a level, such as memory. The other columns are read from counters, and shown as rates.
	isGauge bool
	// ranks is set if a high value makes a series one of the busiest.
	ranks bool
	// isOptional leaves the metric out of a reply if it was always zero.
	isOptional bool
}

// The stored units keep the integers short.
const (
	// millisecond is CPU time. One per second is 0.1 %.
	millisecond = 0.1
	kibibyte    = 1 << 10
	page        = 4 << 10
	mebibyte    = 1 << 20
	// perRequest is the count for one request, so that a peak can be below one request per second.
	perRequest = 1000
)

// layout describes the series of one kind.
type layout struct {
	name    api.SeriesKind
	columns []column
	// isSummed is set if the series of this name on all nodes are one series of the swarm.
	isSummed bool
}

// layouts is indexed by kind. A route's columns are followed by the buckets of its latency histogram.
var layouts = [kindCount]layout{
	kindNode: {name: api.SeriesNode, columns: []column{
		{metric: api.MetricCPU, unit: millisecond, ranks: true},
		{metric: api.MetricMemory, unit: page, isGauge: true, ranks: true},
		{metric: api.MetricLimit, unit: page, isGauge: true, isOptional: true},
		{metric: api.MetricWritten, unit: kibibyte, ranks: true},
		{metric: api.MetricRead, unit: kibibyte, ranks: true},
		{metric: api.MetricReceived, unit: kibibyte},
		{metric: api.MetricSent, unit: kibibyte},
		{metric: api.MetricIOWait, unit: millisecond},
		{metric: api.MetricSteal, unit: millisecond, isOptional: true},
	}},
	kindDisk: {name: api.SeriesDisk, columns: []column{
		{metric: api.MetricUsed, unit: mebibyte, isGauge: true, ranks: true},
		{metric: api.MetricLimit, unit: mebibyte, isGauge: true, isOptional: true},
	}},
	kindService:   {name: api.SeriesService, columns: containerColumns, isSummed: true},
	kindContainer: {name: api.SeriesContainer, columns: containerColumns},
	kindRoute: {name: api.SeriesRoute, isSummed: true, columns: []column{
		{metric: api.MetricRequests, unit: 1.0 / perRequest, ranks: true},
		{metric: api.MetricErrors, unit: 1.0 / perRequest, ranks: true},
	}},
}

var containerColumns = []column{
	{metric: api.MetricCPU, unit: millisecond, ranks: true},
	{metric: api.MetricMemory, unit: page, isGauge: true, ranks: true, isOptional: true},
	{metric: api.MetricLimit, unit: page, isGauge: true, isOptional: true},
	{metric: api.MetricWritten, unit: kibibyte, ranks: true},
	{metric: api.MetricRead, unit: kibibyte, ranks: true},
	{metric: api.MetricThrottled, unit: millisecond, isOptional: true},
}

// stat is one column of a series over a period.
type stat struct {
	// sum is the counter's increase, or the gauge's value times the seconds for which it had that value.
	sum uint64
	// peak is the highest rate per second, or the highest value, of any sample.
	peak uint64
}

// row has a stat for each column. Missing ones at its end are zero.
type row []stat

func (r row) at(column int) stat {
	if column < len(r) {
		return r[column]
	}
	return stat{}
}

// then returns r with the row of a later period added.
func (r row) then(later row) row {
	r = r.widened(len(later))
	for i, s := range later {
		r[i] = stat{sum: r[i].sum + s.sum, peak: max(r[i].peak, s.peak)}
	}
	return r
}

// plus returns r with the row of another object in the same period added.
func (r row) plus(other row) row {
	r = r.widened(len(other))
	for i, s := range other {
		r[i] = stat{sum: r[i].sum + s.sum, peak: r[i].peak + s.peak}
	}
	return r
}

func (r row) widened(columns int) row {
	return append(r, make(row, max(0, columns-len(r)))...)
}

// busiestFirst orders series of one kind. No single measure will do: a leak shows only in memory, and a nightly job
// only in its peak. So the leader of every measure comes first, then every runner-up, and so on.
func busiestFirst(k kind, rows map[key]row) []key {
	keys := slices.Sorted(maps.Keys(rows))
	type entry struct {
		index int
		value uint64
	}
	best := slices.Repeat([]int{len(keys)}, len(keys))
	entries := make([]entry, len(keys))
	rankBy := func(measure func(row) uint64) {
		for i, key := range keys {
			entries[i] = entry{i, measure(rows[key])}
		}
		slices.SortFunc(entries, func(a, b entry) int { return cmp.Or(cmp.Compare(b.value, a.value), a.index-b.index) })
		for rank, e := range entries {
			if e.value > 0 {
				best[e.index] = min(best[e.index], rank)
			}
		}
	}
	for i, c := range layouts[k].columns {
		if c.ranks {
			rankBy(func(r row) uint64 { return r.at(i).sum })
			rankBy(func(r row) uint64 { return r.at(i).peak })
		}
	}
	rankOf := make(map[key]int, len(keys))
	for i, key := range keys {
		rankOf[key] = best[i]
	}
	slices.SortStableFunc(keys, func(a, b key) int { return rankOf[a] - rankOf[b] })
	return keys
}

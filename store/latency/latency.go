// Package latency has a histogram of request durations. All nodes use the same fixed buckets, so their histograms can be
// added up.
package latency

import "time"

// Buckets is the number of buckets. The last one has no upper bound.
const Buckets = 16

// Bound returns the upper bound of a bucket other than the last. The bounds must never change, because nodes of
// different versions exchange histograms.
func Bound(bucket int) time.Duration {
	micros := [Buckets - 1]int64{500, 1e3, 2500, 5e3, 10e3, 25e3, 50e3, 100e3, 250e3, 500e3, 1e6, 2500e3, 5e6, 10e6, 30e6}
	return time.Duration(micros[bucket]) * time.Microsecond
}

// Histogram counts durations. Each is in one bucket.
type Histogram struct {
	Counts [Buckets]uint64
	Sum    time.Duration
}

// Observe counts a duration.
func (h *Histogram) Observe(d time.Duration) {
	bucket := 0
	for bucket < Buckets-1 && d > Bound(bucket) {
		bucket++
	}
	h.Counts[bucket]++
	h.Sum += d
}

// Add adds other to h.
func (h *Histogram) Add(other Histogram) {
	for i, n := range other.Counts {
		h.Counts[i] += n
	}
	h.Sum += other.Sum
}

// Count returns the number of durations.
func (h *Histogram) Count() (all uint64) {
	for _, n := range h.Counts {
		all += n
	}
	return all
}

// Quantile estimates a quantile, such as the median for a share of 0.5. Like Prometheus, it interpolates linearly within
// a bucket. The result is 0 for an empty histogram, and at most the highest bound.
func (h *Histogram) Quantile(share float64) time.Duration {
	rank := share * float64(h.Count())
	if rank == 0 {
		return 0
	}
	var lower time.Duration
	for i, n := range h.Counts[:Buckets-1] {
		if rank <= float64(n) {
			return lower + time.Duration(float64(Bound(i)-lower)*rank/float64(n))
		}
		rank -= float64(n)
		lower = Bound(i)
	}
	return lower
}

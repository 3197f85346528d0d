package usage

import (
	"math"
	"slices"
	"time"

	"skep/admin/api"
	"skep/store/latency"
)

// chart adds up the rows that the nodes have of one series, step by step.
type chart struct {
	key   key
	nodes []string
	// millis has the longest time that a node with a row has recorded in each step. It is 0 if there is no row.
	millis []uint64
	// means and peaks are by column and step, in stored units.
	means, peaks [][]float64
	// latencies is by step. Only a route has them.
	latencies []latency.Histogram
}

func newChart(k key, steps int) *chart {
	c := &chart{key: k, millis: make([]uint64, steps)}
	for range layouts[k.kind()].columns {
		c.means = append(c.means, make([]float64, steps))
		c.peaks = append(c.peaks, make([]float64, steps))
	}
	if k.kind() == kindRoute {
		c.latencies = make([]latency.Histogram, steps)
	}
	return c
}

// add adds the row of a node that has recorded millis of the step.
func (c *chart) add(step int, r row, millis uint64) {
	if millis == 0 {
		return
	}
	c.millis[step] = max(c.millis[step], millis)
	for column := range c.means {
		c.means[column][step] += 1000 * float64(r.at(column).sum) / float64(millis)
		c.peaks[column][step] += float64(r.at(column).peak)
	}
	if c.latencies != nil {
		for bucket := range latency.Buckets {
			c.latencies[step].Counts[bucket] += r.at(len(c.means) + bucket).sum
		}
	}
}

func (c *chart) series(q query, cover coverage) api.UsageSeries {
	l := layouts[c.key.kind()]
	s := api.UsageSeries{Kind: l.name, Name: c.key.name(), Nodes: c.nodes, Metrics: map[api.MetricName]api.UsageMetric{}}
	if c.key.kind() == kindNode {
		s.Name = c.nodes[0]
	}
	isKnown := func(step int) bool {
		// A route has no row before its first request. That means zero requests, unless a missing node has served them.
		return c.millis[step] > 0 || c.latencies != nil && cover.isComplete[step]
	}
	for i, column := range l.columns {
		if column.isOptional && slices.Max(c.peaks[i]) == 0 {
			continue
		}
		// A job has used no CPU between its runs, which lowers its mean. Its memory, or anything of a node that was down,
		// has no value then.
		weights, hasValue := cover.millis, isKnown
		if column.isGauge || c.key.kind() == kindNode {
			weights = slices.Clone(c.millis)
		}
		if column.isGauge && column.isOptional {
			// A container that has lived only between two samples has a row, but its memory was never read.
			hasValue = func(step int) bool { return c.peaks[i][step] > 0 }
			for step := range weights {
				if !hasValue(step) {
					weights[step] = 0
				}
			}
		}
		m := api.UsageMetric{Values: points(c.means[i], column.unit, hasValue), Peaks: points(c.peaks[i], column.unit, hasValue)}
		if column.metric == api.MetricLimit { // its mean would dip whenever a task restarts
			c.means[i] = c.peaks[i]
			m.Values = m.Peaks
		}
		m.Mean = rounded(weightedMean(c.means[i], weights) * column.unit)
		m.Max, m.MaxAt = highest(q, m.Peaks)
		s.Metrics[column.metric] = m
	}
	c.addPercentiles(q, s.Metrics)
	return s
}

// addPercentiles adds the latencies of a route, if a task has responded.
func (c *chart) addPercentiles(q query, metrics map[api.MetricName]api.UsageMetric) {
	var total latency.Histogram
	for _, h := range c.latencies {
		total.Add(h)
	}
	if total.Count() == 0 {
		return
	}
	hasResponses := func(step int) bool { return c.latencies[step].Count() > 0 }
	for name, share := range map[api.MetricName]float64{api.MetricP50: 0.5, api.MetricP95: 0.95, api.MetricP99: 0.99} {
		seconds := make([]float64, len(c.latencies))
		for step := range c.latencies {
			seconds[step] = c.latencies[step].Quantile(share).Seconds()
		}
		m := api.UsageMetric{Mean: rounded(total.Quantile(share).Seconds()), Values: points(seconds, 1, hasResponses)}
		m.Max, m.MaxAt = highest(q, m.Values)
		metrics[name] = m
	}
}

// points converts stored values to a metric's unit. Unknown ones become nil.
func points(stored []float64, unit float64, isKnown func(step int) bool) []*float64 {
	values := make([]float64, len(stored))
	all := make([]*float64, len(stored))
	for step := range stored {
		if isKnown(step) {
			values[step] = rounded(stored[step] * unit)
			all[step] = &values[step]
		}
	}
	return all
}

func weightedMean(values []float64, weights []uint64) float64 {
	var sum, total float64
	for i, value := range values {
		sum += value * float64(weights[i])
		total += float64(weights[i])
	}
	return sum / max(total, 1)
}

// highest returns the highest point, and the start of the first step that has it.
func highest(q query, points []*float64) (float64, time.Time) {
	best := -1
	for step, p := range points {
		if p != nil && (best < 0 || *p > *points[best]) {
			best = step
		}
	}
	if best < 0 {
		return 0, q.start(0)
	}
	return *points[best], q.start(best)
}

// rounded keeps at least four significant digits. More would only make the JSON longer.
func rounded(value float64) float64 {
	scale := 1.0
	for value > 0 && value*scale < 1000 && scale < 1e9 {
		scale *= 10
	}
	return math.Round(value*scale) / scale
}

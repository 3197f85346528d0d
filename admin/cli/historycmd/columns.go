package historycmd

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/docker/go-units"

	"skep/admin/api"
)

// table describes how the series of one kind are printed.
type table struct {
	kind     api.SeriesKind
	summary  []column
	overTime []api.MetricName
}

// column is one column of a summary.
type column struct {
	title string
	cell  func(period, api.UsageSeries) string
}

// tables returns the tables in the order in which they are printed.
func tables() []table {
	// The floors of the charts keep those of idle objects flat.
	const cpuFloor, memoryFloor, writeFloor = 10, 64 << 20, 1 << 20
	cpu := []column{mean("CPU", api.MetricCPU), peak("PEAK", api.MetricCPU), peakAt(api.MetricCPU), chart("CPU CHART", api.MetricCPU, cpuFloor)}
	memory := []column{ofLimit("PEAK MEMORY", api.MetricMemory), chart("MEMORY CHART", api.MetricMemory, memoryFloor)}
	io := []column{peak("PEAK READ", api.MetricRead), peak("PEAK WRITE", api.MetricWritten), chart("WRITE CHART", api.MetricWritten, writeFloor)}
	workload := table{
		summary:  slices.Concat(cpu, memory, io),
		overTime: []api.MetricName{api.MetricCPU, api.MetricThrottled, api.MetricMemory, api.MetricLimit, api.MetricRead, api.MetricWritten},
	}
	return []table{
		{kind: api.SeriesService, summary: workload.summary, overTime: workload.overTime},
		{kind: api.SeriesContainer, summary: workload.summary, overTime: workload.overTime},
		{
			kind: api.SeriesRoute,
			summary: []column{
				mean("REQUESTS", api.MetricRequests), chart("REQUEST CHART", api.MetricRequests, 1), errorShare(), chart("ERROR CHART", api.MetricErrors, 0.1),
				mean("P50", api.MetricP50), mean("P95", api.MetricP95), peak("WORST P95", api.MetricP95), peakAt(api.MetricP95), chart("P95 CHART", api.MetricP95, 0.05),
			},
			overTime: []api.MetricName{api.MetricRequests, api.MetricErrors, api.MetricP50, api.MetricP95, api.MetricP99},
		},
		{
			kind:    api.SeriesNode,
			summary: slices.Concat(cpu, memory, io),
			overTime: []api.MetricName{
				api.MetricCPU, api.MetricIOWait, api.MetricSteal, api.MetricMemory, api.MetricRead, api.MetricWritten, api.MetricReceived, api.MetricSent,
			},
		},
		{
			kind:     api.SeriesDisk,
			summary:  []column{ofLimit("PEAK USE", api.MetricUsed), peakAt(api.MetricUsed), change(api.MetricUsed), diskChart()},
			overTime: []api.MetricName{api.MetricUsed, api.MetricLimit},
		},
	}
}

// noValue stands for what was not measured, which is different from zero.
const noValue = "-"

// ofMetric returns a column that shows one metric, if the series has it.
func ofMetric(title string, name api.MetricName, show func(period, api.UsageMetric) string) column {
	return column{title, func(p period, s api.UsageSeries) string {
		m, ok := s.Metrics[name]
		if !ok {
			return noValue
		}
		return show(p, m)
	}}
}

func mean(title string, name api.MetricName) column {
	return ofMetric(title, name, func(_ period, m api.UsageMetric) string { return format(name, m.Mean) })
}

func peak(title string, name api.MetricName) column {
	return ofMetric(title, name, func(_ period, m api.UsageMetric) string { return format(name, m.Max) })
}

func peakAt(name api.MetricName) column {
	return ofMetric("AT", name, func(p period, m api.UsageMetric) string { return p.clock.minute(m.MaxAt) })
}

// ofLimit shows a peak, and the limit or size that it has to stay below.
func ofLimit(title string, name api.MetricName) column {
	return column{title, func(_ period, s api.UsageSeries) string {
		m, isMeasured := s.Metrics[name]
		if !isMeasured {
			return noValue
		}
		text := format(name, m.Max)
		// A limit may have been raised, and it doubles for a moment in an update that starts a task before it stops the old
		// one. The lowest that the peak fits under is the one that it came close to.
		limits := slices.DeleteFunc(known(s.Metrics[api.MetricLimit]), func(limit float64) bool { return limit < m.Max })
		if len(limits) > 0 {
			text += " / " + format(name, slices.Min(limits))
		}
		return text
	}}
}

// known returns the values of the steps that have one.
func known(m api.UsageMetric) (values []float64) {
	for _, v := range m.Values {
		if v != nil {
			values = append(values, *v)
		}
	}
	return values
}

// change shows the difference between the last step and the first.
func change(name api.MetricName) column {
	return ofMetric("CHANGE", name, func(_ period, m api.UsageMetric) string {
		values := known(m)
		if len(values) == 0 {
			return noValue
		}
		growth := values[len(values)-1] - values[0]
		if growth < 0 {
			return "-" + format(name, -growth)
		}
		return "+" + format(name, growth)
	})
}

func errorShare() column {
	return column{"ERRORS", func(_ period, s api.UsageSeries) string {
		requests := s.Metrics[api.MetricRequests].Mean
		if requests == 0 {
			return noValue
		}
		return percent(100 * s.Metrics[api.MetricErrors].Mean / requests)
	}}
}

// diskChart draws how full a disk is.
func diskChart() column {
	return column{"CHART", func(p period, s api.UsageSeries) string {
		return chart("", api.MetricUsed, max(s.Metrics[api.MetricLimit].Max, 1)).cell(p, s)
	}}
}

// chart draws peaks as bars that start at zero. The highest bar stands for the highest peak, or for floor if that is more.
func chart(title string, name api.MetricName, floor float64) column {
	const width = 12
	bars := []rune("▁▂▃▄▅▆▇█")
	return ofMetric(title, name, func(p period, m api.UsageMetric) string {
		var b strings.Builder
		for _, value := range p.peaks(m, p.groupSize(width)) {
			if value == nil {
				b.WriteRune('·')
				continue
			}
			share := min(max(*value/max(m.Max, floor), 0), 1)
			b.WriteRune(bars[int(math.Round(share*float64(len(bars)-1)))])
		}
		return b.String()
	})
}

func formatPoint(name api.MetricName, value *float64) string {
	if value == nil {
		return noValue
	}
	return format(name, *value)
}

func format(name api.MetricName, value float64) string {
	switch name {
	case api.MetricMemory, api.MetricUsed, api.MetricLimit:
		return units.BytesSize(value)
	case api.MetricRead, api.MetricWritten, api.MetricReceived, api.MetricSent:
		return units.HumanSizeWithPrecision(value, 3) + "/s"
	case api.MetricRequests, api.MetricErrors:
		return decimal(value) + "/s"
	case api.MetricP50, api.MetricP95, api.MetricP99:
		if value < 1 {
			return decimal(1000*value) + "ms"
		}
		return decimal(value) + "s"
	default:
		return percent(value)
	}
}

func percent(value float64) string { return decimal(value) + "%" }

// decimal has decimals only for small numbers, and never rounds to zero what is not zero.
func decimal(value float64) string {
	switch {
	case value == 0 || value >= 10:
		return fmt.Sprintf("%.0f", value)
	case value < 0.1:
		return "<0.1"
	}
	return fmt.Sprintf("%.1f", value)
}

package exporter

import (
	"strings"

	dto "github.com/prometheus/client_model/go"
)

// families collects the metrics of one scrape. It replaces a prometheus.Collector, whose
// registry would copy, check and sort the labels of every series at every scrape. Callers
// add each series once.
type families struct {
	list   []*dto.MetricFamily
	byName map[string]*dto.MetricFamily
}

// labelSet may be shared by many series.
type labelSet = []*dto.LabelPair

// labels takes names and values in turn. Empty values are left out, as Prometheus does.
func labels(pairs ...string) (set labelSet) {
	for i := 0; i < len(pairs); i += 2 {
		if value := strings.ToValidUTF8(pairs[i+1], "?"); value != "" {
			set = append(set, &dto.LabelPair{Name: &pairs[i], Value: &value})
		}
	}
	return set
}

func (f *families) gauge(name, help string, value float64, l labelSet) {
	f.add(name, help, dto.MetricType_GAUGE, &dto.Metric{Label: l, Gauge: &dto.Gauge{Value: &value}})
}

func (f *families) counter(name, help string, value float64, l labelSet) {
	f.add(name, help, dto.MetricType_COUNTER, &dto.Metric{Label: l, Counter: &dto.Counter{Value: &value}})
}

func (f *families) add(name, help string, kind dto.MetricType, m *dto.Metric) {
	family := f.byName[name]
	if family == nil {
		if f.byName == nil {
			f.byName = map[string]*dto.MetricFamily{}
		}
		family = &dto.MetricFamily{Name: new(name), Help: new(help), Type: new(kind)}
		f.byName[name], f.list = family, append(f.list, family)
	}
	family.Metric = append(family.Metric, m)
}

// byState adds a gauge for each of the states, also for those that count nothing.
func byState[S ~string](f *families, name, help string, counts map[S]int, states ...S) {
	for _, state := range states {
		f.gauge(name, help, float64(counts[state]), labels("state", string(state)))
	}
}

// is returns 1 for true and 0 for false.
func is(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const page = "# Performance\n\n" +
	"`make bench` writes this page. All nodes and clients share one machine with %d cores (%s). " +
	"Runs of each benchmark: %d; figures and ratios are their medians. A ratio compares with a peer " +
	"or a limit in the same run, and so depends less on the machine than a figure does.\n\n" +
	"| metric | method | figure | ratio | target | met |\n|---|---|---|---|---|---|\n%s\n" +
	"`RUNS=1 make bench` is quicker. `BENCH=Name make bench` runs benchmarks by name, also those without a target, and only prints them.\n"

// results are the values of one run, by benchmark and unit: "Boot ns/op".
type results map[string]float64

// parse reads the output of go test.
func parse(out string) results {
	r := results{}
	line := regexp.MustCompile(`(?m)^Benchmark(\S+?)(?:-\d+)?[ \t]+\d+[ \t]+(.*)$`)
	for _, m := range line.FindAllStringSubmatch(out, -1) {
		for f := strings.Fields(m[2]); len(f) > 1; f = f[2:] {
			if v, err := strconv.ParseFloat(f[0], 64); err == nil {
				r[m[1]+" "+f[1]] = v
			}
		}
	}
	return r
}

// metric is a row of the page.
type metric struct {
	name, method string
	// value names a result. Divided by scale, if there is one, it has this unit.
	value, unit string
	scale       float64
	// peerValue names the result to compare with. The target is then for the ratio.
	peer, peerValue string
	// One of these is the target.
	atMost, atLeast float64
}

func (m metric) row(runs []results) (string, error) {
	var figures, ratios []float64
	for _, r := range runs {
		for _, name := range []string{m.value, m.peerValue} {
			if _, ok := r[name]; name != "" && !ok {
				return "", fmt.Errorf("the benchmark did not report %q", name)
			}
		}
		figures = append(figures, r[m.value]/cmp.Or(m.scale, 1))
		ratios = append(ratios, r[m.value]/r[m.peerValue])
	}
	judged, ratio, unit := median(figures), "", " "+m.unit
	if m.peer != "" {
		judged, unit = median(ratios), ""
		ratio = fmt.Sprintf("%.2f of %s", judged, m.peer)
	}
	target, ok := "≤ "+number(m.atMost), judged <= m.atMost
	if m.atLeast > 0 {
		target, ok = "≥ "+number(m.atLeast), judged >= m.atLeast
	}
	met := "**no**"
	if ok {
		met = "yes"
	}
	return fmt.Sprintf("| %s | %s | %s %s | %s | %s | %s |\n", m.name, m.method, number(median(figures)), m.unit, ratio, target+unit, met), nil
}

func median(all []float64) float64 {
	slices.Sort(all)
	return (all[len(all)/2] + all[(len(all)-1)/2]) / 2
}

// number returns v with three significant digits and no exponent.
func number(v float64) string {
	rounded, _ := strconv.ParseFloat(fmt.Sprintf("%.3g", v), 64) // it is a number
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}

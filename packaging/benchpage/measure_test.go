package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A run takes hours, and only then finds that it cannot write the page.
func TestBenchmarks_GiveEveryRow(t *testing.T) {
	name := regexp.MustCompile(`^\w+`)
	for _, s := range sections() {
		for _, m := range s.metrics {
			benchmarks := slices.Concat(repeated(), single())
			inManual := func(f feltFigure) bool { return strings.HasPrefix(m.name+" | "+m.method, f.prefix) }
			if !slices.ContainsFunc(felt(), inManual) {
				benchmarks = append(benchmarks, reportOnly()...)
			}
			for _, value := range []string{m.value, m.peerValue} {
				runsIt := func(b benchmark) bool {
					return slices.ContainsFunc(strings.Split(b.pattern, "$|"), func(alternative string) bool {
						top, _, _ := strings.Cut(alternative, "$")
						return regexp.MustCompile(top + "$").MatchString("Benchmark" + name.FindString(value))
					})
				}
				if value != "" && !slices.ContainsFunc(benchmarks, runsIt) {
					t.Errorf("the row %q needs %q, and no benchmark in measure.go gives that in time", m.name, value)
				}
			}
		}
	}
}

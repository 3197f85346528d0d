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
			for _, value := range []string{m.value, m.peerValue} {
				runsIt := func(b benchmark) bool {
					return slices.ContainsFunc(strings.Split(b.pattern, "$|"), func(alternative string) bool {
						top, _, _ := strings.Cut(alternative, "$")
						return regexp.MustCompile(top + "$").MatchString("Benchmark" + name.FindString(value))
					})
				}
				if value != "" && !slices.ContainsFunc(slices.Concat(repeated(), single()), runsIt) {
					t.Errorf("the row %q needs %q, and no benchmark in measure.go gives that", m.name, value)
				}
			}
		}
	}
}

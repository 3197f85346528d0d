package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

const (
	reportFile   = "bin/bench.md"
	oneRun       = "; *one run*"
	introduction = "# Performance\n\n" +
		"`make bench` writes this page. All nodes and clients share one machine with %d cores (%s). %s " +
		"A ratio compares Skep with a peer or a physical limit in the same run, so it depends less on the machine than a figure does. " +
		"The peer called dockerd is Debian's Docker %s.\n"
	usage = "\n`RUNS=1 make bench` is quicker. `AGAIN=Name make bench` repeats some benchmarks and keeps the other results. " +
		"`BENCH=Name make bench` runs benchmarks by name, also those without a row, and only prints them.\n"
)

// section is a table of the report.
type section struct {
	title   string
	metrics []metric
}

// metric is a row of a section.
type metric struct {
	name, method string
	// value names a result. Divided by scale, if there is one, it has this unit.
	value, unit string
	scale       float64
	// peerValue names the result to compare with.
	peer, peerValue string
	// figure and ratio are the targets, if there are any.
	figure, ratio target
	// why is shown unless the row meets a target.
	why string
}

// target is a bound. The zero value is none.
type target struct {
	sign  string
	bound float64
}

func atMost(v float64) target  { return target{"≤", v} }
func atLeast(v float64) target { return target{"≥", v} }

func (t target) missed(v float64) bool {
	return t.sign == "≤" && v > t.bound || t.sign == "≥" && v < t.bound
}

// report returns all measurements, with their targets. The error names the rows that it lacks.
func (all runs) report(docker string) (string, error) {
	var page strings.Builder
	var errs []error
	method := fmt.Sprintf("Figures and ratios are medians of %d runs, unless a method says *one run*.", len(all))
	if len(all) == 1 {
		method = "Figures and ratios are from a single run, and vary somewhat from one to the next."
	}
	for _, s := range sections() {
		fmt.Fprintf(&page, "\n## %s\n\n| metric | method | figure | ratio | target | met |\n|---|---|---|---|---|---|\n", s.title)
		var reasons []string
		for _, m := range s.metrics {
			row, missed, err := m.row(all)
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", m.name, err))
				continue
			}
			page.WriteString(row)
			hasTarget := m.figure.sign != "" || m.ratio.sign != ""
			if (missed || !hasTarget) && m.why != "" && !slices.Contains(reasons, m.why) {
				reasons = append(reasons, m.why)
			}
		}
		if len(reasons) > 0 {
			fmt.Fprintf(&page, "\n- %s\n", strings.Join(reasons, "\n- "))
		}
	}
	growth, err := all.growth()
	head := fmt.Sprintf(introduction, runtime.NumCPU(), runtime.GOARCH, method, docker)
	return head + page.String() + growth + usage, errors.Join(append(errs, err)...)
}

func (m metric) row(all runs) (row string, missed bool, err error) {
	ratios, err := all.of(m.value, m.peerValue)
	if err != nil {
		return "", false, err
	}
	figures, _ := all.of(m.value, "") // as there are ratios
	figure, ratio := median(figures)/cmp.Or(m.scale, 1), median(ratios)
	missed = m.figure.missed(figure) || m.ratio.missed(ratio)
	var compared, met string
	var targets []string
	if m.peer != "" {
		compared = fmt.Sprintf("%.2f of %s", ratio, m.peer)
	}
	if m.figure.sign != "" {
		targets = append(targets, m.figure.sign+" "+number(m.figure.bound)+" "+m.unit)
	}
	if m.ratio.sign != "" {
		targets = append(targets, m.ratio.sign+" "+number(m.ratio.bound))
	}
	if len(targets) > 0 {
		met = map[bool]string{false: "yes", true: "**no**"}[missed]
	}
	if len(figures) < len(all) {
		m.method += oneRun
	}
	return tableRow(m.name, m.method, number(figure)+" "+m.unit, compared, strings.Join(targets, ", "), met), missed, nil
}

func tableRow(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// withHeadline replaces the paragraph of the README that repeats three figures.
func (all runs) withHeadline(readme []byte, docker string) ([]byte, error) {
	start, err1 := all.of("Engine/skep start-s", "Engine/dockerd start-s")
	tasks, err2 := all.of("Engine/skep tasks=100-s", "Engine/dockerd tasks=100-s")
	lost, err3 := all.of("LeaderLost s-lost-to-write", "")
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, err
	}
	paragraph := regexp.MustCompile(`(?m)^\*\*Speed\.\*\*.*$`)
	if !paragraph.Match(readme) {
		return nil, errors.New("README.md has no paragraph that begins with **Speed.**")
	}
	return paragraph.ReplaceAllLiteral(readme, fmt.Appendf(nil, "**Speed.** A container starts %s with Docker %s, and a service of 100 tasks %s with its swarm mode. "+
		"A swarm that loses its leader accepts changes again after %.1f s. [Performance](docs/performance.md) has the methods and more figures.",
		spoken(median(start)), docker, spoken(median(tasks)), median(lost))), nil
}

// spoken says a ratio of two times in words: 0.17 is "six times faster than".
func spoken(ratio float64) string {
	times, comparison := 1/ratio, "faster than"
	if ratio > 1 {
		times, comparison = ratio, "slower than"
	}
	words := []string{2: "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten"}
	switch n := int(math.Round(times)); {
	case times < 1.05:
		return "as fast as"
	case times < 2:
		return fmt.Sprintf("%.1f times %s", times, comparison)
	case n < len(words):
		return words[n] + " times " + comparison
	default:
		return fmt.Sprintf("%d times %s", n, comparison)
	}
}

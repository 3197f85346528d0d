package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"
)

// results are the outcome of a run. Each subtest counts as a test.
type results struct {
	passed  int
	failed  []string
	skipped map[skip]int
}

// skip says why a test was skipped, and which make target runs it.
type skip struct{ reason, target string }

var (
	namedTarget = regexp.MustCompile(`\bmake (test-[a-z]+|walk-sim|walk|compare|bench)\b`)
	otherKernel = regexp.MustCompile(`TestIn(UML|VM)`)
)

// newSkip takes the target from the message, if that names one. Otherwise it
// divides the tests between the targets as .ci/test does.
func newSkip(pkg, test, message string) skip {
	switch named := namedTarget.FindStringSubmatch(message); {
	case named != nil:
		return skip{reason: "belongs to a suite with its own setup", target: named[1]}
	case otherKernel.MatchString(test) || otherKernel.MatchString(message):
		return skip{reason: "boots another kernel", target: "test-nodes"}
	case pkg == "skep/packaging/boottest":
		return skip{reason: message, target: "test-image"}
	case pkg == "skep/appliance/e2e/swarmtest":
		return skip{reason: message, target: "test-nodes"}
	default:
		return skip{reason: message, target: "test-full"}
	}
}

func (r results) ok() bool {
	return len(r.failed) == 0 && (r.passed > 0 || len(r.skipped) > 0)
}

func (r results) summarise(w io.Writer) {
	skipped := r.listSkips(w)
	fmt.Fprintln(w)
	for _, name := range r.failed {
		fmt.Fprintln(w, "failed:", name)
	}
	verdict := "PASS"
	if !r.ok() {
		verdict = "FAIL"
	}
	fmt.Fprintf(w, "%s: %d tests passed, %d failed, %d skipped\n", verdict, r.passed, len(r.failed), skipped)
}

// listSkips prints a row for each reason, the most frequent first, and returns the total.
func (r results) listSkips(w io.Writer) (total int) {
	if len(r.skipped) == 0 {
		return 0
	}
	counts := map[string]int{}
	targets := map[string][]string{}
	for s, n := range r.skipped {
		total += n
		counts[s.reason] += n
		targets[s.reason] = append(targets[s.reason], strings.Fields(s.target)...)
	}
	byCount := func(a, b string) int { return cmp.Or(counts[b]-counts[a], strings.Compare(a, b)) }
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	defer table.Flush()
	fmt.Fprintln(table, "\nSKIPPED\tREASON\tRUN THEM AS ROOT WITH")
	for _, reason := range slices.SortedFunc(maps.Keys(counts), byCount) {
		slices.Sort(targets[reason])
		left := fmt.Sprintf("%7d\t%s", counts[reason], reason)
		for some := range slices.Chunk(slices.Compact(targets[reason]), 3) {
			fmt.Fprintf(table, "%s\tmake %s\n", left, strings.Join(some, " "))
			left = "\t"
		}
	}
	return total
}

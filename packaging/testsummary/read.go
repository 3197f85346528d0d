package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"skep/store/needs"
)

// event is one line of go test -json. Test is empty if the event is about a whole package.
type event struct {
	Action, Package, Test, Output string
}

// reader turns events into results.
type reader struct {
	results
	progress io.Writer
	// output has the lines of each unfinished test, by package and test name. The empty name
	// stands for the package itself.
	output map[string]map[string][]string
	// parents has the tests with subtests. Only the subtests are counted: Go reports that a test
	// has passed even if all of them were skipped.
	parents map[string]bool
}

var (
	logLine  = regexp.MustCompile(`^\s+\S+\.go:\d+: (.+)`)
	testName = regexp.MustCompile(`^(Test|Fuzz|Example)\w*\n$`)
)

func read(in io.Reader, progress io.Writer) (results, error) {
	r := reader{
		results:  results{skipped: map[skip]int{}},
		progress: progress,
		output:   map[string]map[string][]string{},
		parents:  map[string]bool{},
	}
	for events := json.NewDecoder(in); ; {
		var e event
		switch err := events.Decode(&e); {
		case errors.Is(err, io.EOF):
			// If go test was killed, some packages have no result.
			for _, pkg := range slices.Sorted(maps.Keys(r.output)) {
				r.failed = append(r.failed, pkg+" (interrupted)")
			}
			return r.results, nil
		case err != nil:
			return results{}, fmt.Errorf("read the output of go test -json: %w", err)
		}
		r.add(e)
	}
}

func (r *reader) add(e event) {
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.progress, e.Output)
	case "start":
		r.output[e.Package] = map[string][]string{}
	case "run":
		for i, c := range e.Test {
			if c == '/' {
				r.parents[e.Package+" "+e.Test[:i]] = true
			}
		}
	case "output":
		r.output[e.Package][e.Test] = append(r.output[e.Package][e.Test], e.Output)
	case "pass", "skip", "fail":
		if e.Test == "" {
			r.finishPackage(e)
		} else {
			r.finishTest(e)
		}
	}
}

func (r *reader) finishTest(e event) {
	name := e.Package + " " + e.Test
	lines := r.output[e.Package][e.Test]
	delete(r.output[e.Package], e.Test)
	switch {
	case e.Action == "fail":
		r.print(lines)
		r.fail(name, name+"/")
	case e.Action == "skip":
		r.skipped[newSkip(e.Package, e.Test, lastMessage(lines))]++
	case !r.parents[name]:
		r.passed++
	}
}

func (r *reader) finishPackage(e event) {
	output := r.output[e.Package]
	delete(r.output, e.Package)
	switch e.Action {
	case "fail":
		// A test that crashes or times out has output, but no result. The package's own lines go last.
		for _, test := range slices.Backward(slices.Sorted(maps.Keys(output))) {
			r.print(output[test])
		}
		r.fail(e.Package, e.Package+" ")
	case "pass":
		lines := output[""]
		r.countListed(e.Package, lines)
		r.print(lines[len(lines)-1:]) // "ok", the package and its time
	}
}

// fail records a failure, unless that of a part explains it. The names of parts start with prefix.
func (r *reader) fail(name, prefix string) {
	if !slices.ContainsFunc(r.failed, func(f string) bool { return strings.HasPrefix(f, prefix) }) {
		r.failed = append(r.failed, name)
	}
}

// countListed counts the tests that [needs.MissingForAll] has listed instead of running them.
func (r *reader) countListed(pkg string, lines []string) {
	reason := ""
	for _, line := range lines {
		if rest, ok := strings.CutPrefix(line, needs.SkipAllPrefix); ok {
			reason = strings.TrimSpace(rest)
		} else if reason != "" && testName.MatchString(line) {
			r.skipped[newSkip(pkg, strings.TrimSpace(line), reason)]++
		}
	}
}

func (r *reader) print(lines []string) {
	for _, line := range lines {
		if !strings.HasPrefix(line, "=== ") {
			fmt.Fprint(r.progress, line)
		}
	}
}

// lastMessage returns the first line of the last message that a test has logged.
func lastMessage(lines []string) string {
	for _, line := range slices.Backward(lines) {
		if m := logLine.FindStringSubmatch(line); m != nil {
			return m[1]
		}
	}
	return "no reason given"
}

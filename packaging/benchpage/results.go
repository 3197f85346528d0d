package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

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

// runs are the results of all runs.
type runs []results

// errMissing is wrapped by the error for a figure whose benchmark has failed, or has not run.
var errMissing = errors.New("no run has reported")

// of returns a value of each run that has it, divided by another value unless per is empty.
func (all runs) of(name, per string) (values []float64, err error) {
	for _, r := range all {
		v, ok := r[name]
		if per != "" {
			v, ok = v/r[per], ok && r[per] != 0
		}
		if ok {
			values = append(values, v)
		}
	}
	if len(values) == 0 {
		return nil, fmt.Errorf("%w %q", errMissing, strings.TrimSuffix(name+" and "+per, " and "))
	}
	return values, nil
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

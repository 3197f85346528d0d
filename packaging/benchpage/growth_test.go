package main

import (
	"strings"
	"testing"
)

func TestGrowth_SaysThatASwarmDidNotSettle(t *testing.T) {
	const line = "Benchmark" + largeSwarm + "-2 1 181.1 sessions-s"
	if got := (runs{parse(line)}).unsettled(); got != "" {
		t.Errorf("a swarm that settled: %s", got)
	}
	got := runs{parse(line + " 9442 sessions 1859 down")}.unsettled()
	if !strings.Contains(got, "9442 of 10,000 workers") || !strings.Contains(got, "1859 nodes down") {
		t.Errorf("got %q", got)
	}
}

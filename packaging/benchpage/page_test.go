package main

import "testing"

func TestRow_HasTheMediansAndTheVerdict(t *testing.T) {
	runs := []results{
		parse("cpu: x\nBenchmarkA/n=1-2 \t 5\t 1000000 ns/op\t 123456 ops/s\nBenchmarkB-2 \t 5\t 4000000 ns/op\nPASS\n"),
		parse("BenchmarkA/n=1 \t 5\t 2000000 ns/op\t 1 ops/s\nBenchmarkB \t 5\t 1000000 ns/op\n"),
		parse("BenchmarkA/n=1-16 \t 5\t 9000000 ns/op\t 999999 ops/s\nBenchmarkB-16 \t 5\t 6000000 ns/op\n"),
	}
	for want, m := range map[string]metric{
		"| a | b | 2 ms |  | ≤ 2 ms | yes |\n":              {value: "A/n=1 ns/op", scale: 1e6, unit: "ms", atMost: 2},
		"| a | b | 2 ms | 1.50 of B | ≤ 1 | **no** |\n":     {value: "A/n=1 ns/op", scale: 1e6, unit: "ms", peer: "B", peerValue: "B ns/op", atMost: 1},
		"| a | b | 123000 /s |  | ≥ 200000 /s | **no** |\n": {value: "A/n=1 ops/s", unit: "/s", atLeast: 2e5},
	} {
		m.name, m.method = "a", "b"
		if got, err := m.row(runs); got != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
	if got, err := (metric{value: "Skipped ns/op", atMost: 1}).row(runs); err == nil {
		t.Errorf("a benchmark that did not run has the row %q", got)
	}
}

package main

import (
	"strings"
	"testing"
)

func TestRow_HasTheMediansAndTheVerdict(t *testing.T) {
	all := runs{
		parse("cpu: x\nBenchmarkA/n=1-2 \t 5\t 1000000 ns/op\t 123456 ops/s\nBenchmarkB-2 \t 5\t 4000000 ns/op\t 1 failed\nPASS\n"),
		parse("BenchmarkA/n=1 \t 5\t 2000000 ns/op\t 1 ops/s\nBenchmarkB \t 5\t 1000000 ns/op\n"),
		parse("BenchmarkA/n=1-16 \t 5\t 9000000 ns/op\t 999999 ops/s\nBenchmarkB-16 \t 5\t 6000000 ns/op\n"),
	}
	for want, m := range map[string]metric{
		"| a | b | 2 ms |  | ≤ 2 ms | yes |\n":                       {value: "A/n=1 ns/op", scale: 1e6, unit: "ms", figure: atMost(2)},
		"| a | b | 2 ms | 1.50 of B | ≤ 1 | **no** |\n":              {value: "A/n=1 ns/op", scale: 1e6, unit: "ms", peer: "B", peerValue: "B ns/op", ratio: atMost(1)},
		"| a | b | 123000 /s |  | ≥ 200000 /s | **no** |\n":          {value: "A/n=1 ops/s", unit: "/s", figure: atLeast(2e5)},
		"| a | b; *one run* | 1 failed |  | ≤ 0 failed | **no** |\n": {value: "B failed", unit: "failed", figure: atMost(0)},
		"| a | b | 4 ms |  |  |  |\n":                                {value: "B ns/op", scale: 1e6, unit: "ms"},
	} {
		m.name, m.method = "a", "b"
		if got, _, err := m.row(all); got != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
	if got, _, err := (metric{value: "Skipped ns/op"}).row(all); err == nil {
		t.Errorf("a benchmark that did not run has the row %q", got)
	}
}

func TestReport_LacksOnlyTheRowsOfAFailedBenchmark(t *testing.T) {
	report, err := runs{{"WorkerLost ns/op": 5e9}}.report("26.1")
	if !strings.Contains(report, "| worker lost |") || strings.Contains(report, "| failover |") {
		t.Errorf("the report is:\n%s", report)
	}
	if err == nil || !strings.Contains(err.Error(), "failover: no run has reported") {
		t.Errorf("the error is %v", err)
	}
}

func TestSeries_HasTheExponents(t *testing.T) {
	all := runs{{"S s": 2, "M s": 20, "L s": 2000}}
	got, err := series{"a", []string{"S ", "M ", "L "}, "s", "s", 1}.row(all)
	if want := "| a | 2 s | 20 s | 2000 s | 1.00, 2.00 |\n"; got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestSpoken_SaysARatioInWords(t *testing.T) {
	for ratio, want := range map[float64]string{
		0.17: "six times faster than",
		0.05: "20 times faster than",
		0.7:  "1.4 times faster than",
		1:    "as fast as",
		3:    "three times slower than",
	} {
		if got := spoken(ratio); got != want {
			t.Errorf("%v: got %q, want %q", ratio, got, want)
		}
	}
}

package latency_test

import (
	"fmt"
	"testing"
	"time"

	"skep/store/latency"
)

func TestHistogram_EstimatesQuantilesOfSeveralNodes(t *testing.T) {
	var quick, slow latency.Histogram
	for range 90 {
		quick.Observe(7 * time.Millisecond)
	}
	for range 10 {
		slow.Observe(time.Hour)
	}
	quick.Add(slow)
	if got := fmt.Sprint(quick.Quantile(0.45), quick.Quantile(0.95), new(latency.Histogram).Quantile(0.5)); got != "7.5ms 30s 0s" {
		t.Error(got)
	}
}

package pace_test

import (
	"math"
	"slices"
	"testing"
	"time"

	"skep/store/pace"
)

func TestBackoff_DoublesUpToItsMaximum(t *testing.T) {
	b := pace.Backoff{First: time.Second, Max: 5 * time.Second}
	got := []time.Duration{b.Next(), b.Next(), b.Next(), b.Next(), b.After(math.MaxInt)}
	b.Reset()
	got = append(got, b.Next())
	want := []time.Duration{time.Second, 2 * time.Second, 4 * time.Second, 5 * time.Second, 5 * time.Second, time.Second}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

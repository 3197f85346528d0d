package builder_test

import (
	"strings"
	"testing"
)

func TestBuild_FailsAndCachesNothingIfAStepLosesAProcessButExitsWithZero(t *testing.T) {
	b := newFixture(t)
	const dockerfile = "FROM scratch\nRUN make -j4 & wait"
	b.runs.oomKilled = true
	if got := b.build(t, "Dockerfile", dockerfile); !strings.Contains(got, "The node ran out of memory") {
		t.Errorf("the build has returned %s", got)
	}
	b.runs.oomKilled = false
	if got := b.build(t, "Dockerfile", dockerfile); strings.Contains(got, "memory") || b.runs.count.Load() != 2 {
		t.Errorf("the step has run %d times, and the second build has returned %s", b.runs.count.Load(), got)
	}
}

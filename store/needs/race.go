package needs

import (
	"runtime/debug"
	"slices"
	"testing"
)

// Race tells whether this program was built with the race detector.
func Race() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// NoRace ends a test that cannot hold under the race detector, and says why. It skips in no
// other build, so another target runs the test.
func NoRace(tb testing.TB, why string) {
	tb.Helper()
	if Race() {
		tb.Skip("not under the race detector: " + why)
	}
}

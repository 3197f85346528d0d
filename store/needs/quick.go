package needs

import (
	"flag"
	"slices"
	"strings"
	"testing"
)

const tooLong = "takes too long for a quick run"

// Quick reports whether nobody has asked for more than the quick tests. A make target asks with
// SKEP_TEST_ALL. A developer asks by selecting tests, as with -run, or with a flag that the tests
// define, such as -seeds: it would be misleading to answer either with "ok" and a skip.
func Quick() bool {
	asked := All()
	flag.Visit(func(f *flag.Flag) {
		selects := slices.Contains([]string{"test.run", "test.bench", "test.fuzz"}, f.Name)
		definedByTests := !strings.HasPrefix(f.Name, "test.")
		asked = asked || selects || definedByTests
	})
	return !asked
}

// Short reports whether a test should use its short form, with fewer seeds or rounds.
func Short() bool { return Quick() || testing.Short() }

// Slow skips a test in a quick run. Use it for a test that takes more than about a second.
func Slow(tb testing.TB) {
	tb.Helper()
	if Quick() {
		tb.Skip(tooLong)
	}
}

// Long is [Slow] for a test that is also too long for the race detector, which runs with -short.
func Long(tb testing.TB) {
	tb.Helper()
	if Short() {
		tb.Skip(tooLong)
	}
}

// Modules skips a test in a quick run if it needs optional parts of the kernel, such as veth, VXLAN
// or nftables. Containers and small VMs often do not have them, or cannot load them.
func Modules(tb testing.TB) {
	tb.Helper()
	if Quick() {
		tb.Skip("needs kernel modules, such as VXLAN")
	}
}

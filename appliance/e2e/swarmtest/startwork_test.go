package swarmtest

import (
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// Every command pays for the initialisation of all packages in the binary. The usual cause of growth is a
// regular expression in a package's variable: one with a count such as {1,199} takes thousands of allocations.
func TestBinary_InitialisesLittle(t *testing.T) {
	t.Parallel()
	const maxPerOwnPackage, maxTotal = 750, 46000
	cmd := exec.CommandContext(t.Context(), nodeBinary(t), "--version")
	cmd.Env = []string{"GODEBUG=inittrace=1", "HOME=" + t.TempDir()}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	total := 0
	for _, m := range regexp.MustCompile(`(?m)^init (\S+) .* (\d+) allocs$`).FindAllStringSubmatch(string(out), -1) {
		allocs, _ := strconv.Atoi(m[2])
		total += allocs
		if strings.HasPrefix(m[1], "skep/") && allocs > maxPerOwnPackage {
			t.Errorf("%s allocates %d times before main; want at most %d: use sync.OnceValue", m[1], allocs, maxPerOwnPackage)
		}
	}
	if total == 0 || total > maxTotal {
		t.Errorf("all packages allocate %d times before main; want 1 to %d:\n%s", total, maxTotal, out)
	}
}

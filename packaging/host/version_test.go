package host_test

import (
	"os/exec"
	"strings"
	"testing"

	"skep/store/needs"
)

func TestVersion_OrdersPackages(t *testing.T) {
	dpkg := needs.Program(t, "dpkg")
	const early, late = "1800000000", "1800000001"
	packaged := func(version, seconds string) string {
		return strings.Join(strings.Fields(output(t, "./version", version, seconds)), "-")
	}
	ascending := []string{
		"0~20261229120000.b7c84e69", // the form of the releases that are named by their commit
		packaged("88d7017", late),
		packaged("1.0.0-rc1", late),
		packaged("1.0.0", early),
		packaged("1.0.0", late),
		packaged("1.0.0-2", early),
		packaged("v1.0.1", early),
	}
	for i, newer := range ascending[1:] {
		if err := exec.CommandContext(t.Context(), dpkg, "--compare-versions", ascending[i], "lt", newer).Run(); err != nil {
			t.Errorf("%s does not replace %s: %v", newer, ascending[i], err)
		}
	}
}

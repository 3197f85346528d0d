package nodeadd

import (
	"strings"
	"testing"
)

func TestUnfit_RefusesAnOldKernel(t *testing.T) {
	for lines, isRefused := range map[string]bool{
		"kernel 5.4.0-216-generic":          true,
		"kernel 4.18.0-553.el8_10":          true,
		"kernel 4.18.0-553.el8_10\nrunning": false,
		"kernel 5.6.0":                      false,
		"kernel 5.10.0-36-amd64":            false,
		"kernel 6.1.0":                      false,
	} {
		reasons := parseSurvey("system Linux\ntool systemd\n" + lines).unfit()
		if got := strings.Contains(strings.Join(reasons, ""), "5.6 or later"); got != isRefused {
			t.Errorf("%q: got %q", lines, reasons)
		}
	}
}

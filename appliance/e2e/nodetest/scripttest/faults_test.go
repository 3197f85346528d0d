package scripttest_test

import (
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest/scripttest"
)

func TestCheckFaults_WantsBothHalves(t *testing.T) {
	for script, want := range map[string]string{
		"swarm m1; on m1 docker ps":                                    "",
		"poweroff w1; named m1 w1; boot w1; well":                      "",
		"poweroff w1; boot w2; named m1 w1; on w1 node start; well":    "",
		"cut m1 m2; cut m3 m2; named m1 m2; heal; well":                "",
		"freeze w1; unnamed 'it is too short'; thaw w1; well":          "",
		"poweroff w1; named m1 w1; unrepaired 'it stays off here'":     "",
		"# poweroff w1; -- file --; poweroff w1":                       "",
		"poweroff w1; boot w1; named m1 w1; well":                      "line 2",
		"each m1,m2 node kill; boot m2":                                "line 2",
		"[encrypts] takes 1s on w1 wreck links; well":                  "want `named`",
		"partition w1; ! named m1 w1; heal":                            "want `named`",
		"node start; node kill; node start; well; node stop":           "",
		"node start; node kill; node launch; node stop":                "line 4",
		"node start; node stop; node start":                            "want `well`",
		"fill w1":                                                      "want `named`",
		"poweroff w1; unrepaired 'it stays off here'":                  "want `named`",
		"jump w1 1h; named m1 w1; setclock w1":                         "want `well`",
		"freeze w1; named m1 w1; thaw w1; freeze w2; named m1 w; well": "line 4",
		"freeze w1; unnamed; thaw w1; well":                            "want a reason",
	} {
		err := scripttest.CheckFaults(strings.ReplaceAll(script, "; ", "\n"))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", script, err, want)
		}
	}
}

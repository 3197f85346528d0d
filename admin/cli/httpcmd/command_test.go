package httpcmd

import (
	"strings"
	"testing"

	"skep/admin/api"
)

func TestOptionsInUse_SayWhatATrustedProxyMustDo(t *testing.T) {
	got := optionsInUse(&api.HTTPSettings{Trusted: []string{"10.0.0.2/32"}})
	if !strings.Contains(got, "10.0.0.2/32") || !strings.Contains(got, "--proxy-protocol") {
		t.Errorf("got %q", got)
	}
}

func TestWhereItRuns_ClaimsNoPortThatIsTaken(t *testing.T) {
	got := whereItRuns([]api.HTTPNode{{Name: "m1", Up: true, Fault: "port 80 is in use"}, {Name: "w1", Up: true}})
	if !strings.Contains(got, "on m1, port 80 is in use") || !strings.Contains(got, "80 and 443 on w1.") {
		t.Errorf("got %q", got)
	}
}

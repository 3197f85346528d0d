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

func TestWhereItIsBlocked_NamesTheCommandForTheProxysPorts(t *testing.T) {
	got := whereItIsBlocked([]api.Port{
		{Port: 443, Protocol: "tcp", Owner: api.OwnerProxy, Nodes: []string{"m1"}, Hint: "ufw allow 443/tcp"},
		{Port: 5432, Protocol: "tcp", Owner: "service db", Nodes: []string{"m1"}},
	})
	if !strings.Contains(got, "m1 blocks port 443/tcp") || !strings.HasSuffix(got, "ufw allow 443/tcp\n") {
		t.Errorf("got %q", got)
	}
}

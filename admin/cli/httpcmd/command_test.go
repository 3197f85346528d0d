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

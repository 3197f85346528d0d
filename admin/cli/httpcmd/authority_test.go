package httpcmd

import (
	"strings"
	"testing"

	"skep/admin/api"
)

func TestIgnored_NamesWhatAnEarlierServerHasSkipped(t *testing.T) {
	on := api.HTTPChange{Binding: &api.ACMEBinding{KeyID: "k"}, Balancers: &[]string{"10.0.0.1"}, HealthPath: new("/up"), LogSize: new(int64(1 << 20))}
	off := api.HTTPChange{Binding: &api.ACMEBinding{}, Balancers: &[]string{}, HealthPath: new(""), LogSize: new(int64(0))}
	all := api.HTTPSettings{KeyID: "k", Balancers: []string{"10.0.0.1/32"}, HealthPath: "/up", LogSize: 1 << 20}
	for name, c := range map[string]struct {
		change   api.HTTPChange
		settings api.HTTPSettings
		want     string
	}{
		"skipped":    {change: on, want: "--eab-kid --proxy-protocol --health-path --access-log"},
		"applied":    {change: on, settings: all},
		"turned off": {change: off},
		"left out":   {settings: all},
	} {
		if got := strings.Join(ignored(c.change, c.settings), " "); got != c.want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

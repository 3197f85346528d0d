package containers

import (
	"net/netip"
	"testing"

	"skep/appliance/base"
)

func TestPlanResolvConf(t *testing.T) {
	const node = "nameserver 127.0.0.53\nnameserver 10.0.0.1\ndomain lan\noptions rotate\noptions timeout:1\n"
	host, bridge := base.Attachment{}, base.Attachment{Namespace: "own"}
	named := base.Attachment{Namespace: "own", Nameserver: []string{"127.0.0.11"}, Overlays: []base.OverlayAttachment{{}}}
	user := base.ResolverConfig{Nameservers: []netip.Addr{netip.MustParseAddr("10.0.0.9")}, Search: []string{"."}, Options: []string{"ndots:2"}}
	for _, tt := range []struct {
		at   base.Attachment
		user base.ResolverConfig
		want string
	}{
		{at: host, want: "nameserver 127.0.0.53\nnameserver 10.0.0.1\nsearch lan\noptions rotate timeout:1\n"},
		{at: bridge, want: "nameserver 10.0.0.1\nsearch lan\noptions rotate timeout:1\n"},
		{at: named, want: "nameserver 127.0.0.11\nsearch lan\noptions rotate timeout:1 ndots:0\n"},
		{at: bridge, user: user, want: "nameserver 10.0.0.9\noptions ndots:2\n"},
		{at: named, user: user, want: "nameserver 127.0.0.11\noptions ndots:2\n"},
	} {
		if got := string(planResolvConf(parseResolvConf(node), tt.user, tt.at).text()); got != tt.want {
			t.Errorf("got\n%swant\n%s", got, tt.want)
		}
	}
}

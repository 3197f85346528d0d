package netconf

import (
	"net/netip"
	"testing"

	"skep/net/endpoint"
)

func TestPlanResolvConf(t *testing.T) {
	const node = "nameserver 127.0.0.53\nnameserver 10.0.0.1\ndomain lan\noptions rotate\noptions timeout:1\n"
	host, bridge := endpoint.Attachment{}, endpoint.Attachment{Namespace: "own"}
	named := endpoint.Attachment{Namespace: "own", Nameserver: []string{"127.0.0.11"}, Overlays: []endpoint.OverlayAttachment{{}}}
	user := endpoint.ResolverConfig{Nameservers: []netip.Addr{netip.MustParseAddr("10.0.0.9")}, Search: []string{"."}, Options: []string{"ndots:2"}}
	for _, tt := range []struct {
		at   endpoint.Attachment
		user endpoint.ResolverConfig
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

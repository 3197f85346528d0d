package engine_test

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/network"

	"skep/admin/engine"
	"skep/admin/engine/swarmstate"
)

// oneOverlay is what a worker knows of the swarm's networks.
type oneOverlay struct{}

func (oneOverlay) Overlays() []network.Inspect {
	return []network.Inspect{{Network: network.Network{ID: "frontid", Name: "front", Scope: "swarm", Peers: []network.PeerInfo{{Name: "w1"}}}}}
}

func (oneOverlay) OverlayServices(string) map[string]network.ServiceInfo {
	return map[string]network.ServiceInfo{"web": {}}
}

func TestNetworks_AWorkerShowsItsOverlaysAndLeavesThemToManagers(t *testing.T) {
	n := newNodeWith(t, func(c *engine.Config) { c.Overlays = oneOverlay{} })
	for _, tt := range []struct {
		request, body string
		status        int
		want          string
	}{
		{request: "GET /networks", status: 200, want: `"Name":"front"`},
		{request: "GET /networks/frontid", status: 200, want: `"Name":"` + swarmstate.NodeTag("w1")},
		{request: "GET /networks/front?verbose=1&scope=swarm", status: 200, want: `"web"`},
		{request: "DELETE /networks/front", status: 503, want: "not a swarm manager"},
		{request: "POST /networks/create", body: `{"Name":"front"}`, status: 409, want: "already exists"},
	} {
		if status, text := n.call(t, tt.request, tt.body); status != tt.status || !strings.Contains(text, tt.want) {
			t.Errorf("%s: %d %s", tt.request, status, text)
		}
	}
}

package oscmd

import (
	"context"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
)

// manager answers what withLock asks.
type manager struct {
	client.APIClient
	state    swarm.LocalNodeState
	autolock bool
	role     swarm.NodeRole
}

func (m manager) Ping(context.Context, client.PingOptions) (client.PingResult, error) {
	return client.PingResult{SwarmStatus: &client.SwarmStatus{NodeState: m.state}}, nil
}

func (m manager) SwarmInspect(context.Context, client.SwarmInspectOptions) (r client.SwarmInspectResult, _ error) {
	r.Swarm.Spec.EncryptionConfig.AutoLockManagers = m.autolock
	return r, nil
}

func (m manager) NodeInspect(context.Context, string, client.NodeInspectOptions) (r client.NodeInspectResult, _ error) {
	r.Node.Spec.Role, r.Node.Status.Addr = m.role, "10.0.0.2"
	return r, nil
}

func TestUpdate_SaysThatAManagerWaitsForItsKey(t *testing.T) {
	for _, tt := range []struct {
		server manager
		want   string
	}{
		{manager{state: "locked"}, "the node is waiting for its unlock key: run 'skep swarm unlock'"},
		{manager{state: "active", autolock: true, role: "manager"}, "-H tcp://10.0.0.2:2376"},
		{manager{state: "active", autolock: true, role: "worker"}, "unchanged"},
		{manager{state: "active", role: "manager"}, "unchanged"},
	} {
		got := withLock(t.Context(), tt.server, RollingStep{Action: RollingWait, Node: RollingNode{ID: "n2"}, Reason: "unchanged"})
		if !strings.Contains(got.Reason, tt.want) {
			t.Errorf("%+v: got %q", tt.server, got.Reason)
		}
	}
}

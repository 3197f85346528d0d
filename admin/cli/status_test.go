package cli_test

import (
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"

	"skep/admin/cli"
	"skep/admin/problems"
	"skep/store/object"
)

func TestRun_StatusDoesNotCountTasksOfUnknownNodesAsRunning(t *testing.T) {
	now := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	running := swarm.TaskStatus{State: swarm.TaskStateRunning}
	serveAPI(t, map[string]any{
		"/info": system.Info{SystemTime: now.Format(time.RFC3339Nano), Swarm: swarm.Info{LocalNodeState: swarm.LocalNodeStateActive, ControlAvailable: true}},
		"/nodes": []swarm.Node{
			{ID: "m", Status: swarm.NodeStatus{State: swarm.NodeStateReady}},
			{ID: "w", Status: swarm.NodeStatus{State: swarm.NodeStateUnknown}, Meta: swarm.Meta{UpdatedAt: now.Add(-12 * time.Second)}},
		},
		"/services":      []swarm.Service{{ID: "s", ServiceStatus: &swarm.ServiceStatus{RunningTasks: 2, DesiredTasks: 2}}},
		"/tasks":         []swarm.Task{{ServiceID: "s", NodeID: "m", Status: running}, {ServiceID: "s", NodeID: "w", Status: running}},
		"/skep/networks": object.NetworkHealth{},
		"/skep/problems": []problems.Problem{},
	})
	if got := run(t, cli.Config{}, "status"); !strings.Contains(got.out, " 1/2, 1 unknown for 12s") {
		t.Errorf("got %s%s", got.out, got.stderr)
	}
	if got := run(t, cli.Config{}, "status", "--format", "json"); !strings.Contains(got.out, `"RunningTasks": 1`) || !strings.Contains(got.out, `"UnknownTasks": 1`) {
		t.Errorf("got %s%s", got.out, got.stderr)
	}
}

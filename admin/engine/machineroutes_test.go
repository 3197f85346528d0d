package engine_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine"
	"skep/store"
	"skep/store/ident"
	"skep/store/object"
)

func TestMachineRoutes_AreServedOnlyToTheirCallers(t *testing.T) {
	n := newNodeWith(t, func(c *engine.Config) {
		for name, callers := range map[string]api.Callers{
			"anyone": api.AnyCaller, "trusted": api.TrustedCallers, "clients": api.ClientCallers, "managers": api.ManagerCallers,
		} {
			c.MachineRoutes = append(c.MachineRoutes, api.Route{
				Pattern: "GET /test/" + name, Role: admin.Admin, Callers: callers,
				Handle: func(http.ResponseWriter, *http.Request) error { return nil },
			})
		}
	})
	for want, routes := range map[string][]admin.Route{"anyone clients trusted": n.api.Routes(), "anyone managers trusted": n.api.PeerRoutes()} {
		var got []string
		for _, r := range routes {
			if name, ok := strings.CutPrefix(r.Pattern, "GET /test/"); ok {
				got = append(got, name)
			}
		}
		if slices.Sort(got); strings.Join(got, " ") != want {
			t.Errorf("got %q; want %s", got, want)
		}
	}
}

func TestRemote_ANameMeansTheTaskThatRuns(t *testing.T) {
	p := newPair(t)
	p.members.store.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Task{
			ID: ident.NewID(), ServiceID: p.task.ServiceID, Slot: 1, NodeID: p.task.NodeID, DesiredState: swarm.TaskStateShutdown,
			Status: swarm.TaskStatus{State: swarm.TaskStateFailed, ContainerStatus: &swarm.ContainerStatus{ContainerID: strings.Repeat("0", 64)}},
		})
	})
	for ref, want := range map[string]int{"web": 200, "web.1": 200, p.task.ID: 200, p.task.ID[:12]: 200, "web.2": 404, "we": 404} {
		status, text := p.near.call(t, "GET /containers/"+ref+"/json", "", "Skep-Tasks", "1")
		if status != want || want == 200 && !strings.Contains(text, p.box.id) {
			t.Errorf("%s: %d %s", ref, status, text)
		}
	}
}

package dashboard_test

import (
	"net/http"
	"testing"

	"skep/admin"
	"skep/admin/api"
	"skep/store"
)

// forecastRoutes say of every node that a database would wait for it.
func (m *manager) forecastRoutes() []api.Route {
	loss := func(id string) api.NodeLoss {
		return api.NodeLoss{
			NodeID: id, Outcome: api.Waits, Unaffected: []string{"web"},
			Effects: []api.LossEffect{{Type: "service", Name: "db", Outcome: api.Waits, Reason: "volume pg has no copy"}},
			Data:    []api.LostData{{Type: "volume", Name: "pg", Lost: "all of it"}},
		}
	}
	return []api.Route{
		{Pattern: "GET /skep/nodes/{id}/if-lost", Role: admin.Viewer, Handle: func(w http.ResponseWriter, r *http.Request) error {
			return api.Reply(w, loss(r.PathValue("id")))
		}},
		{Pattern: "GET /skep/if-lost", Role: admin.Viewer, Handle: func(w http.ResponseWriter, _ *http.Request) error {
			var all []api.NodeLoss
			for n := range m.state.Snapshot().Nodes.All() {
				all = append(all, loss(n.ID))
			}
			return api.Reply(w, all)
		}},
	}
}

func TestPage_ShowsWhatTheLossOfANodeWouldDo(t *testing.T) {
	t.Parallel()
	m := newManager(t)
	m.state.Write(t, func(tx *store.Tx) {
		tx.Create(newNode("node-00"))
		tx.Create(newNode("node-01"))
	})
	m.addService(t, newSpec("db", "shop"), must(m.state.Snapshot().Nodes.Find("node-00")).ID)
	b := newBrowser(t, m.URL)
	b.see(".node .if-lost", "needs action data lost")
	b.look("if-lost-cards")
	b.press(".if-lost", "")
	b.see("tr", "data lostvolume pgall of it", "needs actionservice dbvolume pg has no copy")
	b.look("if-lost")
}

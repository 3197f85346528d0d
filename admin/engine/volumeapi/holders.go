package volumeapi

import (
	"context"
	"net/http"
	"slices"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/volumes"
)

// listHolders replies with the nodes that have a local volume of each name in the query. It asks every node. A node
// that is down, too old or does not answer is listed as unheard. For such a node the reply has only the volumes that
// removed services are recorded to have left there.
func (a *API) listHolders(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, a.Holders(r.Context(), s, r.URL.Query()["name"]))
}

// Holders asks the nodes which of them have local volumes with these names.
func (a *API) Holders(ctx context.Context, s *store.Snapshot, names []string) api.VolumeHolders {
	local, unheard := a.localOnAll(ctx, s)
	reply := api.VolumeHolders{Nodes: map[string][]string{}, Unheard: unheard}
	for n := range s.Nodes.All() {
		for _, name := range names {
			_, reported := local[n.ID][name]
			recorded := local[n.ID] == nil && slices.Contains(homes.Marked(n), name)
			if reported || recorded {
				reply.Nodes[name] = append(reply.Nodes[name], n.ID)
			}
		}
	}
	return reply
}

// localOnAll returns the local volumes of each node, and the nodes that are down or do not answer.
func (ed *Editor) localOnAll(ctx context.Context, s *store.Snapshot) (local map[string]map[string]localVolume, unheard []string) {
	answers := remote.Each(slices.Collect(s.Nodes.All()), func(n *object.Node) (map[string]localVolume, error) {
		if !volumes.Up(s, n.ID) {
			return nil, remote.ErrNoAnswer
		}
		return ed.localOn(ctx, s, n.ID)
	})
	local = map[string]map[string]localVolume{}
	for _, answer := range answers {
		if answer.Value == nil {
			unheard = append(unheard, answer.Node.ID)
		} else {
			local[answer.Node.ID] = answer.Value
		}
	}
	return local, unheard
}

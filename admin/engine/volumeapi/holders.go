package volumeapi

import (
	"context"
	"net/http"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/homes"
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
	reply := api.VolumeHolders{Nodes: map[string][]string{}}
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(parallel)
	for n := range s.Nodes.All() {
		g.Go(func() error {
			var local map[string]localVolume // stays nil if the node does not answer
			if volumes.Up(s, n.ID) && hasVolumes(n) {
				local, _ = a.localOn(ctx, s, n.ID) // an error leaves local nil
			}
			mu.Lock()
			defer mu.Unlock()
			if local == nil {
				reply.Unheard = append(reply.Unheard, n.ID)
			}
			for _, name := range names {
				_, reported := local[name]
				recorded := local == nil && slices.Contains(homes.Marked(n), name)
				if reported || recorded {
					reply.Nodes[name] = append(reply.Nodes[name], n.ID)
				}
			}
			return nil
		})
	}
	_ = g.Wait() // none fails
	return reply
}

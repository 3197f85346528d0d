package stackplan

import (
	"context"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/volume"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/stackstate"
	"skep/admin/engine/swarmapi"
	"skep/store"
	"skep/store/errkind"
	"skep/store/volumes"
)

// An image can declare paths with VOLUME, where its program keeps data. Docker Compose preserves that data across
// updates, so the translation of a Compose file has to know these paths. The command line asks for them at a route;
// when the manager translates a file itself, it gets them through swarmFor.

// imageVolumes replies with the paths that an image declares with VOLUME.
func (a *API) imageVolumes(w http.ResponseWriter, r *http.Request) error {
	auth, err := httpapi.RegistryAuth(r)
	if err != nil {
		return err
	}
	paths, err := a.declaredVolumes(r.Context(), httpapi.Param(r, "image"), auth)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, httpapi.Listed(paths))
}

func (a *API) declaredVolumes(ctx context.Context, image string, auth *registry.AuthConfig) ([]string, error) {
	if a.Services.DeclaredVolumes == nil {
		return nil, errkind.Errorf(errdefs.ErrNotImplemented, "this server cannot inspect images")
	}
	ctx, cancel := context.WithTimeout(ctx, swarmapi.LookupTimeout)
	defer cancel()
	return a.Services.DeclaredVolumes(ctx, image, auth)
}

// swarmFor returns the facts about the swarm that the translation of the Compose file of the stack name depends on.
func (a *API) swarmFor(ctx context.Context, s *store.Snapshot, name string, logins api.RegistryLogins) *api.StackSwarm {
	known := &api.StackSwarm{Services: stackstate.StackSpecs(s, name), Decided: stackstate.Decisions(s, name)}
	known.ImageVolumes = func(image string) ([]string, error) { return a.declaredVolumes(ctx, image, logins.For(image)) }
	known.LastFile = func() string { return s.StackFile(name) }
	known.HasVolume = func(name string) (ofSwarm, local bool) {
		return volumes.Named(s, name) != nil, len(known.Holders([]string{name}).Nodes) > 0
	}
	known.Holders = func(names []string) api.VolumeHolders { return a.Volumes.Holders(ctx, s, names) }
	for v := range s.Volumes.All() {
		known.Volumes = append(known.Volumes, volume.Volume{Name: v.Name, Labels: v.Labels, Options: v.Options})
	}
	for n := range s.Nodes.All() {
		known.Nodes = append(known.Nodes, n.Node)
	}
	return known
}

package swarmapi

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/custody"
	"skep/store/object"
)

func (a *API) configRoutes() []admin.Route {
	p := a.configPayloads()
	// Clients do not escape the slash in the name of a record.
	record := func(h httpapi.Handler) httpapi.Handler {
		return func(w http.ResponseWriter, r *http.Request) error {
			r.SetPathValue("id", object.PoolPrefix+r.PathValue("name"))
			return h(w, r)
		}
	}
	return append(p.routes(),
		a.Router.Read("GET /configs/pool/{name}", record(p.inspect)),
		a.Router.Write(admin.Operator, "POST /configs/pool/{name}/update", record(p.update)),
		a.Router.Write(admin.Operator, "DELETE /configs/pool/{name}", record(p.remove)))
}

func (a *API) configPayloads() payloads[*object.Config, swarm.ConfigSpec] {
	return payloads[*object.Config, swarm.ConfigSpec]{
		api: a, path: "/configs", kind: "config",
		table: func(s *store.Snapshot) *store.Table[*object.Config] { return s.Configs },
		all:   allConfigs, find: findConfig, stored: storedConfig,
		spec: func(o *object.Config) *swarm.ConfigSpec { return &o.Spec },
		common: func(s *swarm.ConfigSpec) payloadSpec {
			return payloadSpec{&s.Annotations, s.Data, s.Templating, nil}
		},
		validate: object.ValidateConfig,
		create: func(id string, spec swarm.ConfigSpec) *object.Config {
			return &object.Config{Config: swarm.Config{ID: id, Spec: spec}}
		},
		setData: func(s *swarm.ConfigSpec, data []byte) { s.Data = data },
		show:    func(o *object.Config) any { return showConfig(o) },
		allow:   func(context.Context, *store.Snapshot, string) error { return nil },
	}
}

func allConfigs(s *store.Snapshot) []*object.Config {
	all := slices.Collect(s.Configs.All())
	for p := range s.PoolContainers.All() {
		all = append(all, p.Config())
	}
	return all
}

func findConfig(s *store.Snapshot, ref string) (*object.Config, error) {
	c, err := s.Configs.Find(ref)
	if !errdefs.IsNotFound(err) {
		return c, err
	}
	id := ref
	if strings.HasPrefix(ref, object.PoolPrefix) {
		id = ref[strings.LastIndexByte(ref, '.')+1:]
	}
	if p, err := s.PoolContainers.Find(id); err == nil && (id == ref || p.ConfigName() == ref) {
		return p.Config(), nil
	}
	return nil, err
}

// storedConfig returns the object that the API shows as c, with the labels of c.
func storedConfig(s *store.Snapshot, c *object.Config) object.Object {
	p, ok := s.PoolContainers.Get(c.ID)
	// A config can have the ID of the record that was migrated out of it.
	if !ok || c.Spec.Name != p.ConfigName() {
		return c
	}
	p = swarmstate.Clone(p)
	p.Labels = c.Spec.Labels
	return p
}

// showConfig returns a config as the API shows it, with its data.
func showConfig(c *object.Config) swarm.Config {
	shown := c.Config
	shown.Spec.Labels = httpapi.OrEmpty(custody.Shown(shown.Spec.Labels))
	return shown
}

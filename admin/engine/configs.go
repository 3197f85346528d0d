package engine

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/store"
	"skep/store/object"
)

func (a *API) configRoutes() []admin.Route { return a.configPayloads().routes() }

func (a *API) configPayloads() payloads[*object.Config, swarm.ConfigSpec] {
	return payloads[*object.Config, swarm.ConfigSpec]{
		api: a, path: "/configs", kind: "config",
		table: func(s *store.Snapshot) *store.Table[*object.Config] { return s.Configs },
		spec:  func(o *object.Config) *swarm.ConfigSpec { return &o.Spec },
		common: func(s *swarm.ConfigSpec) payloadSpec {
			return payloadSpec{&s.Annotations, s.Data, s.Templating, nil}
		},
		validate: object.ValidateConfig,
		create: func(id string, spec swarm.ConfigSpec) *object.Config {
			return &object.Config{Config: swarm.Config{ID: id, Spec: spec}}
		},
		show: func(o *object.Config) any { return showConfig(o) },
		usedBy: func(c *swarm.ContainerSpec, id string) bool {
			return slices.ContainsFunc(c.Configs, func(ref *swarm.ConfigReference) bool { return ref.ConfigID == id })
		},
	}
}

// showConfig returns a config as the API shows it, with its data.
func showConfig(c *object.Config) swarm.Config {
	shown := c.Config
	shown.Spec.Labels = labels(shown.Spec.Labels)
	return shown
}

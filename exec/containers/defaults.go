package containers

import (
	"maps"
	"slices"

	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/record"
	"skep/exec/logconfig"
	"skep/net/endpoint"
)

// Defaults are the node's settings for containers that have none of their own.
type Defaults struct {
	// Log and Ulimits become a part of a container when it is created.
	Log     container.LogConfig
	Ulimits []*container.Ulimit
	// DNS is used at each start.
	DNS endpoint.ResolverConfig
}

// apply completes a new container, and checks its log options.
func (d *Defaults) apply(r *record.Container) error {
	h := &r.Host
	for _, u := range d.Ulimits {
		if !slices.ContainsFunc(h.Ulimits, func(own *container.Ulimit) bool { return own.Name == u.Name }) {
			h.Ulimits = append(slices.Clip(h.Ulimits), u)
		}
	}
	if !r.IsBuildStep() {
		h.LogConfig = d.logOf(h.LogConfig)
	}
	_, err := logconfig.Parse(h.LogConfig.Type, h.LogConfig.Config)
	return err
}

// logOf returns a container's log configuration. The node's options are only for the node's driver.
func (d *Defaults) logOf(own container.LogConfig) container.LogConfig {
	if d.Log.Type == "" || own.Type != "" && own.Type != d.Log.Type {
		return own
	}
	options := map[string]string{}
	maps.Copy(options, d.Log.Config)
	maps.Copy(options, own.Config)
	return container.LogConfig{Type: d.Log.Type, Config: options}
}

package containers

import (
	"skep/exec/containers/netconf"
	"skep/store/datastore"
)

// OpenDataStores returns, by the names of the users' running containers, the ports that would be private if an earlier
// version had not created the container.
func (e *Engine) OpenDataStores() map[string]datastore.Private {
	open := map[string]datastore.Private{}
	for _, c := range e.index.all() {
		r := c.Record()
		if r.IsTask() || len(r.Private) > 0 || !c.Status().Running {
			continue
		}
		if ports := netconf.PrivatePorts(&r, r.Config.Labels); len(ports) > 0 {
			open[r.Name] = ports
		}
	}
	return open
}

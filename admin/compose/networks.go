package compose

import (
	"fmt"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/store/warning"
)

// networks translates the networks of a stack, and the keys that put services on them.
type networks struct {
	*report
	config    *types.Config
	isProject bool
	stack     deployedStack
	lastFile  func() map[string]any
}

// replaceBridges makes overlay networks of the bridges.
func (r networks) replaceBridges() {
	for name, n := range r.config.Networks {
		if n.Driver != "bridge" {
			continue
		}
		if len(n.DriverOpts) > 0 {
			r.warnIgnored(keyPath{"networks", name, "driver_opts"}, "the bridge becomes an overlay network")
		}
		n.Driver, n.DriverOpts = "", nil
		r.config.Networks[name] = n
	}
}

// hostNetwork is the key of the node's own network among those of the file.
const hostNetwork = "skep-host"

func (r networks) networkMode(s *types.ServiceConfig, keys serviceKeys) {
	switch mode, at := keys.get("network_mode"); {
	case mode == "":
	case mode == "none":
		r.rejectIsolation(s, at, "give the service a network of its own with internal: true")
	case strings.Contains(mode, ":"):
		r.rejectIsolation(s, at, insteadOfSharing(s.Name, mode))
	case len(s.Networks) > 0:
		r.rejectInProject(at, "it cannot be combined with the service's networks key")
	case mode == "host":
		r.useHostNetwork(s)
	case mode == "bridge", mode == "default":
		r.warnIgnored(at, "the service is on the stack's default network")
	default:
		r.rejectInProject(at, "list the network under the service's networks key instead")
	}
	if name, _ := keys.get("container_name"); name != "" {
		addAlias(s, name)
	}
	if r.isProject && s.Hostname != "" && !strings.Contains(s.Hostname, "{{") { // Compose's containers are found by it
		addAlias(s, s.Hostname)
	}
}

// rejectIsolation handles a network_mode that keeps a service off the network, or behind a VPN. Ignoring it would
// expose the service, so it is normally an error. It is only a warning in a Swarm stack file whose service already runs
// without it, because Docker drops the key and an error would protect nothing. The same applies if there is no server,
// since nothing is then deployed.
func (r networks) rejectIsolation(s *types.ServiceConfig, at keyPath, instead string) {
	if !r.isProject && (r.stack.swarm == nil || r.runsWithoutIsolation(s)) {
		r.warnAlways(at, instead)
	} else {
		r.reject(at, instead)
	}
}

// runsWithoutIsolation reports whether a service is deployed, unless the stack's last file shows that its
// network_mode is new.
func (r networks) runsWithoutIsolation(s *types.ServiceConfig) bool {
	if _, exists := r.stack.spec(s); !exists {
		return false
	}
	before := section(section(r.lastFile()["services"])[s.Name])
	return before == nil || before["network_mode"] != nil || before["extends"] != nil
}

// lastFile returns the file that a stack was last deployed from, or nil.
func (d deployedStack) lastFile() map[string]any {
	if d.swarm.LastFile == nil {
		return nil
	}
	file, _ := parser{budget: &budget{}}.parse([]byte(d.swarm.LastFile())) // one that is not kept shows nothing
	return file.tree
}

// insteadOfSharing returns advice for a service that asks for the network namespace of another container.
func insteadOfSharing(service, mode string) string {
	_, other, _ := strings.Cut(mode, ":")
	return fmt.Sprintf("each task has a network stack of its own. Remove this line, and move the ports that %[1]s serves from %[2]s to %[1]s. "+
		"Where one of them uses localhost to reach the other, use %[1]s or %[2]s. "+
		"If %[2]s is a VPN, turn on its proxy and point %[1]s to it, as in environment: {HTTPS_PROXY: \"http://%[2]s:8888\"}, "+
		"and put %[1]s only on a network with internal: true, so that no traffic bypasses the VPN", service, other)
}

func (r networks) useHostNetwork(s *types.ServiceConfig) {
	c := r.config
	if c.Networks == nil {
		c.Networks = map[string]types.NetworkConfig{}
	}
	c.Networks[hostNetwork] = types.NetworkConfig{Name: "host", External: types.External{External: true}}
	s.Networks = map[string]*types.ServiceNetworkConfig{hostNetwork: nil}
	if len(s.Ports) > 0 {
		r.warnIgnored(keyPath{"services", s.Name, "ports"}, "with network_mode: host, the service listens on the node's own addresses")
		s.Ports = nil
	}
}

// addAlias makes a service known by another name on all its networks.
func addAlias(s *types.ServiceConfig, alias string) {
	if _, onHost := s.Networks[hostNetwork]; onHost || alias == s.Name {
		return
	}
	if len(s.Networks) == 0 {
		s.Networks = map[string]*types.ServiceNetworkConfig{"default": nil}
	}
	for name, n := range s.Networks {
		if n == nil {
			n = &types.ServiceNetworkConfig{}
		}
		n.Aliases = append(n.Aliases, alias)
		s.Networks[name] = n
	}
}

// tidyAliases removes repeated aliases, and all from the networks that cannot have any.
func (r networks) tidyAliases(s *types.ServiceConfig) {
	for name, n := range s.Networks {
		if n == nil {
			continue
		}
		n.Aliases = unique(n.Aliases)
		if target := r.config.Networks[name].Name; (target == "host" || target == "bridge") && len(n.Aliases) > 0 {
			r.warn(keyPath{"services", s.Name, "networks", name}, warning.AliasesIgnored, "aliases are not supported on the network %s", target)
			n.Aliases = nil
		}
	}
}

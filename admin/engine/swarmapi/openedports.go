package swarmapi

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/datastore"
	"skep/store/httproute"
	"skep/store/httpspec"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/tunnel"
	"skep/store/warning"
)

// maxNamedPorts is how many newly opened ports a warning spells out.
const maxNamedPorts = 8

// keepPrivate says how to close some ports of a service to other machines.
type keepPrivate func(spec swarm.ServiceSpec, ports []swarm.PortConfig) string

// openedWarnings tells of the ports that spec opens to strangers, and that old, which may be nil, did not.
func (a *API) openedWarnings(s *store.Snapshot, old *object.Service, spec swarm.ServiceSpec, advice keepPrivate) warning.List {
	text := describeOpened(cmp.Or(old, &object.Service{}).Spec, spec, httproute.Proxy(s) != nil, advice)
	if text == "" || !a.swarmFacesInternet(s) {
		return nil
	}
	return warning.List{{Code: warning.PortsOpened, Subject: spec.Name, Text: text}}
}

func (a *API) swarmFacesInternet(s *store.Snapshot) bool {
	if a.FacesInternet == nil {
		return false
	}
	for n := range s.Nodes.All() {
		if tunnel.IsPublic(n.DataAddr()) {
			return true
		}
	}
	return a.FacesInternet()
}

func describeOpened(was, spec swarm.ServiceSpec, proxied bool, advice keepPrivate) string {
	const sentence = "service %s opens %s to anyone who reaches its nodes, unless a firewall blocks that (see 'skep status'). To keep it private, %s"
	if onHostNetwork(spec) {
		if onHostNetwork(was) {
			return ""
		}
		return fmt.Sprintf(sentence, spec.Name, "each port that it listens on", "make it listen on 127.0.0.1, or do not use the host network")
	}
	before, after := openings(was, proxied), openings(spec, proxied)
	var opened []swarm.PortConfig
	var names []string
	byNumber := func(p, q swarm.PortConfig) int { return cmp.Compare(p.PublishedPort, q.PublishedPort) } // Docker's client shuffles a range
	for _, p := range slices.SortedStableFunc(slices.Values(object.PortsOf(spec.EndpointSpec)), byNumber) {
		name := openingName(p)
		switch {
		case after[name].ipv4 && !before[name].ipv4:
		case after[name].ipv6 && !before[name].ipv6:
			name += " on IPv6"
		default:
			continue
		}
		opened = append(opened, p)
		names = append(names, name)
	}
	switch {
	case len(opened) == 0:
		return ""
	case len(opened) > maxNamedPorts:
		return fmt.Sprintf(sentence, spec.Name, fmt.Sprintf("%s and %d more", names[0], len(names)-1), "don't publish them: services on its networks need no published ports")
	}
	return fmt.Sprintf(sentence, spec.Name, strings.Join(names, ", "), advice(spec, opened))
}

func onHostNetwork(spec swarm.ServiceSpec) bool {
	return slices.ContainsFunc(spec.TaskTemplate.Networks, func(n swarm.NetworkAttachmentConfig) bool { return n.Target == network.NetworkHost })
}

// opening says in which families a port is not limited to private addresses.
type opening struct{ ipv4, ipv6 bool }

// openings returns those of a service's ports by their names. It leaves out data stores: they are private, or public by
// the user's label.
func openings(spec swarm.ServiceSpec, proxied bool) map[string]opening {
	bindings, _ := labelspec.Bindings(spec.Labels) // a wrong label binds nothing
	relayed, _ := httpspec.IPv6(spec.Labels, proxied)
	all := map[string]opening{}
	for _, p := range object.PortsOf(spec.EndpointSpec) {
		if datastore.IsSensitive(p.Protocol, uint16(p.TargetPort)) {
			continue
		}
		addresses := labelspec.Addresses(bindings, p)
		if len(addresses) == 0 {
			all[openingName(p)] = opening{ipv4: true, ipv6: relayed && object.InMesh(p)}
			continue
		}
		public := slices.DeleteFunc(addresses, func(a netip.Addr) bool { return !a.IsUnspecified() && !tunnel.IsPublic(a) })
		all[openingName(p)] = opening{ipv4: slices.ContainsFunc(public, netip.Addr.Is4), ipv6: slices.ContainsFunc(public, netip.Addr.Is6)}
	}
	return all
}

func openingName(p swarm.PortConfig) string {
	if p.PublishedPort == 0 {
		return fmt.Sprintf("a random port for %d/%s", p.TargetPort, cmp.Or(p.Protocol, network.TCP))
	}
	return fmt.Sprintf("port %d/%s", p.PublishedPort, cmp.Or(p.Protocol, network.TCP))
}

func privateInFile(_ swarm.ServiceSpec, ports []swarm.PortConfig) string {
	var entries []string
	for _, p := range ports {
		entry := fmt.Sprintf("127.0.0.1:%d:%d", cmp.Or(p.PublishedPort, p.TargetPort), p.TargetPort)
		if p.Protocol == network.UDP {
			entry += "/udp"
		}
		entries = append(entries, `"`+entry+`"`)
	}
	return "move it from ports to expose, which is enough for other services, or write in ports: " + strings.Join(entries, ", ")
}

// privateByCommand names only the opened ports, so that the command stays right after other changes.
func privateByCommand(spec swarm.ServiceSpec, opened []swarm.PortConfig) string {
	// Only a port with a number can be private. One without is removed, which takes all ports with its target along.
	var options []string
	for _, p := range opened {
		if p.PublishedPort == 0 {
			options = append(options, removal(p))
		}
	}
	bindings, _ := labelspec.Bindings(spec.Labels)
	for _, p := range object.PortsOf(spec.EndpointSpec) {
		isRemoved, isNew := slices.Contains(options, removal(p)), slices.Contains(opened, p)
		switch {
		case isRemoved && (!isNew || labelspec.Addresses(bindings, p) != nil): // the user wants this one
			return "publish it on a fixed port instead, and pass that port to 'skep service update --publish-private'"
		case isNew && !isRemoved:
			options = append(options, fmt.Sprintf("--publish-private %d/%s", p.PublishedPort, cmp.Or(p.Protocol, network.TCP)))
		}
	}
	return fmt.Sprintf("run: skep service update %s %s", strings.Join(options, " "), spec.Name)
}

func removal(p swarm.PortConfig) string {
	return fmt.Sprintf("--publish-rm target=%d,protocol=%s,mode=%s",
		p.TargetPort, cmp.Or(p.Protocol, network.TCP), cmp.Or(p.PublishMode, swarm.PortConfigPublishModeIngress))
}

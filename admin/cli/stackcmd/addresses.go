package stackcmd

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/httpspec"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/tunnel"
)

// clientView describes how this computer reaches the swarm, so that a deploy can print addresses that work for its
// user. The address that the swarm has for a node may be useless here: it may be in a provider's private network, or
// belong to a router that forwards nothing.
type clientView struct {
	// manager is the node that the command is connected to, and host the name or address by which it reaches that node.
	// host is empty if it is not known.
	manager swarm.Node
	host    string
	// runsOn has a node that runs a task, by the ID of the service.
	runsOn map[string]swarm.Node
	// proxied is set if the HTTP proxy is enabled. It is only looked up if host is reached by IPv6.
	proxied bool
}

func (f *follower) viewOfSwarm(ctx context.Context) clientView {
	// After an error, ports are shown without an address.
	c := f.docker.Client()
	info, _ := c.Info(ctx, client.InfoOptions{})
	nodes, _ := c.NodeList(ctx, client.NodeListOptions{})
	tasks, _ := c.TaskList(ctx, client.TaskListOptions{Filters: ofStack(f.stack).Add("desired-state", "running")})
	byID := map[string]swarm.Node{}
	for _, n := range nodes.Items {
		byID[n.ID] = n
	}
	v := clientView{manager: byID[info.Info.Swarm.NodeID], runsOn: map[string]swarm.Node{}}
	v.host = hostOf(f.docker.DockerEndpoint().Host, v.manager)
	if v.usesIPv6() {
		var status api.HTTPStatus
		_ = apiclient.Get(ctx, c, api.HTTPStatusPath, &status)
		v.proxied = status.Enabled
	}
	for _, t := range tasks.Items {
		if t.Status.State == swarm.TaskStateRunning && v.runsOn[t.ServiceID].ID != v.manager.ID {
			v.runsOn[t.ServiceID] = byID[t.NodeID]
		}
	}
	return v
}

// hostOf returns the host in the address of a manager's API. For a socket or a forwarded port it is the manager's own.
func hostOf(endpoint string, manager swarm.Node) string {
	u, err := url.Parse(endpoint)
	remote := err == nil && slices.Contains([]string{"tcp", "ssh"}, u.Scheme)
	if !remote || u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback() {
		return manager.Status.Addr
	}
	return u.Hostname()
}

// addresses returns where clients reach a service: the URLs of its HTTP routes, and its published ports.
func (v clientView) addresses(s swarm.Service) (list []string) {
	routes, _ := httpspec.Parse(s.Spec.Labels) // the swarm has validated the labels
	for _, r := range routes {
		scheme := "https://"
		if r.TLS == httpspec.Off {
			scheme = "http://"
		}
		list = append(list, scheme+r.Hosts[0]+strings.TrimSuffix(r.Path, "/"))
	}
	bound, _ := labelspec.Bindings(s.Spec.Labels)
	for _, p := range s.Endpoint.Ports {
		at := labelspec.Addresses(bound, p)
		needsRelay := len(at) == 0 && v.usesIPv6()
		switch {
		case p.PublishedPort == 0:
		case needsRelay && !object.InMesh(p):
			list = append(list, fmt.Sprintf("port %d (IPv4 only; for IPv6, publish it in ingress mode)", p.PublishedPort))
		case needsRelay && !v.relays(s):
			list = append(list, fmt.Sprintf("port %d (IPv4 only; for IPv6, set %s=true in deploy.labels)", p.PublishedPort, labelspec.IngressIPv6))
		default:
			list = append(list, v.address(p, at, v.runsOn[s.ID]))
		}
	}
	return list
}

// usesIPv6 reports whether this computer reaches the manager's host only by IPv6.
func (v clientView) usesIPv6() bool {
	if a, err := netip.ParseAddr(v.host); err == nil {
		return a.Is6()
	}
	return v.manager.Description.Engine.Labels[labelspec.IPv6Only] != ""
}

// relays reports whether a service's ports in ingress mode respond on IPv6 at the manager.
func (v clientView) relays(s swarm.Service) bool {
	manager := object.Node{Node: v.manager}
	on, _ := httpspec.IPv6(s.Spec.Labels, v.proxied || manager.WithoutIPv4())
	return on
}

// address returns how to reach a published port. bound has the IP addresses that the port is bound to, if any, and node
// runs a task of its service.
func (v clientView) address(p swarm.PortConfig, bound []netip.Addr, node swarm.Node) string {
	port := strings.TrimSuffix(strconv.Itoa(int(p.PublishedPort))+"/"+string(p.Protocol), "/tcp")
	inOneNetwork := isPrivate(v.host) && isPrivate(node.Status.Addr)
	switch {
	case len(bound) > 0 && !bound[0].IsUnspecified():
		return net.JoinHostPort(bound[0].String(), port)
	case v.host == "" || node.ID == "":
		return "*:" + port
	case object.InMesh(p) || node.ID == v.manager.ID:
		return net.JoinHostPort(v.host, port)
	case inOneNetwork:
		return net.JoinHostPort(node.Status.Addr, port)
	}
	return fmt.Sprintf("port %s of node %s", port, printableLines(node.Description.Hostname))
}

func isPrivate(host string) bool {
	a, err := netip.ParseAddr(host)
	return err == nil && !tunnel.IsPublic(a)
}

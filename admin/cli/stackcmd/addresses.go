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

	"skep/store/httpspec"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/tunnel"
)

// vantage says how this computer reaches the swarm. The address that the swarm has for a node may be of no use here:
// it may be in a provider's private network, or be that of a router which forwards nothing.
type vantage struct {
	// manager is the node that the command talks to, and host is where it does. host is empty if that is not known.
	manager swarm.Node
	host    string
	// runsOn has a node that runs a task, by the ID of the service.
	runsOn map[string]swarm.Node
}

func (f *follower) vantage(ctx context.Context) vantage {
	// After an error, ports are shown without an address.
	c := f.docker.Client()
	info, _ := c.Info(ctx, client.InfoOptions{})
	nodes, _ := c.NodeList(ctx, client.NodeListOptions{})
	tasks, _ := c.TaskList(ctx, client.TaskListOptions{Filters: ofStack(f.stack).Add("desired-state", "running")})
	byID := map[string]swarm.Node{}
	for _, n := range nodes.Items {
		byID[n.ID] = n
	}
	v := vantage{manager: byID[info.Info.Swarm.NodeID], runsOn: map[string]swarm.Node{}}
	v.host = hostOf(f.docker.DockerEndpoint().Host, v.manager)
	for _, t := range tasks.Items {
		if t.Status.State == swarm.TaskStateRunning && v.runsOn[t.ServiceID].ID != v.manager.ID {
			v.runsOn[t.ServiceID] = byID[t.NodeID]
		}
	}
	return v
}

// hostOf returns the host in the address of a manager's API. For a socket or a forwarded port it is the manager's own.
func hostOf(api string, manager swarm.Node) string {
	u, err := url.Parse(api)
	remote := err == nil && slices.Contains([]string{"tcp", "ssh"}, u.Scheme)
	if !remote || u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback() {
		return manager.Status.Addr
	}
	return u.Hostname()
}

// addresses returns where clients reach a service: the URLs of its HTTP routes, and its published ports.
func (v vantage) addresses(s swarm.Service) (list []string) {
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
		if p.PublishedPort != 0 {
			list = append(list, v.address(p, labelspec.Addresses(bound, p), v.runsOn[s.ID]))
		}
	}
	return list
}

// address describes a port that is bound to some addresses, or to none, and has a task on node.
func (v vantage) address(p swarm.PortConfig, bound []netip.Addr, node swarm.Node) string {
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

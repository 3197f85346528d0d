package stackcmd

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"
)

func TestAddress_IsOneThatThisComputerReaches(t *testing.T) {
	node := func(name, addr string) swarm.Node {
		return swarm.Node{ID: name, Description: swarm.NodeDescription{Hostname: name}, Status: swarm.NodeStatus{Addr: addr}}
	}
	manager, near, home := node("m1", "10.0.0.11"), node("w1", "10.0.0.12"), node("home", "198.51.100.1")
	for _, c := range []struct {
		api  string
		mode swarm.PortConfigPublishMode
		on   swarm.Node
		want string
	}{
		{"tcp://203.0.113.1:2376", "ingress", near, "203.0.113.1:8080"},
		{"ssh://root@m1.example.com", "ingress", home, "m1.example.com:8080"},
		{"unix:///run/skep.sock", "ingress", home, "10.0.0.11:8080"},
		{"tcp://127.0.0.1:2376", "ingress", near, "10.0.0.11:8080"},
		{"tcp://203.0.113.1:2376", "host", manager, "203.0.113.1:8080"},
		{"tcp://203.0.113.1:2376", "host", near, "port 8080 of node w1"},
		{"tcp://10.0.0.11:2376", "host", near, "10.0.0.12:8080"},
		{"tcp://10.0.0.11:2376", "host", home, "port 8080 of node home"},
	} {
		v := clientView{manager: manager, host: hostOf(c.api, manager)}
		if got := v.address(swarm.PortConfig{PublishedPort: 8080, Protocol: "tcp", PublishMode: c.mode}, nil, c.on); got != c.want {
			t.Errorf("by %s, mode %s on %s: got %s, want %s", c.api, c.mode, c.on.ID, got, c.want)
		}
	}
}

func TestAddresses_ShowIPv6OnlyWhereThePortResponds(t *testing.T) {
	const responds, silent = "[2001:db8::1]:80", "port 80 (IPv4 only"
	for name, c := range map[string]struct {
		ipv6Only, want string
		proxied        bool
		labels         map[string]string
		mode           swarm.PortConfigPublishMode
	}{
		"no IPv4":        {ipv6Only: "true", mode: "ingress", want: responds},
		"turned off":     {ipv6Only: "true", mode: "ingress", labels: map[string]string{"skep.ingress.ipv6": "false"}, want: silent},
		"host mode":      {ipv6Only: "true", mode: "host", want: silent},
		"dual stack":     {mode: "ingress", want: silent},
		"with the proxy": {mode: "ingress", proxied: true, want: responds},
	} {
		manager := swarm.Node{ID: "m1", Status: swarm.NodeStatus{Addr: "2001:db8::1"}}
		manager.Description.Engine.Labels = map[string]string{"skep.ipv6-only": c.ipv6Only}
		v := clientView{manager: manager, host: manager.Status.Addr, proxied: c.proxied, runsOn: map[string]swarm.Node{"web": manager}}
		s := swarm.Service{ID: "web", Endpoint: swarm.Endpoint{Ports: []swarm.PortConfig{{PublishedPort: 80, Protocol: "tcp", PublishMode: c.mode}}}}
		s.Spec.Labels = c.labels
		if got := v.addresses(s)[0]; !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

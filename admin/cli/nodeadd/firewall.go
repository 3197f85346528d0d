package nodeadd

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/sshconn"
	"skep/admin/config"
	"skep/store/object"
	"skep/store/tunnel"
)

const activeFirewall = `
if ufw status 2>/dev/null | grep -q '^Status: active'; then echo ufw
elif firewall-cmd --state >/dev/null 2>&1; then echo firewalld
fi`

// openings are what a node's firewall must let through.
type openings struct {
	peers []netip.Addr
	// bridge is the node's default bridge, whose containers may connect to other machines. It may be empty.
	bridge string
	proxy  bool
}

// commands returns the commands for "firewalld", or else for ufw.
func (o openings) commands(firewall string, s swarmState) (all [][]string) {
	add := func(format string, args ...any) { all = append(all, strings.Fields(fmt.Sprintf(format, args...))) }
	if firewall == "firewalld" {
		for _, peer := range o.peers {
			add("firewall-cmd --permanent --zone=trusted --add-source=%s", peer)
		}
		if o.proxy {
			add("firewall-cmd --permanent --add-service=http --add-service=https")
		}
		if o.bridge != "" {
			add("firewall-cmd --permanent --zone=trusted --add-interface=%s+", o.bridge)
		}
		add("firewall-cmd --reload")
		return all
	}
	// Only the swarm's ports, because a provider gives the address of a retired server to a stranger.
	for _, peer := range o.peers {
		add("ufw allow from %s to any port %s,7946 proto tcp", peer, s.managerPorts())
		add("ufw allow from %s to any port %s,%d,7946 proto udp", peer, s.managerPorts(), s.overlayPort())
		add("ufw allow from %s proto esp", peer)
	}
	if o.proxy {
		add("ufw allow 80,443/tcp")
	}
	if o.bridge != "" {
		add("ufw route allow in on %s+", o.bridge)
	}
	return all
}

// managerPorts returns the default port of managers and those in use, separated by commas.
func (s swarmState) managerPorts() string {
	ports := []string{"2377"}
	for _, n := range s.managers() {
		if address, err := netip.ParseAddrPort(n.ManagerStatus.Addr); err == nil {
			ports = config.Union(ports, fmt.Sprint(address.Port()))
		}
	}
	return strings.Join(ports, ",")
}

// firewall returns "ufw" or "firewalld" if the machine is a server on which that is active.
func (m *machine) firewall(ctx context.Context) string {
	if m.server == nil {
		return ""
	}
	name, _ := m.server.shell.Run(ctx, activeFirewall) // the next step reports a lost connection
	return name
}

func (r *run) open(ctx context.Context, m *machine, o openings) error {
	firewall := m.firewall(ctx)
	if firewall == "" {
		m.say("no active ufw or firewalld to change")
		return nil
	}
	for _, command := range o.commands(firewall, r.swarm.state) {
		m.say("%s", strings.Join(command, " "))
		if _, err := m.server.shell.Run(ctx, `exec "$@"`, command...); err != nil {
			return err
		}
	}
	return nil
}

// openFirewalls lets the listed machines and the swarm's nodes reach each other, if the user has asked for that.
func (r *run) openFirewalls(ctx context.Context) error {
	if !r.options.openFirewall {
		return nil
	}
	var listed []netip.Addr
	for _, m := range r.machines {
		listed = append(listed, r.sourceAddress(ctx, m), r.routeSource(ctx, m))
	}
	all := slices.Clone(listed)
	for _, n := range r.swarm.state.nodes {
		all = append(all, addressOf(n))
		if n.Status.State == swarm.NodeStateReady {
			r.logInToOthers(ctx, []string{r.swarm.stored.HostOf(n.ID)})
		}
	}
	// The context may still list a machine that has left.
	members := slices.DeleteFunc(slices.Clone(r.otherServers), func(m *machine) bool { return r.swarm.state.node(m.facts.swarm.NodeID) == nil })
	for _, m := range members {
		all = append(all, r.sourceAddress(ctx, m), r.routeSource(ctx, m))
	}
	for _, m := range r.machines {
		bridge, err := m.blockedBridge(ctx)
		if err == nil {
			err = r.open(ctx, m, openings{
				peers: peersOf(m.facts, all), bridge: bridge,
				proxy: r.options.email != "" || r.swarm.state.proxy.Enabled,
			})
		}
		if err != nil {
			return m.failed("open the firewall", err)
		}
	}
	for _, m := range members {
		if err := r.open(ctx, m, openings{peers: peersOf(m.facts, listed)}); err != nil {
			return m.failed("open the firewall", err)
		}
	}
	return nil
}

// blockedBridge returns the default bridge if the firewall keeps containers in, and otherwise "". Next to Docker they
// already get out, and a rule for the bridge would make ufw close the published ports that work today.
func (m *machine) blockedBridge(ctx context.Context) (string, error) {
	var health object.NetworkHealth
	if err := apiclient.Get(ctx, m.node.Client, "/skep/networks", &health); err != nil || health.Firewall == "" {
		return "", err
	}
	bridge, err := m.node.Client.NetworkInspect(ctx, "bridge", client.NetworkInspectOptions{})
	return bridge.Network.Options["com.docker.network.bridge.name"], err
}

// logInToOthers reaches members that were not listed, whose firewalls must admit the new machines.
func (r *run) logInToOthers(ctx context.Context, hosts []string) {
	for _, host := range hosts {
		isKnown := slices.Contains(r.tried, host) || slices.ContainsFunc(r.machines, func(listed *machine) bool { return listed.host == host })
		m, err := parseMachine(r.docker, host)
		if err != nil || m.server == nil || isKnown {
			continue
		}
		r.tried = append(r.tried, host)
		if err := m.logIn(ctx, r.swarm.stored); err != nil {
			r.warn("cannot change the firewall of %s: %v", m.name, sshconn.Reword(err))
			m.close()
			continue
		}
		r.otherServers = append(r.otherServers, m)
	}
}

func peersOf(f facts, all []netip.Addr) []netip.Addr {
	peers := slices.DeleteFunc(slices.Clone(all), func(a netip.Addr) bool { return !a.IsValid() || f.has(a) })
	slices.SortFunc(peers, netip.Addr.Compare)
	return slices.Compact(peers)
}

// sourceAddress returns the address from which the other nodes get a machine's packets, or will get them.
func (r *run) sourceAddress(ctx context.Context, m *machine) netip.Addr {
	manager := r.swarm.leaderAddress()
	chosen := cmp.Or(m.facts.swarm.NodeAddr, r.options.advertise, m.facts.file.Swarm.Advertise)
	own := addressIn(chosen)
	if i := slices.IndexFunc(m.facts.addresses, func(a deviceAddress) bool { return a.device == chosen }); i >= 0 {
		own = m.facts.addresses[i].address
	}
	if !own.IsValid() {
		own = r.routeSource(ctx, m)
	}
	if isBehindNAT := tunnel.IsPublic(manager) && !tunnel.IsPublic(own); isBehindNAT {
		return cmp.Or(m.facts.given, own)
	}
	return cmp.Or(own, m.facts.given)
}

// routeSource returns a server's own address on its route to the leader. Behind a provider's NAT, its neighbours see this
// address as well as the public one.
func (r *run) routeSource(ctx context.Context, m *machine) netip.Addr {
	if m.server == nil {
		return netip.Addr{}
	}
	source, _ := m.server.shell.Run(ctx, `ip route get "$1" | sed -n 's/.* src \([^ ]*\).*/\1/p'`, r.swarm.leaderAddress().String())
	return addressIn(source)
}

// firewallAdvice returns the rules that let a machine and some nodes reach each other.
func (r *run) firewallAdvice(ctx context.Context, m *machine, nodes []swarm.Node) string {
	lines := []string{fmt.Sprintf("All firewalls between the nodes, including your provider's, must allow TCP %s, UDP %d, and TCP and UDP 7946:",
		r.swarm.state.managerPorts(), r.swarm.state.overlayPort())}
	firewall := m.firewall(ctx)
	add := func(node string, peers ...netip.Addr) {
		for _, command := range (openings{peers: peers}).commands(firewall, r.swarm.state) {
			lines = append(lines, fmt.Sprintf("  on %s: %s", node, strings.Join(command, " ")))
		}
	}
	own := r.sourceAddress(ctx, m)
	var others []netip.Addr
	for _, n := range nodes {
		if n.ID != m.facts.swarm.NodeID && n.Status.State != swarm.NodeStateDown && own.IsValid() {
			add(n.Description.Hostname, own)
			others = append(others, addressOf(n))
		}
	}
	add(m.facts.hostname, others...)
	return strings.Join(lines, "\n") + r.openFirewallHint(m)
}

func (r *run) openFirewallHint(m *machine) string {
	if r.options.openFirewall || m.server == nil {
		return ""
	}
	return "\n--open-firewall adds these rules to ufw or firewalld."
}

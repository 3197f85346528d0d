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

	"skep/admin/cli/sshconn"
	"skep/store/tunnel"
)

// The rules here are those of docs/firewall.md.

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

// commands returns the commands for "ufw" or "firewalld".
func (o openings) commands(firewall string) (all [][]string) {
	add := func(ufw []string, firewalld ...string) {
		if firewall == "firewalld" {
			all = append(all, append([]string{"firewall-cmd", "--permanent"}, firewalld...))
		} else {
			all = append(all, append([]string{"ufw"}, ufw...))
		}
	}
	for _, peer := range o.peers {
		add([]string{"allow", "from", peer.String()}, "--zone=trusted", "--add-source="+peer.String())
	}
	if o.proxy {
		add([]string{"allow", "80,443/tcp"}, "--add-service=http", "--add-service=https")
	}
	if o.bridge != "" {
		add([]string{"route", "allow", "in", "on", o.bridge + "+"}, "--zone=trusted", "--add-interface="+o.bridge+"+")
	}
	if firewall == "firewalld" {
		all = append(all, []string{"firewall-cmd", "--reload"})
	}
	return all
}

// firewall returns "ufw" or "firewalld" if the machine is a server on which that is active.
func (m *machine) firewall(ctx context.Context) string {
	if m.server == nil {
		return ""
	}
	name, _ := m.server.shell.Run(ctx, activeFirewall) // the next step reports a lost connection
	return name
}

func (m *machine) open(ctx context.Context, o openings) error {
	firewall := m.firewall(ctx)
	if firewall == "" {
		m.say("no active ufw or firewalld to change")
		return nil
	}
	for _, command := range o.commands(firewall) {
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
		listed = append(listed, r.sourceAddress(ctx, m))
	}
	all := slices.Clone(listed)
	for _, n := range r.swarm.state.nodes {
		all = append(all, addressOf(n))
	}
	for _, m := range r.machines {
		bridge, err := m.node.Client.NetworkInspect(ctx, "bridge", client.NetworkInspectOptions{})
		if err == nil {
			err = m.open(ctx, openings{
				peers: peersOf(m.facts, all), bridge: bridge.Network.Options["com.docker.network.bridge.name"],
				proxy: r.options.email != "" || r.swarm.state.proxy.Enabled,
			})
		}
		if err != nil {
			return m.failed("open the firewall", err)
		}
	}
	for _, m := range r.otherServers {
		if err := m.open(ctx, openings{peers: peersOf(m.facts, listed)}); err != nil {
			return m.failed("open the firewall", err)
		}
	}
	return nil
}

// logInToManagers reaches the context's managers that were not listed, whose firewalls must admit the new machines.
func (r *run) logInToManagers(ctx context.Context) {
	for _, host := range r.swarm.stored.Hosts() {
		m, err := parseMachine(r.docker, host)
		if err != nil || m.server == nil || slices.ContainsFunc(r.machines, func(listed *machine) bool { return listed.host == host }) {
			continue
		}
		if err := m.logIn(ctx, r.swarm.stored); err != nil {
			r.warn("the firewall of %s stays as it is: %v", m.name, sshconn.Reword(err))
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
	if first := r.machines[0]; !manager.IsValid() && m != first {
		manager = r.sourceAddress(ctx, first)
	}
	chosen := cmp.Or(m.facts.swarm.NodeAddr, r.options.advertise, m.facts.file.Swarm.Advertise)
	own := addressIn(chosen)
	if i := slices.IndexFunc(m.facts.addresses, func(a deviceAddress) bool { return a.device == chosen }); i >= 0 {
		own = m.facts.addresses[i].address
	}
	if !own.IsValid() && manager.IsValid() && m.server != nil {
		source, _ := m.server.shell.Run(ctx, `ip route get "$1" | sed -n 's/.* src \([^ ]*\).*/\1/p'`, manager.String())
		own = addressIn(source)
	}
	if isBehindNAT := tunnel.IsPublic(manager) && !tunnel.IsPublic(own); isBehindNAT {
		return cmp.Or(m.facts.given, own)
	}
	return cmp.Or(own, m.facts.given)
}

// firewallAdvice returns the rules that let a machine and some nodes reach each other.
func (r *run) firewallAdvice(ctx context.Context, m *machine, nodes []swarm.Node) string {
	lines := []string{fmt.Sprintf("All firewalls between the nodes, including your provider's, must pass TCP 2377, UDP %d, and TCP and UDP 7946:", r.swarm.state.overlayPort())}
	firewall := m.firewall(ctx)
	add := func(node string, peers ...netip.Addr) {
		for _, command := range (openings{peers: peers}).commands(firewall) {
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

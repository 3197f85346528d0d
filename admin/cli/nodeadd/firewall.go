package nodeadd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/cli/apiclient"
	"skep/admin/cli/sshconn"
	"skep/store/object"
	"skep/store/tunnel"
)

// firewall returns the machine's firewall, if it is a server that has a known one.
func (m *machine) firewall(ctx context.Context) firewall {
	if m.server == nil {
		return noFirewall
	}
	name, _ := m.server.shell.Run(ctx, activeFirewall) // the next step reports a lost connection
	return firewall(name)
}

// changeRule runs a command of [openings.commands] or [undone]. Unlike ufw and firewalld, iptables would add the same
// rule again, and fails to delete one that does not exist.
const changeRule = `
program=$1; shift
case $1 in
-I | -A) how=$1; shift; "$program" -C "$@" 2>/dev/null || "$program" "$how" "$@" ;;
-D) shift; ! "$program" -C "$@" 2>/dev/null || "$program" -D "$@" ;;
*) exec "$program" "$@" ;;
esac`

func (r *run) open(ctx context.Context, m *machine, o openings) error {
	f := m.firewall(ctx)
	if f == noFirewall {
		m.say("no active firewall to change")
		return nil
	}
	if f == firewalld && o.bridge != "" {
		if m.succeeds(ctx, "firewall-cmd", "--zone=trusted", "--query-interface="+o.bridge+"+") {
			// Only a user's network is blocked. The firewall was set up before, and its open ports may be in use.
			o.bridge = ""
		} else if !m.succeeds(ctx, "iptables", "--version") {
			// firewalld would store the direct rules, and then fail at every reload.
			return errors.New("firewalld needs the package iptables to keep published ports closed: install it")
		}
	}
	commands := o.commands(f, r.swarm.state)
	for _, command := range commands {
		m.say("%s", strings.Join(command, " "))
		if _, err := m.server.shell.Run(ctx, changeRule, command...); err != nil {
			return err
		}
	}
	if f == plainIptables && len(commands) > 0 {
		r.warn("%s loses the new iptables rules at its next boot: add them to the file or script that sets up its firewall.", m.name)
	}
	return nil
}

func (m *machine) succeeds(ctx context.Context, command ...string) bool {
	_, err := m.server.shell.Run(ctx, `exec "$@"`, command...)
	return err == nil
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
	}
	r.logInToReadyNodes(ctx)
	// The context may still list a machine that has left.
	members := slices.DeleteFunc(slices.Clone(r.otherServers), func(m *machine) bool { return r.swarm.state.node(m.facts.swarm.NodeID) == nil })
	for _, m := range members {
		all = append(all, r.sourceAddress(ctx, m), r.routeSource(ctx, m))
	}
	for _, m := range r.machines {
		bridge, err := r.bridgeToOpen(ctx, m)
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

// bridgeToOpen returns the default bridge if the firewall needs rules for it, and otherwise "".
func (r *run) bridgeToOpen(ctx context.Context, m *machine) (string, error) {
	if needed, err := r.needsBridgeRules(ctx, m); err != nil || !needed {
		return "", err
	}
	bridge, err := m.node.Client.NetworkInspect(ctx, "bridge", client.NetworkInspectOptions{})
	return bridge.Network.Options["com.docker.network.bridge.name"], err
}

// needsBridgeRules reports whether the firewall keeps containers in, or may leave published ports open.
// The rules also close published ports, so a node whose containers already get out, as next to Docker, keeps those in use.
func (r *run) needsBridgeRules(ctx context.Context, m *machine) (bool, error) {
	var health object.NetworkHealth
	if err := apiclient.Get(ctx, m.node.Client, "/skep/networks", &health); err != nil {
		return false, err
	}
	if health.Firewall != "" {
		return true, nil
	}
	// Containers pass firewalld if the machine's card is in the default zone by name, where NetworkManager puts it.
	// Plain rules often cover only INPUT, through which the packets for a published port do not pass.
	if f := m.firewall(ctx); f == noFirewall || f == ufw {
		return false, nil
	}
	return r.isUnused(ctx, m)
}

// isUnused reports whether no container or service can have a published port on a machine yet.
func (r *run) isUnused(ctx context.Context, m *machine) (bool, error) {
	containers, err := m.node.Client.ContainerList(ctx, client.ContainerListOptions{All: true})
	if err != nil || len(containers.Items) > 0 {
		return false, err
	}
	if m.plan.entry == nil {
		return true, nil
	}
	services, err := r.swarm.manager.ServiceList(ctx, client.ServiceListOptions{})
	return err == nil && len(services.Items) == 0, err
}

func (r *run) logInToReadyNodes(ctx context.Context) {
	for _, n := range r.swarm.state.nodes {
		if n.Status.State == swarm.NodeStateReady {
			r.logInToOthers(ctx, []string{r.swarm.stored.HostOf(n.ID)})
		}
	}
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
			r.warn("cannot reach the firewall of %s: %v", m.name, sshconn.Reword(err))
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
	state := r.swarm.state
	lines := []string{fmt.Sprintf("All firewalls between the nodes, including your provider's, must allow TCP %s, UDP %d, and TCP and UDP 7946:",
		state.managerPorts(), state.overlayPort())}
	ownFirewall := m.firewall(ctx)
	own := r.sourceAddress(ctx, m)
	var others []netip.Addr
	for _, n := range nodes {
		if n.ID == m.facts.swarm.NodeID || n.Status.State == swarm.NodeStateDown || !own.IsValid() {
			continue
		}
		f := ownFirewall // a guess, if the node cannot be asked
		if other := r.machineOf(ctx, n); other != nil {
			f = other.firewall(ctx)
		}
		lines = append(lines, openings{peers: []netip.Addr{own}}.advice(n.Description.Hostname, f, state)...)
		others = append(others, addressOf(n))
	}
	lines = append(lines, openings{peers: others}.advice(m.facts.hostname, ownFirewall, state)...)
	return strings.Join(lines, "\n") + r.openFirewallHint(m)
}

// machineOf returns a member's machine, and logs in if necessary. It returns nil if the context has no ssh address for it.
func (r *run) machineOf(ctx context.Context, n swarm.Node) *machine {
	r.logInToOthers(ctx, []string{r.swarm.stored.HostOf(n.ID)})
	for _, m := range slices.Concat(r.machines, r.otherServers) {
		if m.facts.swarm.NodeID == n.ID {
			return m
		}
	}
	return nil
}

func (r *run) openFirewallHint(m *machine) string {
	if r.options.openFirewall || m.server == nil {
		return ""
	}
	return "\n--open-firewall adds these rules to ufw, firewalld or iptables."
}

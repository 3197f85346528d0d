package nodeadd

import (
	"fmt"
	"net/netip"
	"strings"

	"skep/admin/config"
)

// firewall is the way in which a server manages the rules that block other machines.
type firewall string

// The values are the output of [activeFirewall].
const (
	noFirewall firewall = ""
	ufw        firewall = "ufw"
	firewalld  firewall = "firewalld"
	// savedIptables are plain rules that netfilter-persistent loads at boot, as in Oracle's images of Ubuntu.
	savedIptables firewall = "netfilter-persistent"
	// plainIptables are rules that an unknown program loads at boot, or none.
	plainIptables firewall = "iptables"
)

// activeFirewall prints a [firewall]. "ufw status" succeeds also if ufw is off. Plain rules count if they reject whatever
// they do not name.
const activeFirewall = `
if ufw status 2>/dev/null | grep -q '^Status: active'; then echo ufw
elif firewall-cmd --state >/dev/null 2>&1; then echo firewalld
elif { iptables-save; ip6tables-save; } 2>/dev/null | grep -qE '^:INPUT DROP|^-A INPUT -j (DROP|REJECT)'; then
	if command -v netfilter-persistent >/dev/null; then echo netfilter-persistent; else echo iptables; fi
fi`

// openings are what a node's firewall must let through.
type openings struct {
	peers []netip.Addr
	// bridge is the node's default bridge, whose containers may connect to other machines. Published ports stay
	// closed. It may be empty.
	bridge string
	proxy  bool
}

// commandList has the words of each command.
type commandList [][]string

func (l *commandList) add(format string, args ...any) {
	*l = append(*l, strings.Fields(fmt.Sprintf(format, args...)))
}

// commands returns the commands for a firewall, or none for an unknown one.
func (o openings) commands(f firewall, s swarmState) commandList {
	tcp := s.managerPorts() + ",7946"
	udp := fmt.Sprintf("%s,%d,7946", s.managerPorts(), s.overlayPort())
	switch f {
	case ufw:
		return o.forUfw(tcp, udp)
	case firewalld:
		return o.forFirewalld()
	case savedIptables:
		return append(o.forIptables(tcp, udp), []string{"netfilter-persistent", "save"})
	case plainIptables:
		return o.forIptables(tcp, udp)
	default:
		return nil
	}
}

// forUfw admits peers only to the swarm's ports, because a provider gives the address of a retired server to a stranger.
func (o openings) forUfw(tcp, udp string) (l commandList) {
	for _, peer := range o.peers {
		l.add("ufw allow from %s to any port %s proto tcp", peer, tcp)
		l.add("ufw allow from %s to any port %s proto udp", peer, udp)
		l.add("ufw allow from %s proto esp", peer)
	}
	if o.proxy {
		l.add("ufw allow 80,443/tcp")
	}
	if o.bridge != "" {
		l.add("ufw route allow in on %s+", o.bridge)
	}
	return l
}

func (o openings) forFirewalld() (l commandList) {
	for _, peer := range o.peers {
		l.add("firewall-cmd --permanent --zone=trusted --add-source=%s", peer)
	}
	if o.proxy {
		l.add("firewall-cmd --permanent --add-service=http --add-service=https")
	}
	if o.bridge != "" {
		// firewalld accepts translated connections before it looks at zones, so only a direct rule closes published ports.
		for _, family := range []string{"ipv4", "ipv6"} {
			l.add("firewall-cmd --permanent --direct --add-rule %s filter FORWARD 1 ! -i %[2]s+ -o %[2]s+ -m conntrack --ctstate NEW -j REJECT", family, o.bridge)
		}
		l.add("firewall-cmd --permanent --zone=trusted --add-interface=%s+", o.bridge)
	}
	l.add("firewall-cmd --reload")
	return l
}

func (o openings) forIptables(tcp, udp string) (l commandList) {
	for _, peer := range o.peers {
		program := "iptables"
		if peer.Is6() {
			program = "ip6tables"
		}
		l.add("%s -I INPUT -s %s -p tcp -m multiport --dports %s -j ACCEPT", program, peer, tcp)
		l.add("%s -I INPUT -s %s -p udp -m multiport --dports %s -j ACCEPT", program, peer, udp)
		l.add("%s -I INPUT -s %s -p esp -j ACCEPT", program, peer)
	}
	for _, program := range []string{"iptables", "ip6tables"} {
		if o.proxy {
			l.add("%s -I INPUT -p tcp -m multiport --dports 80,443 -j ACCEPT", program)
		}
		if o.bridge != "" {
			l.add("%s -I FORWARD -i %s+ -j ACCEPT", program, o.bridge)
			l.add("%s -I FORWARD -o %s+ -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT", program, o.bridge)
			// It comes last, so that the user's own rules can open a port.
			l.add("%s -A FORWARD ! -i %[2]s+ -o %[2]s+ -m conntrack --ctstate NEW -j REJECT", program, o.bridge)
		}
	}
	return l
}

// advice returns the lines that tell a user how to make these openings on a node.
func (o openings) advice(node string, f firewall, s swarmState) (lines []string) {
	if len(o.peers) == 0 {
		return nil
	}
	for _, command := range o.commands(f, s) {
		lines = append(lines, fmt.Sprintf("  on %s: %s", node, strings.Join(command, " ")))
	}
	if len(lines) == 0 {
		return []string{fmt.Sprintf("  %s must admit %s", node, strings.Trim(fmt.Sprint(o.peers), "[]"))}
	}
	if f == plainIptables {
		lines = append(lines, fmt.Sprintf("  %s loses these rules at its next boot, unless you save them", node))
	}
	return lines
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

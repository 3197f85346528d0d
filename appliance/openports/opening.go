package openports

import (
	"fmt"

	"skep/net/firewall"
)

// opening returns the command that opens a port and no other for good, or "" if the firewall is not a known one.
// p is a packet for the port, which the rules block.
func (m *machine) opening(l listener, p firewall.Packet) string {
	switch {
	case m.rules.Ufw:
		return ufwOpening(l)
	case !m.rules.Firewalld:
		return m.iptablesOpening(l, p)
	case !l.target.IsValid():
		return fmt.Sprintf("firewall-cmd --permanent --add-port=%d/%s && firewall-cmd --reload", l.at.Port(), l.protocol())
	}
	if verdict, _ := m.rules.Only("firewalld", "filter_FORWARD").Admits(p); verdict == firewall.Blocked {
		return "" // a direct rule overrides only another direct rule
	}
	family := "ipv4"
	if l.at.Addr().Is6() {
		family = "ipv6"
	}
	return fmt.Sprintf("firewall-cmd --permanent --direct --add-rule %s filter FORWARD 0 %s && firewall-cmd --reload", family, acceptTranslated(l))
}

// iptablesOpening returns "" unless plain rules of iptables block the packet. Each distribution has its own way to
// keep such rules through a boot.
func (m *machine) iptablesOpening(l listener, p firewall.Packet) string {
	chain, rule := "INPUT", fmt.Sprintf("-p %s --dport %d -j ACCEPT", l.protocol(), l.at.Port())
	if l.target.IsValid() {
		chain, rule = "FORWARD", acceptTranslated(l)
	}
	if verdict, _ := m.rules.Only("filter", chain).Admits(p); verdict != firewall.Blocked {
		return ""
	}
	program := "iptables"
	if l.at.Addr().Is6() {
		program = "ip6tables"
	}
	return fmt.Sprintf("%s -I %s %s  # then save the rules, as with 'netfilter-persistent save'", program, chain, rule)
}

func ufwOpening(l listener) string {
	switch {
	case !l.target.IsValid():
		return fmt.Sprintf("ufw allow %d/%s", l.at.Port(), l.protocol())
	case l.inMesh:
		return fmt.Sprintf("ufw route allow proto %s to %s port %d", l.protocol(), l.target.Addr(), l.target.Port())
	}
	// ufw's commands see only the container's address, which changes, and its port, which others share.
	six := ""
	if l.at.Addr().Is6() {
		six = "6"
	}
	return fmt.Sprintf("sed -i '/^:ufw%[1]s-after-forward/a -A ufw%[1]s-after-forward %[2]s' /etc/ufw/after%[1]s.rules && ufw reload", six, acceptTranslated(l))
}

// acceptTranslated returns a rule of iptables that matches the port which the client has asked for.
func acceptTranslated(l listener) string {
	address := ""
	if !l.at.Addr().IsUnspecified() {
		address = " --ctorigdst " + l.at.Addr().String()
	}
	return fmt.Sprintf("-p %s -m conntrack --ctstate DNAT%s --ctorigdstport %d -j ACCEPT", l.protocol(), address, l.at.Port())
}

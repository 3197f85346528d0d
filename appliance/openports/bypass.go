package openports

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/net/firewall"
	"skep/net/nft"
)

// maxBypassing is how many ports a problem names.
const maxBypassing = 8

// Bypass finds the published ports that ufw would block, but that the node's chain in iptables accepts
// (net/attach/docker.go). The zero value is ready to use.
type Bypass struct {
	mu sync.Mutex
	// rules were read at generation. A node looks for problems every few seconds, and rules rarely change.
	rules      *firewall.Ruleset
	generation uint32
}

// Problems reports those ports. It uses only s.Name, s.Own and s.Plane, and leaves it to [Survey.List] to report errors.
func (b *Bypass) Problems(s *Survey) []problems.Problem {
	if !s.Own.OverridesUfw() {
		return nil
	}
	m, err := s.addresses()
	if err != nil {
		return nil
	}
	if m.rules, err = b.readRules(); err != nil {
		return nil
	}
	ports := m.bypassing(slices.Concat(s.ofContainers(nil), s.ofMesh(s.Plane.Ports())))
	if len(ports) == 0 {
		return nil
	}
	var names, details []string
	for _, p := range ports[:min(len(ports), maxBypassing)] {
		names = append(names, p.Name())
		details = append(details, fmt.Sprintf("to keep %s open, first run: %s", p.Name(), p.Hint))
	}
	if more := len(ports) - maxBypassing; more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	// Unlike 'deny', 'reject' is a rule and not the policy, so it also works on a node that keeps its chain.
	closing := fmt.Sprintf("to close all ports that you have not allowed, run: ufw route allow in on %s+ && ufw default reject routed", s.Own.Bridge().Name)
	return []problems.Problem{problems.New(problems.UfwBypassed, "", strings.Join(slices.Compact(names), ", ")).
		WithDetails(closing).WithDetails(details...). // a node's report keeps only the first few
		WithHint("ufw status verbose  # shows the rules of this machine")}
}

func (b *Bypass) readRules() (*firewall.Ruleset, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	c, err := nft.Open()
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	generation, err := c.Generation()
	if err == nil && (b.rules == nil || generation != b.generation) {
		b.generation = generation
		b.rules, err = firewall.Read()
	}
	return b.rules, err
}

// bypassing returns the ports that a stranger reaches only because of the node's chain. Each has the command that
// allows it in ufw.
func (m *machine) bypassing(listeners []listener) (ports []api.Port) {
	for _, a := range m.outward {
		for _, l := range listeners {
			if !l.answersAt(a) || l.private {
				continue
			}
			p := m.packet(l, a)
			p.From = firewall.Stranger(p.To.Addr())
			if m.rules.Judge(p) != firewall.Blocked && m.rules.WithoutGuests().Judge(p) == firewall.Blocked {
				ports = append(ports, api.Port{Port: l.at.Port(), Protocol: l.protocol(), Hint: ufwOpening(l)})
			}
		}
	}
	return api.MergePorts(ports)
}

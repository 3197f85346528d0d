package problems

import "strings"

func gossip(f Facts) []Problem {
	if f.Machine.Gossip == "" {
		return nil
	}
	p := New(GossipOff, "", f.Machine.Gossip)
	if strings.Contains(f.Machine.Gossip, "in use") {
		p.Hint = "ss -lntup sport = :7946  # shows the program that has the port; stop it"
	}
	return []Problem{p}
}

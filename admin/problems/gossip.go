package problems

import "strings"

func gossip(f Facts) []Problem {
	if f.Machine.Gossip == "" || f.Machine.behindNAT() {
		return nil
	}
	p := New(GossipOff, "", f.Machine.Gossip)
	if strings.Contains(f.Machine.Gossip, "in use") {
		// Docker serves what has not migrated yet, and is the way back.
		p = p.WithHint("ss -lntup sport = :7946  # shows the program that uses the port; if that is dockerd, leave it running until 'skep migrate' has finished").
			WithDetails("gossip starts automatically once the port is free")
	}
	return []Problem{p}
}

package problems

func gossip(f Facts) []Problem {
	if f.Machine.Gossip == "" {
		return nil
	}
	return []Problem{{
		What: "gossip does not run, so lost nodes are noticed late: " + f.Machine.Gossip,
		Hint: `find the program that has the port with "ss -lntup sport = :7946", and stop it`,
	}}
}

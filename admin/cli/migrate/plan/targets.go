package plan

import (
	"fmt"
	"maps"
	"slices"

	"github.com/containerd/platforms"
	"github.com/moby/moby/api/types/swarm"
)

func (in Input) remote() bool { return len(in.Targets) > 0 }

// Targets returns which node takes over from each old machine, by their host names. kept has the pairs of
// earlier commands, and given those of this one. away is set while a group has left Docker. No pair may
// change then, because the group's data returns along the same pairs.
func Targets(nodes []swarm.Node, kept, given map[string]string, away bool) (map[string]string, error) {
	all := map[string]string{}
	maps.Copy(all, kept)
	for _, old := range sortedKeys(given) {
		was, now := kept[old], given[old]
		changesPair := was != "" && was != now
		switch {
		case now == "":
			return nil, fmt.Errorf("--node %s=: expected the host name of a Skep node", old)
		case was != now && !HasHost(nodes, old):
			return nil, fmt.Errorf("--node %s=%s: Docker's swarm has no node %[1]s", old, now)
		case away && len(kept) == 0:
			return nil, fmt.Errorf("--node %s=%s: some services have already moved to Skep on the same machines, so the rest cannot move to other machines", old, now)
		case away && changesPair:
			return nil, fmt.Errorf("--node %s=%s: services have moved with --node %[1]s=%[3]s already", old, now, was)
		}
		all[old] = given[old]
	}
	return all, checkDistinct(nodes, all)
}

func checkDistinct(nodes []swarm.Node, targets map[string]string) error {
	taken := map[string]string{}
	for _, n := range nodes {
		old := n.Description.Hostname
		if other, ok := taken[targets[old]]; ok && targets[old] != "" {
			return fmt.Errorf("--node: %s and %s both move to %s, but each machine needs a node of its own", other, old, targets[old])
		}
		taken[targets[old]] = old
	}
	return nil
}

// HasHost reports whether one of the nodes has a host name.
func HasHost(nodes []swarm.Node, name string) bool {
	return slices.ContainsFunc(nodes, func(n swarm.Node) bool { return n.Description.Hostname == name })
}

// Architecture returns Go's name for the architecture that a kernel or an engine reports.
func Architecture(name string) string {
	return platforms.Normalize(platforms.Platform{OS: "linux", Architecture: name}).Architecture
}

// checkTarget refuses a machine of Docker's that cannot be asked, or has no node to move to.
func (p *Plan) checkTarget(in Input, n swarm.Node) {
	old := n.Description.Hostname
	target := in.Targets[old]
	unreached := in.Unreached[n.ID]
	if unreached != "" {
		p.refuse("Docker on %s: %s", old, unreached)
	}
	m, found := in.Skep.machine(n.ID)
	was, now := n.Description.Platform.Architecture, m.Node.Description.Platform.Architecture
	switch {
	case target == "":
		p.refuse("no Skep node is set to replace %s: specify one with --node %[1]s=NODE, or take the machine out of Docker's swarm", old)
	case found && Architecture(was) != Architecture(now):
		p.refuse("%s is %s and %s is %s, but images and data need the same architecture", old, was, target, now)
	case found, in.Skep == nil:
		// The pair is fine, or there is no swarm of Skep to check it against.
	case in.Skep.Silent[target] == "":
		p.refuse("--node %s=%s: Skep's swarm has no node %[2]s", old, target)
	case unreached == "":
		p.refuse("--node %s=%s: %s", old, target, in.Skep.Silent[target])
	}
}

package scheduler

import (
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

// A task on a node that other nodes do not reach serves nobody, so such a node is chosen last. Each node reports the
// nodes whose tasks do not answer it. That names both ends of a broken path, and not the one with the firewall.

// unreachedBy returns the IDs of the nodes whose tasks do not answer n.
func unreachedBy(n *object.Node) []string {
	return strings.Fields(n.Description.Engine.Labels[labelspec.Unreached])
}

// brokenPath is a pair of nodes, of which the reporter gets no answer from the target.
type brokenPath struct{ reporter, target *candidateNode }

// cutOff returns one end of each broken path.
func (m *mirror) cutOff() map[*candidateNode]bool {
	var paths []brokenPath
	peers := map[*candidateNode]map[*candidateNode]bool{}
	add := func(n, peer *candidateNode) {
		if peers[n] == nil {
			peers[n] = map[*candidateNode]bool{}
		}
		peers[n][peer] = true
	}
	isUp := func(n *candidateNode) bool { return n != nil && n.node.Status.State == swarm.NodeStateReady }
	for _, reporter := range m.order {
		for _, id := range reporter.unreached {
			if target := m.nodes[id]; isUp(reporter) && isUp(target) {
				paths = append(paths, brokenPath{reporter: reporter, target: target})
				add(reporter, target)
				add(target, reporter)
			}
		}
	}
	blamed := map[*candidateNode]bool{}
	for _, p := range paths {
		more := len(peers[p.target]) - len(peers[p.reporter])
		onlyReporterManages := p.reporter.node.Spec.Role == swarm.NodeRoleManager && p.target.node.Spec.Role != swarm.NodeRoleManager
		// The end with more broken paths is at fault. Between equals, clients are more likely to use a manager, and
		// otherwise the target keeps its place: it has tasks, which may serve those who connect to it directly.
		if more > 0 || more == 0 && onlyReporterManages {
			blamed[p.target] = true
		} else {
			blamed[p.reporter] = true
		}
	}
	return blamed
}

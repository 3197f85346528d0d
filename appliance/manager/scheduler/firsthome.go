package scheduler

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/bindpaths"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// HomeFor chooses the node for a new volume before its services exist or mount it, so that a deploy can fill the volume
// first. users are the specs of the services that must run there. expected has, by node, other services that are yet
// to be created and will run on it. If no node fits, HomeFor says why.
func HomeFor(s *store.Snapshot, users []swarm.ServiceSpec, expected map[string][]swarm.ServiceSpec) (node, whyNone string) {
	var why tally
	var offers []homeOffer
	for n := range s.Nodes.All() {
		if offer, f := offerOf(s, n, users, expected[n.ID]); f == fit {
			offers = append(offers, offer)
		} else {
			why[f]++
		}
	}
	if len(offers) == 0 {
		return "", why.explain()
	}
	return slices.MinFunc(offers, func(a, b homeOffer) int {
		return cmp.Or(cmp.Compare(b.withData, a.withData), cmp.Compare(a.crowded, b.crowded), cmp.Compare(b.running, a.running),
			cmp.Compare(a.lowDisk, b.lowDisk), cmp.Compare(a.load, b.load), cmp.Compare(a.node, b.node))
	}).node, ""
}

// homeOffer is a node on which each user of a volume could run.
type homeOffer struct {
	node string
	// withData counts the users that have local data there, running their tasks there, and crowded their tasks that do
	// not fit beside the others. load counts the node's other tasks.
	withData, running, crowded, load int
	// lowDisk is 1 if the node has little room.
	lowDisk int
}

func offerOf(s *store.Snapshot, node *object.Node, users, expected []swarm.ServiceSpec) (homeOffer, filter) {
	o := homeOffer{node: node.ID}
	if volumes.FailedDisk(node) != "" {
		return o, failedDisk
	}
	m := &mirror{snap: s, nodes: map[string]*candidateNode{}, services: map[string]*service{}}
	m.addNode(node, 0)
	n := m.nodes[node.ID]
	for t := range s.Tasks.By(store.ByNode, node.ID) {
		svc, exists := s.Services.Get(t.ServiceID)
		switch {
		case !exists || !wanted(t):
		case slices.ContainsFunc(users, func(u swarm.ServiceSpec) bool { return u.Name == svc.Spec.Name }):
			o.running++ // its successor takes its place
		default:
			m.account(t, 1)
		}
	}
	if n.lowDisk {
		o.lowDisk = 1
	}
	o.load = n.total + len(expected)
	for _, spec := range users {
		if f := demandOf(spec).check(n); f != fit {
			return o, f
		}
		if bindpaths.Of(s, spec.Labels, &spec.TaskTemplate).Exclude(node.ID) {
			return o, noPath
		}
		if hasLocalData(s, spec, node) {
			o.withData++
		}
	}
	for _, spec := range slices.Concat(expected, users) {
		d := demandOf(spec)
		if d.checkAgain(n) != fit {
			o.crowded++
		}
		n.use(d, 1)
	}
	return o, fit
}

func demandOf(spec swarm.ServiceSpec) *demand {
	rev := &object.Revision{ServiceID: spec.Name, Spec: spec.TaskTemplate, Endpoint: spec.EndpointSpec}
	rev.Devices = len(object.SharedDevices(&rev.Spec)) > 0
	rev.Hooks = len(labelspec.HookLabels(object.OptionLabels(&spec))) > 0
	rev.MountsImages = len(object.MountedImages(&rev.Spec)) > 0
	return newDemand(rev)
}

// hasLocalData reports whether a service, or a removed one with the same mounts, has left data on a node.
func hasLocalData(s *store.Snapshot, spec swarm.ServiceSpec, n *object.Node) bool {
	for svc := range s.Services.By(store.ByName, spec.Name) {
		if homes.Tie(s, svc, 1, n.ID) != "" {
			return true
		}
	}
	return slices.ContainsFunc(homes.Volumes(&spec.TaskTemplate), func(name string) bool { return slices.Contains(homes.Marked(n), name) })
}

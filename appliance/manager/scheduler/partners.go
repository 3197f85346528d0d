package scheduler

import (
	"slices"
	"time"

	"skep/appliance/manager/loop"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// In a Compose file, services often share a local volume or a host directory. They see the same files only if they
// run on the same node. Services that share such data and have one task each are partners (package homes), and the
// scheduler keeps them together. The first one goes to a node that suits them all (placeFirst), and the others join
// it there (placeWithPartner).
//
// A demand is what a task needs of a node, and a filter is the reason why a node does not meet it, or fit.

// stackPause is how long the services of a stack must have stopped arriving before the first of them
// that may have partners is placed. A client creates them one after another.
const stackPause = time.Second

// together is what one plan knows of the services that share data.
type together struct {
	sharing *homes.Sharing // nil until it is needed
	// assigned has the node that this plan has given to a service with local data, by its ID. The
	// snapshot does not show it yet, and its partners may be in the same plan.
	assigned map[string]string
}

// partnersOf returns the services that belong on one node with a task.
func (s *Scheduler) partnersOf(t *object.Task) []homes.Partner {
	svc, ok := s.mirror.snap.Services.Get(t.ServiceID)
	if !ok || t.IsPreDeploy() {
		return nil
	}
	if s.together.sharing == nil {
		s.together.sharing = homes.NewSharing(s.mirror.snap)
	}
	return s.together.sharing.Partners(svc)
}

// meeting is a node on which a task would find a partner, or the data that they share.
type meeting struct {
	node    *candidateNode
	partner homes.Partner
}

// meetings returns the nodes of the partners, the best first: where they run, then where their
// swarm volumes make them run, then where they last ran.
func (s *Scheduler) meetings(partners []homes.Partner) []meeting {
	snap := s.mirror.snap
	var running, bound, last []meeting
	add := func(list *[]meeting, p homes.Partner, nodes ...string) {
		for _, id := range nodes {
			if n := s.mirror.nodes[id]; n != nil {
				*list = append(*list, meeting{n, p})
			}
		}
	}
	for _, p := range partners {
		add(&running, p, s.together.assigned[p.Service.ID])
		add(&running, p, homes.Running(snap, p.Service)...)
		for _, use := range volumes.UsesIn(snap, p.Service, 1) {
			if use.Volume != nil {
				add(&bound, p, s.mounting.current(use.Volume).Home)
			}
		}
		add(&last, p, p.Last(snap))
	}
	return slices.Concat(running, bound, last)
}

// withPartner returns the node on which a task joins a partner, or nil if it can join none. If why.waits() is true,
// the node cannot take the task now, and the task has to wait for it.
func (s *Scheduler) withPartner(t *object.Task, d *demand, partners []homes.Partner, now time.Time) (n *candidateNode, why wait) {
	for _, m := range s.meetings(partners) {
		// A partner that runs on a drained node stays there because of the data.
		staysThere := isEmptied(m.node.node) && slices.Contains(homes.Running(s.mirror.snap, m.partner.Service), m.node.node.ID)
		if d.check(m.node) == fit || staysThere && d.checkAvailable(m.node) == fit {
			return m.node, wait{}
		}
		if cause := s.mirror.awaited(t, d, m.node, now); cause.waits() {
			return m.node, cause.forNode(m.node.node, labelspec.DescribeData(m.partner.Data)+" of service "+m.partner.Service.Spec.Name)
		}
	}
	return nil, wait{}
}

// placeWithPartner assigns a task to the node of a partner, or lets it wait for that. It returns
// false if the task can join none.
func (s *Scheduler) placeWithPartner(t *object.Task, d *demand, partners []homes.Partner, now time.Time, c *loop.Changes) bool {
	n, why := s.withPartner(t, d, partners, now)
	switch {
	case n == nil:
		return false
	case !why.waits():
		s.assign(t, n, d, msgAssigned, now, c)
	default:
		s.waitFor(t, n.node.ID, why, now, c).stale = true // check again later: the wait also ends if the partner goes
	}
	return true
}

// awaitStack reports whether the first task of a new service has to wait, because more services of its stack are
// still being created. One of them may be a partner that cannot run on the node that we would choose now.
func (s *Scheduler) awaitStack(t *object.Task, now time.Time) bool {
	snap := s.mirror.snap
	svc, ok := snap.Services.Get(t.ServiceID)
	const longest = 30 * stackPause
	if !ok || len(s.mirror.nodes) < 2 || svc.Spec.Labels[volumes.StackLabel] == "" || now.Sub(svc.CreatedAt).Abs() > longest {
		return false
	}
	last := svc.CreatedAt
	for other := range snap.Services.All() {
		if other.Spec.Labels[volumes.StackLabel] == svc.Spec.Labels[volumes.StackLabel] && other.CreatedAt.After(last) {
			last = other.CreatedAt
		}
	}
	if now.Sub(last).Abs() >= stackPause {
		return false
	}
	s.mirror.stuck[groupOf(t)] = &refusal{stale: true, again: last.Add(stackPause)}
	return true
}

// placeFirst assigns the first task of some partners to a node that suits the others, too. It
// returns false if there is none.
func (s *Scheduler) placeFirst(t *object.Task, d *demand, partners []homes.Partner, now time.Time, c *loop.Changes) bool {
	if len(partners) == 0 {
		return false
	}
	var why tally
	n := s.mirror.grow(groupOf(t), d, &why, now).pick(&why, s.suitsAll(d, partners))
	if n != nil {
		s.assign(t, n, d, msgAssigned, now, c)
	}
	return n != nil
}

// suitsAll returns the filter for a node that can take a task and all its partners.
func (s *Scheduler) suitsAll(d *demand, partners []homes.Partner) func(*candidateNode) filter {
	var reserved Resources
	reserved.Take(&d.reserved, -1) // taking -1 times adds, so this becomes the sum of all reservations
	var others []*demand
	for _, p := range partners {
		rev := s.mirror.snap.Revision(p.Service.ID, p.Service.SpecVersion)
		other := newDemand(rev)
		s.mirror.setPaths(other, rev)
		reserved.Take(&other.reserved, -1)
		others = append(others, other)
	}
	return func(n *candidateNode) filter {
		if !n.free.Fits(&reserved) {
			return noResources
		}
		for _, other := range others {
			if f := other.check(n); f != fit {
				return f
			}
		}
		return fit
	}
}

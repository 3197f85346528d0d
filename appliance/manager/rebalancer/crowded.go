package rebalancer

import (
	"sync"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/object"
)

// crowdedFor is how long replicas may share one node beside a free one. It leaves time for a series of reboots,
// and for the label skep.rebalance.
const crowdedFor = 3 * proof

// Crowded returns the services whose replicas have all been on one node for a while, although rebalancing would spread
// them. It maps their IDs to the name of that node.
func Crowded(s *store.Snapshot, now time.Time) map[string]string {
	crowded := map[string]string{}
	survey := sync.OnceValue(func() *scheduler.Survey { return scheduler.NewSurvey(s, now) }) // it reads all tasks
	for svc := range s.Services.All() {
		if s.Nodes.Len() < 2 || s.CountTasks(svc.ID).Running < 2 || svc.PendingDelete {
			continue
		}
		n, ok := s.Nodes.Get(soleNode(s, svc, now))
		if !ok || pinned(s, svc, n) {
			continue
		}
		if why, _ := Obstacle(s, svc, now); why == "" && len(survey().Moves(svc, crowdedFor, 1)) > 0 {
			crowded[svc.ID] = n.Description.Hostname
		}
	}
	return crowded
}

// soleNode returns the node on which all tasks of a service have run for crowdedFor, or "".
func soleNode(s *store.Snapshot, svc *object.Service, now time.Time) (node string) {
	for t := range s.Tasks.By(store.ByService, svc.ID) {
		if !wanted(t) {
			continue
		}
		settled := t.Status.State == swarm.TaskStateRunning && now.Sub(time.Unix(0, t.RunningSince)) >= crowdedFor
		if !settled || node != "" && t.NodeID != node {
			return ""
		}
		node = t.NodeID
	}
	return node
}

// pinned reports whether a service's placement allows no other node. That spares the survey in the usual case.
func pinned(s *store.Snapshot, svc *object.Service, to *object.Node) bool {
	placement := object.NewPlacement(svc.Spec.TaskTemplate.Placement)
	for n := range s.Nodes.All() {
		if n != to && placement.Allows(n) {
			return false
		}
	}
	return true
}

package release

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// If no node can run the new spec of a service, its update would stop the running tasks and start no new ones. This
// file detects such an update before it is sent, so that the release can wait instead.

// whyUnschedulable returns why no node can run the new tasks of an update. It returns "" if a node can, or if the step
// would stop no running task. The current load of the nodes is ignored, because the task that is replaced may itself
// free the resources on a full node.
func (s State) whyUnschedulable(step *object.ReleaseStep) string {
	live := s.Service(step.Name)
	updatesService := step.Action == object.StepUpdate && live != nil && live.JobStatus == nil
	needsNode := updatesService && !object.ScaledToZero(step.Spec)
	if !needsNode || s.countEligibleNodes(step.Spec) > 0 {
		return ""
	}
	if !slices.ContainsFunc(s.tasksOf(live), func(t Task) bool { return t.runs() }) {
		return ""
	}
	t := normalized(*step.Spec).TaskTemplate
	var needs []string
	if len(t.Placement.Constraints) > 0 {
		needs = append(needs, "meets its constraints ("+strings.Join(t.Placement.Constraints, ", ")+")")
	}
	if t.Resources.Reservations != nil {
		needs = append(needs, "is large enough for its reservations")
	}
	if slices.ContainsFunc(object.MountsOf(&t), func(m mount.Mount) bool { return len(object.NodesOfBind(s.Mounts, m)) > 0 }) {
		needs = append(needs, "has the paths of its bind mounts")
	}
	if len(needs) == 0 {
		needs = append(needs, "can run its image")
	}
	return "no active node " + joinWithAnd(needs)
}

// countEligibleNodes counts the nodes that could run a task of a spec if they had no other tasks.
func (s State) countEligibleNodes(spec *swarm.ServiceSpec) (count uint64) {
	t := normalized(*spec).TaskTemplate
	placement := object.NewPlacement(t.Placement)
	for _, n := range s.Nodes {
		takesTasks := n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive
		reserved, capacity := t.Resources.Reservations, n.Description.Resources
		isLargeEnough := reserved == nil || reserved.NanoCPUs <= capacity.NanoCPUs && reserved.MemoryBytes <= capacity.MemoryBytes
		lacksPath := slices.ContainsFunc(object.MountsOf(&t), func(m mount.Mount) bool {
			listed := object.NodesOfBind(s.Mounts, m)
			return len(listed) > 0 && !slices.Contains(listed, n.ID)
		})
		canRunIt := isLargeEnough && !lacksPath && placement.Allows(&object.Node{Node: n})
		if takesTasks && canRunIt {
			count++
		}
	}
	return count
}

func joinWithAnd(parts []string) string { return strings.Join(parts, " and ") }

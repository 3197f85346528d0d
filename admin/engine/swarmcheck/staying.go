package swarmcheck

import (
	"fmt"
	"path"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
)

// staying finds the tasks that stay on a node that is drained, down or against their constraints, because of their local data.
func staying(f problems.Facts, s *store.Snapshot) (all []problems.Problem) {
	for svc := range s.Services.All() {
		if !homes.MountsData(&svc.Spec.TaskTemplate) {
			continue
		}
		for t := range s.Tasks.By(store.ByService, svc.ID) {
			n, ok := s.Nodes.Get(t.NodeID)
			runs := ok && t.Status.State == swarm.TaskStateRunning && t.DesiredState == swarm.TaskStateRunning
			if !runs || homes.Restarting(n) {
				continue
			}
			if n.Status.State == swarm.NodeStateDown {
				if data := homes.Stays(s, t); data != "" {
					all = append(all, awaitsNode(svc, n, data))
				}
				continue
			}
			why := "does not meet its constraints"
			if n.Spec.Availability == swarm.NodeAvailabilityDrain {
				why = "is drained"
			} else if len(excluding(&svc.Service, n.Node)) == 0 {
				continue
			}
			if data := homes.Stays(s, t); data != "" {
				all = append(all, stays(f, svc, n, why, data))
			}
		}
	}
	return all
}

// awaitsNode is for the minutes in which the swarm keeps a task on a silent node. Afterwards its successor says what it waits for.
func awaitsNode(svc *object.Service, n *object.Node, data string) problems.Problem {
	name := problems.NodeName(n.Node)
	return problems.New(problems.DataAway, svc.Spec.Name, name, labelspec.DescribeData(data)).WithPart(data + " on " + name).
		WithDetails("to let the task start elsewhere without that data: " + startWithout(svc, data)).
		WithHint("on " + name + ": systemctl start skep  # or switch the machine on")
}

func startWithout(svc *object.Service, data string) string {
	return fmt.Sprintf("skep service update --label-add %s %s", api.ShellWord(labelspec.AddAnywhere(svc.Spec.Labels, data)), svc.Spec.Name)
}

func stays(f problems.Facts, svc *object.Service, n *object.Node, why, data string) problems.Problem {
	name := problems.NodeName(n.Node)
	p := problems.New(problems.TaskStays, svc.Spec.Name, name, why, labelspec.DescribeData(data)).WithPart(data + " on " + name)
	without := startWithout(svc, data)
	if path.IsAbs(data) {
		return p.WithDetails("first copy the directory to the other nodes, unless they have the same files there, as with NFS").WithHint(without)
	}
	return p.WithDetails("to let the task start elsewhere without that data: " + without).
		WithHint(fmt.Sprintf("skep volume adopt %s --node %s  # the volume then moves with its task", data, problems.NodeArgument(f, n.Node)))
}

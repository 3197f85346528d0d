package swarmcheck

import (
	"fmt"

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
			isDown := n.Status.State == swarm.NodeStateDown
			if mayStay := !isDown && !isDrained(n) && len(excluding(&svc.Service, n.Node)) == 0; mayStay {
				continue
			}
			tr, found := homes.AwaitedTrace(s, t)
			if !found {
				continue
			}
			// The label lists a template as the spec has it.
			held := heldTask{service: svc.Spec.Name, node: n, data: homes.Name(s, tr), label: api.ShellWord(labelspec.AddAnywhere(svc.Spec.Labels, tr.Volume))}
			held.canMove = homes.CanAdopt(&svc.Spec, tr.Volume)
			if isDown {
				all = append(all, held.awaitsNode())
			} else {
				all = append(all, held.stays(f))
			}
		}
	}
	return all
}

func isDrained(n *object.Node) bool { return n.Spec.Availability == swarm.NodeAvailabilityDrain }

// heldTask is a task that its local data holds on a node.
type heldTask struct {
	service string
	node    *object.Node
	// data is the volume's name or the directory, and label the quoted label that releases the task from it.
	data, label string
	// canMove is set if the data can become a swarm volume.
	canMove bool
}

// awaitsNode is for the minutes in which the swarm keeps a task on a silent node. Afterwards its successor says what it waits for.
func (h heldTask) awaitsNode() problems.Problem {
	name := problems.NodeName(h.node.Node)
	return problems.New(problems.DataAway, h.service, name, labelspec.DescribeData(h.data)).WithPart(h.data + " on " + name).
		WithDetails("to let the task start elsewhere without that data: " + h.release()).
		WithHint("on " + name + ": systemctl start skep  # or switch the machine on")
}

func (h heldTask) release() string {
	return fmt.Sprintf("skep service update --label-add %s %s", h.label, h.service)
}

func (h heldTask) stays(f problems.Facts) problems.Problem {
	name, argument := problems.NodeName(h.node.Node), problems.NodeArgument(f, h.node.Node)
	why, keep := "does not meet its constraints", "skep node inspect --pretty "+argument+"  # shows what the constraints test"
	if isDrained(h.node) {
		why, keep = "is drained", "skep node update --availability pause "+argument+"  # keeps the task there, and adds no others"
	}
	p := problems.New(problems.TaskStays, h.service, name, why, labelspec.DescribeData(h.data)).WithPart(h.data + " on " + name)
	if !h.canMove {
		// A pasted hint must not start the task without its data.
		return p.WithDetails("to move the task, scale it to 0, copy the files to the other nodes unless they have them, as with NFS, and run: " + h.release()).
			WithHint(keep)
	}
	return p.WithDetails("to let the task start elsewhere without that data: " + h.release()).
		WithHint(fmt.Sprintf("skep volume adopt %s --node %s  # the volume then moves with its task", h.data, argument))
}

package swarmcheck

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
)

// leftBehind finds local volumes and directories whose task has moved to another node.
func leftBehind(f problems.Facts, s *store.Snapshot) []problems.Problem {
	var left []object.LeftVolume
	for o := range s.Services.All() {
		left = append(left, homes.Left(s, o)...)
	}
	return leftVolumes(f, left)
}

func leftVolumes(f problems.Facts, left []object.LeftVolume) (all []problems.Problem) {
	node := func(id string) int {
		return slices.IndexFunc(f.Nodes, func(n swarm.Node) bool { return n.ID == id })
	}
	for _, v := range left {
		i, from := slices.IndexFunc(f.Services, func(s swarm.Service) bool { return s.ID == v.ServiceID }), node(v.From.Node)
		if i < 0 || from < 0 {
			continue
		}
		svc, old := &f.Services[i], f.Nodes[from]
		label := object.LeftBehindLabel(svc, v.Slot)
		giveUp := fmt.Sprintf("skep node update --label-add %s=%s %s", label, v.From.Task, problems.NodeArgument(f, old))
		givenUp := old.Spec.Labels[label] == v.From.Task
		if strings.HasPrefix(v.From.Task, labelspec.HomePrefix) {
			giveUp = fmt.Sprintf("skep node update --label-rm %s %s", v.From.Task, problems.NodeArgument(f, old))
			givenUp = old.Spec.Labels[v.From.Task] == ""
		}
		if givenUp {
			continue
		}
		task, now, back := "its task", "a node that was removed", pin(f, svc, old)
		if to := node(v.To.Node); to >= 0 {
			now = problems.NodeName(f.Nodes[to])
		}
		if r := svc.Spec.Mode.Replicated; r != nil && r.Replicas != nil && *r.Replicas > 1 {
			// A constraint would move the other tasks, too.
			task, back = fmt.Sprintf("task %d", v.Slot), "skep service update --force "+svc.Spec.Name
			if to := node(v.To.Node); to >= 0 {
				back = fmt.Sprintf("skep node update --label-add %s=%s %s && %s", label, v.To.Task, problems.NodeArgument(f, f.Nodes[to]), back)
			}
		}
		kind, both := problems.VolumeLeftBehind, "volumes"
		if path.IsAbs(v.Name) {
			kind, both = problems.DirectoryLeftBehind, "directories"
		}
		p := problems.New(kind, svc.Spec.Name, v.Name, problems.NodeName(old), task, now).WithPart(v.Name+" on "+problems.NodeName(old)).
			WithDetails(
				"the command below moves the task back; both "+both+" stay as they are",
				fmt.Sprintf("if the copy on %s is not needed, clear this warning with: %s", problems.NodeName(old), giveUp),
			).
			WithHint(back)
		if old.Spec.Availability != swarm.NodeAvailabilityActive {
			p.Hint = fmt.Sprintf("skep node update --availability active %s && %s", problems.NodeArgument(f, old), back)
		}
		if old.Status.State != swarm.NodeStateReady {
			p.Details[0] = fmt.Sprintf("start or unlock %s first; then %s", problems.NodeName(old), p.Details[0])
		}
		stays := ""
		if len(excluding(svc, old)) > 0 {
			stays = "a placement constraint keeps the task off " + problems.NodeName(old)
		}
		if to := node(v.To.Node); to >= 0 && v.Before != "" && f.Nodes[to].Spec.Labels[label] != v.Before {
			stays = fmt.Sprintf("the task has returned to the volume that it had on %s; the data that it wrote while it ran on another node is on %s", now, problems.NodeName(old))
		}
		if stays != "" {
			p.Details = []string{
				stays + "; if the copy there is not needed, the command below clears this warning",
				"to use that copy instead: " + p.Hint,
			}
			p.Hint = giveUp
		}
		if kind == problems.DirectoryLeftBehind {
			p = p.WithDetails(fmt.Sprintf("if all nodes have the same files there, as with NFS: skep service update --label-add %s %s", api.ShellWord(labelspec.AddAnywhere(svc.Spec.Labels, v.Name)), svc.Spec.Name))
		}
		all = append(all, p)
	}
	return all
}

// pin returns the command that has a service run on one node only.
func pin(f problems.Facts, svc *swarm.Service, n swarm.Node) string {
	words := []string{"skep service update"}
	for _, text := range excluding(svc, n) {
		words = append(words, "--constraint-rm", api.ShellWord(text))
	}
	constraint := "node.hostname==" + n.Description.Hostname
	if problems.NodeArgument(f, n) == n.ID {
		constraint = "node.id==" + n.ID
	}
	return strings.Join(append(words, "--constraint-add", constraint, svc.Spec.Name), " ")
}

// excluding returns the constraints of a service that a node does not meet.
func excluding(svc *swarm.Service, n swarm.Node) []string {
	return object.NewPlacement(svc.Spec.TaskTemplate.Placement).Unmet(&object.Node{Node: n})
}

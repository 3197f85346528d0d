package volumeapi

// A single task has local anonymous volumes if its service is from before the upgrade, or has had replicas. Only its node
// knows of them, so no task waits for them. Status asks the nodes, and says how to keep such a volume.

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/problems"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

const (
	taskVolumesPath = "/skep/task-volumes"
	// unrecordedTimeout is how long status waits for the nodes.
	unrecordedTimeout = 2 * time.Second
)

// taskVolume is a volume that a running task has mounted.
type taskVolume struct {
	Task, Name, Target string
}

// Containers lists the containers of this node.
type Containers interface {
	List(ctx context.Context, all, size bool) ([]container.Summary, error)
}

// TaskVolumesRoute returns the route by which managers ask this node for the volumes of its running tasks.
func (a *API) TaskVolumesRoute() admin.Route {
	return a.Router.Read("GET "+taskVolumesPath, func(w http.ResponseWriter, r *http.Request) error {
		list, err := a.taskVolumesHere(r.Context())
		if err != nil {
			return err
		}
		return httpapi.WriteJSON(w, http.StatusOK, list)
	})
}

func (a *API) taskVolumesHere(ctx context.Context) (list []taskVolume, _ error) {
	running, err := a.Containers.List(ctx, false, false)
	for _, c := range running {
		task := labelspec.TaskOf(c.Labels, c.Names...)
		for _, m := range c.Mounts {
			if task != "" && m.Type == mount.TypeVolume {
				list = append(list, taskVolume{Task: task, Name: m.Name, Target: m.Destination})
			}
		}
	}
	return list, err
}

// unrecordedNotes returns a note for each local anonymous volume of a running single task.
func (a *API) unrecordedNotes(ctx context.Context, s *store.Snapshot) (notes []problems.Problem) {
	ctx, cancel := context.WithTimeout(ctx, unrecordedTimeout)
	defer cancel()
	self := a.State.Swarm.Info(ctx).NodeID
	answers := remote.Each(nodesOfSingleTasks(s), func(n *object.Node) ([]taskVolume, error) {
		if n.ID == self {
			return a.taskVolumesHere(ctx)
		}
		return remote.Get[[]taskVolume](ctx, a.Nodes, n.ID, taskVolumesPath, maxLocalList)
	})
	for _, answer := range answers { // a node of 1.2.0 does not answer, and keeps no anonymous volume either
		for _, v := range answer.Value {
			t, ok := s.Tasks.Get(v.Task)
			if !ok || t.NodeID != answer.Node.ID || !runsAlone(s, t) {
				continue
			}
			if svc, _ := s.Services.Get(t.ServiceID); isUnrecorded(&svc.Spec, v) {
				notes = append(notes, unrecordedNote(s, svc.Spec.Name, volumes.NodeName(s, t.NodeID), v))
			}
		}
	}
	slices.SortFunc(notes, func(a, b problems.Problem) int { return strings.Compare(a.What, b.What) })
	return notes
}

func nodesOfSingleTasks(s *store.Snapshot) (nodes []*object.Node) {
	for n := range s.Nodes.All() {
		for t := range s.Tasks.By(store.ByNode, n.ID) {
			if runsAlone(s, t) && volumes.Up(s, n.ID) {
				nodes = append(nodes, n)
				break
			}
		}
	}
	return nodes
}

func runsAlone(s *store.Snapshot, t *object.Task) bool {
	svc, ok := s.Services.Get(t.ServiceID)
	runs := t.Status.State == swarm.TaskStateRunning && !object.Ended(t.DesiredState)
	return ok && runs && !t.IsPreDeploy() && object.HasOneTask(&svc.Spec)
}

// isUnrecorded reports whether a volume is anonymous, should be kept, and has no record as such.
func isUnrecorded(spec *swarm.ServiceSpec, v taskVolume) bool {
	isAnonymous := slices.Contains(object.AnonymousTargets(&spec.TaskTemplate, []string{v.Target}), v.Target)
	hasRecord := v.Name == object.AnonymousName(spec.Name, v.Target)
	return isAnonymous && !hasRecord && volumes.KeepsAnonymous(spec, v.Target)
}

func unrecordedNote(s *store.Snapshot, service, node string, v taskVolume) problems.Problem {
	hint := fmt.Sprintf("docker service update --mount-add %s %s", api.ShellWord("src="+v.Name+",dst="+v.Target), service)
	if volumes.Named(s, v.Name) == nil {
		hint = fmt.Sprintf("skep volume adopt %s --node %s && %s", api.ShellWord(v.Name), api.ShellWord(node), hint)
	}
	p := problems.New(problems.VolumeUnprotected, v.Name, node).
		WithDetails(fmt.Sprintf("it is the anonymous volume of service %s at %s, and after a drain or an outage the next task starts without it", service, v.Target)).
		WithHint(hint + "  # makes it a swarm volume that the service names")
	p.Severity = problems.Info
	return p
}

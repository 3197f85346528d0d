package stackcmd

import (
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/admin/cli/apiclient"
)

// untilEnded ends the wait for a service that does its work and is not restarted. docker's command
// would wait for ever for its task to run, so it is shown one that does.
type untilEnded struct {
	client.APIClient
	out io.Writer
	// seen has the IDs of the services that were named.
	seen sync.Map
}

func (u *untilEnded) TaskList(ctx context.Context, options client.TaskListOptions) (client.TaskListResult, error) {
	list, err := u.APIClient.TaskList(ctx, options)
	for i, t := range list.Items {
		policy := t.Spec.RestartPolicy
		stays := policy != nil && (policy.Condition == swarm.RestartPolicyConditionNone || policy.Condition == swarm.RestartPolicyConditionOnFailure)
		if t.Status.State != swarm.TaskStateComplete || t.JobIteration != nil || !stays || hasSuccessor(list.Items, t) {
			continue
		}
		list.Items[i].DesiredState, list.Items[i].Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
		if _, named := u.seen.LoadOrStore(t.ServiceID, true); !named {
			service, _ := u.ServiceInspect(ctx, t.ServiceID, client.ServiceInspectOptions{}) // the wait itself reports that
			fmt.Fprintln(u.out, "Service", apiclient.Printable(service.Service.Spec.Name), "has run and ended")
		}
	}
	return list, err
}

func hasSuccessor(all []swarm.Task, t swarm.Task) bool {
	for _, o := range all {
		sameSlot := o.ServiceID == t.ServiceID && o.Slot == t.Slot && (t.Slot > 0 || o.NodeID == t.NodeID)
		if sameSlot && o.CreatedAt.After(t.CreatedAt) {
			return true
		}
	}
	return false
}

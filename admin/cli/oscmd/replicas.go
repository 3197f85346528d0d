package oscmd

import (
	"context"
	"fmt"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/store/object"
	"skep/store/object/ready"
)

// afterReplicas turns the update of a node into a wait, if its reboot would take a second replica from a replicated store.
func afterReplicas(ctx context.Context, api client.APIClient, update RollingStep) RollingStep {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	services, err := api.ServiceList(ctx, client.ServiceListOptions{})
	var tasks client.TaskListResult
	if err == nil {
		tasks, err = api.TaskList(ctx, client.TaskListOptions{Filters: client.Filters{}.Add("desired-state", "running")})
	}
	why := awaitedReplicas(services.Items, tasks.Items, update.Node.ID)
	if err != nil {
		why = "cannot check the services: " + err.Error()
	}
	if why == "" {
		return update
	}
	return RollingStep{Action: RollingWait, Node: update.Node, Reason: why}
}

// awaitedReplicas returns why a node must not reboot yet, or "". tasks are those that should run.
func awaitedReplicas(services []swarm.Service, tasks []swarm.Task, node string) string {
	for _, svc := range services {
		if !object.HasReplicaVolumes(&svc.Spec) {
			continue
		}
		var working uint64
		isNeeded := false
		for _, t := range tasks {
			if t.ServiceID == svc.ID && ready.Of(ready.Shown(t.Status)) == ready.Ready {
				working++
				isNeeded = isNeeded || t.NodeID == node
			}
		}
		if replicas := *svc.Spec.Mode.Replicated.Replicas; isNeeded && working < replicas {
			return fmt.Sprintf("the node has a replica of service %s, and only %d of its %d replicas are healthy", svc.Spec.Name, working, replicas)
		}
	}
	return ""
}

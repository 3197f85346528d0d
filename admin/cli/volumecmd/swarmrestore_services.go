package volumecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/pki/backup"
	"skep/store/pace"
)

const (
	restorePollInterval = 500 * time.Millisecond
	leaderWait          = time.Minute
	// quietTime is how long no task must have been on its way before the services count as settled. It
	// is longer than the default delay of a restart.
	quietTime = 8 * time.Second
	// servicesWait bounds the wait, for services that fail again and again or pull a large image.
	servicesWait = 3 * time.Minute
)

// awaitLeader waits until the restored node is ready. If it is not, the requests that follow say why.
func awaitLeader(ctx context.Context, docker command.Cli, id string) {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	for {
		n, err := docker.Client().NodeInspect(ctx, id, client.NodeInspectOptions{})
		if err == nil && n.Node.Status.State == swarm.NodeStateReady || pace.Pause(ctx, restorePollInterval) != nil {
			return
		}
	}
}

// awaitServices waits until all services run or nothing changes any more, and says which run.
func awaitServices(ctx context.Context, docker command.Cli) []backup.Outcome {
	began := time.Now()
	tries := map[string]map[string]bool{}
	for busy := began; ; {
		services, err := docker.Client().ServiceList(ctx, client.ServiceListOptions{Status: true})
		tasks, listErr := docker.Client().TaskList(ctx, client.TaskListOptions{})
		if err = cmp.Or(err, listErr); err != nil {
			return []backup.Outcome{{Kind: "services", Failed: true, Detail: "their state is unknown: " + err.Error(), Command: "skep status"}}
		}
		if anyStarting(tasks.Items, tries) {
			busy = time.Now()
		}
		outcomes := serviceOutcomes(services.Items, tasks.Items)
		// The tasks in the backup count as running until their nodes have said otherwise.
		allRun := !slices.ContainsFunc(outcomes, func(o backup.Outcome) bool { return !o.Back }) && time.Since(busy) > 4*restorePollInterval
		if allRun || time.Since(busy) > quietTime || time.Since(began) > servicesWait || pace.Pause(ctx, restorePollInterval) != nil {
			return outcomes
		}
	}
}

// anyStarting reports whether a task is on its way whose slot has not failed twice already. It notes
// in tries the tasks that each slot was seen to start.
func anyStarting(tasks []swarm.Task, tries map[string]map[string]bool) (starting bool) {
	const enough = 2
	onTheWay := []swarm.TaskState{swarm.TaskStateAssigned, swarm.TaskStateAccepted, swarm.TaskStatePreparing, swarm.TaskStateReady, swarm.TaskStateStarting}
	for _, t := range tasks {
		if t.DesiredState != swarm.TaskStateRunning || !slices.Contains(onTheWay, t.Status.State) {
			continue
		}
		slot := fmt.Sprint(t.ServiceID, t.Slot)
		if tries[slot] == nil {
			tries[slot] = map[string]bool{}
		}
		tries[slot][t.ID] = true
		starting = starting || len(tries[slot]) <= enough
	}
	return starting
}

func serviceOutcomes(services []swarm.Service, tasks []swarm.Task) (outcomes []backup.Outcome) {
	slices.SortFunc(services, func(a, b swarm.Service) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) })
	for _, s := range services {
		if s.JobStatus != nil || s.ServiceStatus == nil {
			continue
		}
		running, desired := s.ServiceStatus.RunningTasks, s.ServiceStatus.DesiredTasks
		o := backup.Outcome{Kind: "service", Name: s.Spec.Name, Back: running >= desired, Detail: fmt.Sprintf("%d of %d tasks run", running, desired)}
		if !o.Back {
			o.Detail += reason(s.ID, tasks)
			o.Command = "skep service ps --no-trunc " + s.Spec.Name
		}
		outcomes = append(outcomes, o)
	}
	return outcomes
}

// reason returns the last error of a service's tasks, as the end of a sentence.
func reason(service string, tasks []swarm.Task) string {
	var last swarm.TaskStatus
	for _, t := range tasks {
		if t.ServiceID == service && t.Status.Err != "" && t.Status.Timestamp.After(last.Timestamp) {
			last = t.Status
		}
	}
	if last.Err == "" {
		return ""
	}
	return ": " + last.Err
}

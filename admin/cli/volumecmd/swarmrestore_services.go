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

// After a restore, skep restore reports which services run again. Some may never start, for example because their
// node or their data is lost, so the command cannot simply wait for all. It waits until no more tasks are starting.

const (
	restorePollInterval = 500 * time.Millisecond
	leaderWait          = time.Minute
	// quietTime is how long no task may have been starting before the services count as settled. It is longer than
	// the default delay of a restart.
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

// awaitServices waits until all services run or nothing changes any more, and returns an outcome for each.
func awaitServices(ctx context.Context, docker command.Cli) []backup.Outcome {
	began := time.Now()
	lastStarting := began
	tries := map[string]map[string]bool{}
	for {
		services, err := docker.Client().ServiceList(ctx, client.ServiceListOptions{Status: true})
		tasks, listErr := docker.Client().TaskList(ctx, client.TaskListOptions{})
		if err = cmp.Or(err, listErr); err != nil {
			return []backup.Outcome{{Kind: "services", Failed: true, Detail: "their state is unknown: " + err.Error(), Command: "skep status"}}
		}
		// The tasks of a node that has yet to connect count as running, and are replaced only when it is marked as down.
		if anyStarting(tasks.Items, tries) || (commands{docker: docker}).expectsNodes(ctx) {
			lastStarting = time.Now()
		}
		outcomes := serviceOutcomes(services.Items, tasks.Items)
		quietFor := time.Since(lastStarting)
		allBack := !slices.ContainsFunc(outcomes, func(o backup.Outcome) bool { return !o.Back })
		// The tasks in the backup count as running until their nodes report otherwise, so allBack is believed
		// only after a few polls.
		allRun := allBack && quietFor > 4*restorePollInterval
		givenUp := quietFor > quietTime || time.Since(began) > servicesWait
		if allRun || givenUp {
			return outcomes
		}
		_ = pace.Pause(ctx, restorePollInterval) // if ctx has ended, the next request fails
	}
}

// anyStarting reports whether a task is starting. It ignores a replica after its second attempt, so that a service
// which keeps crashing does not prolong the wait. tries has the IDs of the tasks that were seen starting, by service
// and slot, and is updated.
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

// serviceOutcomes says for each service, except jobs, whether all its tasks run.
func serviceOutcomes(services []swarm.Service, tasks []swarm.Task) (outcomes []backup.Outcome) {
	slices.SortFunc(services, func(a, b swarm.Service) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) })
	for _, s := range services {
		if s.JobStatus != nil || s.ServiceStatus == nil {
			continue
		}
		running, desired := s.ServiceStatus.RunningTasks, s.ServiceStatus.DesiredTasks
		o := backup.Outcome{Kind: "service", Name: s.Spec.Name, Back: running >= desired, Detail: fmt.Sprintf("%d of %d tasks run", running, desired)}
		if !o.Back {
			o.Failed = true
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

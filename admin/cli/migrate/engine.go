package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/migrate/plan"
	"skep/store/object"
	"skep/store/pace"
)

// engine is a manager of either swarm.
type engine struct {
	client.APIClient
	name string
}

// manager returns the information of an engine. It fails unless the engine is a manager, and of the kind
// that its name says: with the two addresses swapped, a move would remove services from the wrong swarm.
func (e engine) manager(ctx context.Context) (system.Info, error) {
	info, err := e.Info(ctx, client.InfoOptions{})
	switch {
	case err != nil:
		return info.Info, fmt.Errorf("query %s: %w", e.name, err)
	case !info.Info.Swarm.ControlAvailable || info.Info.Swarm.Cluster == nil:
		return info.Info, fmt.Errorf("%s at %s is not a swarm manager, or is locked", e.name, e.DaemonHost())
	}
	// Both speak Docker's API, but only Skep has a route for the swarm volumes.
	_, err = e.volumes(ctx)
	isDocker := errors.Is(err, apiclient.ErrNoRoute)
	isSkep := err == nil
	wantDocker := e.name == nameOfDocker
	switch {
	case isDocker && wantDocker:
		return info.Info, nil
	case isDocker, isSkep && wantDocker:
		return info.Info, fmt.Errorf("the server at %s is not %s: --from must point to Docker, and --host or DOCKER_HOST to Skep", e.DaemonHost(), e.name)
	}
	return info.Info, err
}

func (e engine) volumes(ctx context.Context) (list []api.Volume, err error) {
	err = apiclient.Get(ctx, e, "/skep/volumes", &list)
	return list, err
}

func (e engine) services(ctx context.Context) (map[string]swarm.Service, error) {
	list, err := e.ServiceList(ctx, client.ServiceListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list %s's services: %w", e.name, err)
	}
	byName := map[string]swarm.Service{}
	for _, s := range list.Items {
		byName[s.Spec.Name] = s
	}
	return byName, nil
}

// checkAbsent fails if an engine has a service of the group.
func (e engine) checkAbsent(ctx context.Context, g *plan.Group) error {
	there, err := e.services(ctx)
	for _, s := range g.Services {
		if _, ok := there[s.Spec.Name]; ok {
			return fmt.Errorf("service %s was created in %s during the migration, so both swarms would run it: remove it there, and run this command again", s.Spec.Name, e.name)
		}
	}
	return err
}

func (e engine) remove(ctx context.Context, id string) error {
	if _, err := e.ServiceRemove(ctx, id, client.ServiceRemoveOptions{}); err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("remove %s's service %s: %w", e.name, id, err)
	}
	return nil
}

// leftover names a task of a removed service that has not ended, if there is one.
func (e engine) leftover(ctx context.Context) (string, error) {
	tasks, err := e.TaskList(ctx, client.TaskListOptions{})
	if err != nil {
		return "", err
	}
	services, err := e.ServiceList(ctx, client.ServiceListOptions{})
	for _, t := range tasks.Items {
		mayRun := t.NodeID != "" && !object.Ended(t.Status.State)
		serviceExists := func(s swarm.Service) bool { return s.ID == t.ServiceID }
		ofRemovedService := t.ServiceID != "" && !slices.ContainsFunc(services.Items, serviceExists)
		if mayRun && ofRemovedService {
			return fmt.Sprintf("%s's task %s is %s", e.name, t.ID, t.Status.State), err
		}
	}
	return "", err
}

// lagging names a service that has fewer running tasks than it had before the move, if there is one.
func (e engine) lagging(ctx context.Context, g *plan.Group) (string, error) {
	there, err := e.services(ctx)
	if err != nil {
		return "", err
	}
	tasks, err := e.TaskList(ctx, client.TaskListOptions{})
	return lagging(g, there, tasks.Items), err
}

func lagging(g *plan.Group, there map[string]swarm.Service, tasks []swarm.Task) string {
	for _, s := range g.Services {
		now := there[s.Spec.Name]
		want := uint64(len(s.Nodes))
		if r := now.Spec.Mode.Replicated; r != nil && r.Replicas != nil {
			want = min(want, *r.Replicas)
		}
		if running, why := count(tasks, now.ID); running < want {
			return fmt.Sprintf("service %s has %d of %d tasks running%s", s.Spec.Name, running, want, why)
		}
	}
	return ""
}

// count returns how many tasks of a service run, and the error of one that does not.
func count(tasks []swarm.Task, service string) (running uint64, why string) {
	for _, t := range tasks {
		switch {
		case t.ServiceID != service || service == "":
		case t.Status.State == swarm.TaskStateRunning:
			running++
		case t.Status.Err != "":
			why = " (" + t.Status.Err + ")"
		}
	}
	return running, why
}

// finalError is an obstacle that waiting will not remove.
type finalError struct{ error }

// await calls obstacle until it returns neither a text nor an error. After the timeout it fails with the
// last of those. Only a [finalError] ends the wait earlier.
func (s *swarms) await(ctx context.Context, obstacle func(context.Context) (string, error)) error {
	return awaitFor(ctx, s.timeout, obstacle)
}

func awaitFor(ctx context.Context, timeout time.Duration, obstacle func(context.Context) (string, error)) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var last string
	for {
		text, err := obstacle(ctx)
		switch {
		case err == nil && text == "":
			return nil
		case errors.As(err, new(finalError)):
			return err
		case ctx.Err() != nil && last != "":
			// The deadline has cut this attempt short, so every machine seems silent. The reason from the
			// attempt before is the true one.
		case err == nil:
			last = text
		case ctx.Err() == nil:
			last = err.Error()
		}
		err = pace.Pause(ctx, 200*time.Millisecond)
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return fmt.Errorf("after %s, %s", timeout, cmp.Or(last, "no answer"))
		}
		if err != nil {
			return err
		}
	}
}

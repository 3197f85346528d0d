// Package runapi serves "skep stack run": it runs a one-off command in a new container that is configured like a
// service's containers.
//
// The command gets a job of its own, called a run, so that the service does not change and the
// container is placed, connected and given its secrets like any task. A single request
// creates the run, carries its input and output, and removes it when the command exits or the client
// disconnects. Meanwhile the manager renews a lease on the run. If the manager fails, the lease expires, and the leader
// removes the run: see [labelspec.RunLease].
package runapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmapi"
	"skep/admin/engine/swarmstate"
	"skep/exec/stdio"
	"skep/store"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/pace"
)

// Containers are those of one node.
type Containers interface {
	Inspect(ctx context.Context, ref string, size bool) (container.InspectResponse, error)
	Attach(ctx context.Context, ref string, s stdio.Streams) error
	Resize(ctx context.Context, ref string, height, width uint) error
}

// API serves the route.
type API struct {
	Router   *httpapi.Router
	State    *swarmstate.State
	Guard    *hostaccess.Guard
	Nodes    *remote.Client
	Services *swarmapi.API
	// Containers are this node's.
	Containers Containers
}

// Routes returns the routes for clients.
func (a *API) Routes() []admin.Route {
	return []admin.Route{a.Router.Write(admin.Operator, "POST /skep/stacks/{name}/services/{service}/run", a.run)}
}

// run creates the job, turns the connection into a stream, and serves that until the command or the client ends.
func (a *API) run(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	req, err := httpapi.Decode[api.RunRequest](r)
	if err != nil {
		return err
	}
	if r.Header.Get("Upgrade") == "" {
		return httpapi.Invalid("this route upgrades the connection to a stream: send the headers Connection: Upgrade and Upgrade: tcp")
	}
	id, notes, err := a.create(ctx, r.PathValue("name"), r.PathValue("service"), req)
	if err != nil {
		return err
	}
	sess, err := a.newSession(w)
	if err != nil {
		a.remove(ctx, id)
		return err
	}
	sess.serve(ctx, func(ctx context.Context) (int, error) {
		defer a.remove(ctx, id)
		for _, note := range notes {
			sess.note(note)
		}
		return sess.execute(ctx, id)
	})
	return nil
}

// create stores the run, if the caller may give the service such a spec.
func (a *API) create(ctx context.Context, stack, name string, req api.RunRequest) (id string, notes []string, _ error) {
	s, err := a.State.Read(ctx)
	if err != nil {
		return "", nil, err
	}
	svc, warnings, err := a.find(ctx, s, stack, name, req)
	if err != nil {
		return "", nil, err
	}
	spec, notes, err := plan(s, svc, req)
	if err != nil {
		return "", nil, err
	}
	if err = a.Guard.AllowService(ctx, s, swarmapi.EffectiveLabels(spec, svc.Options)); err != nil {
		return "", nil, err
	}
	// The command can read the service's secrets and configs, so they are marked as for any service of this caller.
	mark := a.Guard.Marks(ctx, s, spec)
	err = a.State.Change(ctx, func(_ *store.Snapshot, tx *store.Tx) error {
		id = createRun(tx, svc, spec, hostaccess.Restricts(ctx, spec))
		mark(tx)
		return nil
	})
	return id, append(warnings, notes...), err
}

// createRun adds a run of svc to tx, and returns its ID.
func createRun(tx *store.Tx, svc *object.Service, spec swarm.ServiceSpec, isRestricted bool) string {
	run := store.CreateService(tx, spec, svc.Auth)
	// The run inherits the service's grants, without which the labels for options of docker run and for devices
	// have no effect.
	if svc.Options {
		store.GrantOptions(tx, run)
	}
	if svc.Devices {
		store.GrantDevices(tx, run)
	}
	if svc.Hooks {
		store.GrantHooks(tx, run)
	}
	store.RestrictService(tx, run, svc.Restricted || isRestricted)
	return run.ID
}

// serviceOf finds a service of a stack by its name in the file, or by its full name.
func serviceOf(s *store.Snapshot, stack, name string) (*object.Service, error) {
	all := map[string]*object.Service{}
	var names []string
	for o := range s.Services.All() {
		if !o.PendingDelete && o.Spec.Labels[api.StackLabel] == stack {
			all[o.Spec.Name] = o
			names = append(names, strings.TrimPrefix(o.Spec.Name, stack+"_"))
		}
	}
	for _, full := range []string{stack + "_" + name, name} {
		if o, ok := all[full]; ok {
			return o, nil
		}
	}
	if len(names) == 0 {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "nothing found in stack: %.200s", stack)
	}
	slices.Sort(names)
	return nil, errkind.Errorf(errdefs.ErrNotFound, "stack %s has no service %.200s: its services are %s", stack, name, strings.Join(names, ", "))
}

// renew keeps the lease of a run by rewriting the run unchanged, which tells the leader that it still has a client.
// It returns an error if no write has succeeded for the length of the lease, and nil when ctx ends.
func (a *API) renew(ctx context.Context, id string) error {
	for renewed := time.Now(); pace.Pause(ctx, labelspec.RunLease/4) == nil; {
		err := a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
			if run, ok := s.Services.Get(id); ok {
				tx.Update(swarmstate.Clone(run))
			}
			return nil
		})
		if err == nil {
			renewed = time.Now()
		} else if time.Since(renewed) > labelspec.RunLease {
			return fmt.Errorf("the command was stopped, because this manager lost contact with the swarm: %w", err)
		}
	}
	return nil
}

// remove deletes a run, even if the request was cancelled. It retries for long enough to outlast an election. If it
// still fails, the leader deletes the run when its lease ends.
func (a *API) remove(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), labelspec.RunLease/4)
	defer cancel()
	for {
		err := a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
			if run, ok := s.Services.Get(id); ok {
				tx.Delete(run)
			}
			return nil
		})
		if err == nil {
			return
		}
		if pace.Pause(ctx, time.Second) != nil {
			a.State.Logger.WarnContext(ctx, "cannot remove the job of a 'skep stack run' command; the leader will remove it", "service", id, "err", err)
			return
		}
	}
}

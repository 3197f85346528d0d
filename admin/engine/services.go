package engine

import (
	"context"
	"net/http"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/store"
	"skep/store/errkind"
	"skep/store/homes"
	"skep/store/ident"
	"skep/store/object"
)

func (a *API) serviceRoutes() []admin.Route {
	return []admin.Route{
		a.read("GET /services", a.listServices),
		a.read("GET /services/{id}", a.inspectService),
		a.read("GET /services/{id}/logs", a.serviceLogs),
		a.write(admin.Operator, "POST /services/create", a.createService),
		a.write(admin.Operator, "POST /services/{id}/update", a.updateService),
		a.write(admin.Operator, "DELETE /services/{id}", a.removeService),
	}
}

// showService returns a service as the API shows it.
func (a *API) showService(s *object.Service) swarm.Service {
	a.versions.show(s)
	shown := s.Service
	shown.Spec.Labels = labels(shown.Spec.Labels)
	if shown.PreviousSpec != nil {
		shown.PreviousSpec = new(*shown.PreviousSpec)
		shown.PreviousSpec.Labels = labels(shown.PreviousSpec.Labels)
	}
	return shown
}

// findService finds a service. One that is being removed is not found.
func findService(s *store.Snapshot, ref string) (*object.Service, error) {
	o, err := s.Services.Find(ref)
	if err == nil && o.PendingDelete {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "service %s not found", ref)
	}
	return o, err
}

func (a *API) listServices(w http.ResponseWriter, r *http.Request) error {
	f, err := filterBy(r, "id", "label", "mode", "name", "runtime")
	if err != nil {
		return err
	}
	s, err := a.state(r.Context())
	if err != nil {
		return err
	}
	show := a.showService
	if flag(r, "status") && minorOf(r) >= 41 {
		show = func(o *object.Service) swarm.Service {
			shown := a.showService(o)
			shown.ServiceStatus = serviceStatus(s, o)
			return shown
		}
	}
	return writeJSON(w, http.StatusOK, listOf(s.Services.All(), func(o *object.Service) bool {
		runtime := o.Spec.TaskTemplate.Runtime
		if runtime == "" {
			runtime = swarm.RuntimeContainer
		}
		return !o.PendingDelete && f.Prefix("id", o.ID) && f.Prefix("name", o.Spec.Name) &&
			f.Labels("label", o.Spec.Labels) && f.Exact("mode", modeOf(o.Spec.Mode)) &&
			f.Exact("runtime", string(runtime))
	}, show))
}

// modeOf returns a service's mode as filters name it.
func modeOf(m swarm.ServiceMode) string {
	switch {
	case m.Global != nil:
		return "global"
	case m.ReplicatedJob != nil:
		return "replicated-job"
	case m.GlobalJob != nil:
		return "global-job"
	}
	return "replicated"
}

// serviceStatus counts a service's tasks. Running tasks count even if they are to
// stop, so that an update that starts the new task first shows 4/3. Tasks to stop
// on a node that is down do not count: their state is unknown. Of a job only the
// current run counts.
func serviceStatus(s *store.Snapshot, o *object.Service) *swarm.ServiceStatus {
	if object.IsJob(o.Spec.Mode) {
		return jobStatus(s, o)
	}
	c := s.CountTasks(o.ID)
	for t := range s.Tasks.By(store.Unsettled, o.ID) {
		if t.Status.State == swarm.TaskStateRunning && isDown(s, t.NodeID) {
			c.Running--
		}
		if o.Spec.Mode.Global != nil && t.DesiredState == swarm.TaskStateReady && !slotIsToRun(s, t) {
			c.Desired++ // it waits for the restart delay
		}
	}
	status := &swarm.ServiceStatus{RunningTasks: uint64(c.Running)}
	if m := o.Spec.Mode.Replicated; m != nil && m.Replicas != nil {
		status.DesiredTasks = *m.Replicas
	} else if o.Spec.Mode.Global != nil {
		status.DesiredTasks = uint64(c.Desired)
	}
	return status
}

// slotIsToRun reports whether a task's slot has a task with the desired state running.
func slotIsToRun(s *store.Snapshot, t *object.Task) bool {
	for other := range s.TasksIn(t.ServiceID, store.SlotOf(t)) {
		if other.DesiredState == swarm.TaskStateRunning {
			return true
		}
	}
	return false
}

// jobStatus looks at each task, since the store does not count by run.
func jobStatus(s *store.Snapshot, o *object.Service) *swarm.ServiceStatus {
	status := new(swarm.ServiceStatus)
	completed := map[string]bool{} // by slot: a task and its replacement may both complete
	for t := range s.Tasks.By(store.ByService, o.ID) {
		if t.Superseded(o) {
			continue
		}
		if t.Completed() {
			completed[t.SlotName()] = true
			continue
		}
		if t.Status.State == swarm.TaskStateRunning && (t.DesiredState == swarm.TaskStateRunning || !isDown(s, t.NodeID)) {
			status.RunningTasks++
		}
		if o.Spec.Mode.GlobalJob != nil && !object.Ended(t.DesiredState) {
			status.DesiredTasks++
		}
	}
	status.CompletedTasks = uint64(len(completed))
	if m := o.Spec.Mode.ReplicatedJob; m != nil && m.MaxConcurrent != nil {
		status.DesiredTasks = *m.MaxConcurrent
	}
	return status
}

func isDown(s *store.Snapshot, node string) bool {
	n, ok := s.Nodes.Get(node)
	return !ok || n.Status.State == swarm.NodeStateDown
}

func (a *API) inspectService(w http.ResponseWriter, r *http.Request) error {
	s, err := a.state(r.Context())
	if err != nil {
		return err
	}
	o, err := findService(s, r.PathValue("id"))
	if err != nil {
		return err
	}
	shown := inspectedService{Service: a.showService(o), Skep: publishedAs(o)}
	if flag(r, "insertDefaults") {
		shown.Spec = object.WithDefaults(shown.Spec)
	}
	return writeJSON(w, http.StatusOK, shown)
}

// serviceRequest adds the networks that clients below 1.44 send outside of the
// task's spec.
type serviceRequest struct {
	swarm.ServiceSpec
	Networks []swarm.NetworkAttachmentConfig `json:",omitempty"`
}

func decodeService(r *http.Request) (swarm.ServiceSpec, *registry.AuthConfig, error) {
	req, err := decode[serviceRequest](r)
	if err != nil {
		return swarm.ServiceSpec{}, nil, err
	}
	auth, err := registryAuth(r)
	if err != nil {
		return swarm.ServiceSpec{}, nil, err
	}
	spec := req.ServiceSpec
	if minorOf(r) < 44 && len(spec.TaskTemplate.Networks) == 0 {
		spec.TaskTemplate.Networks = req.Networks
	}
	gateSpec(&spec, minorOf(r))
	fillSpec(&spec)
	return spec, auth, nil
}

// fillSpec sets the few defaults that are stored. The others are added when a
// spec is shown.
func fillSpec(spec *swarm.ServiceSpec) {
	spec.Labels = labels(spec.Labels)
	if c := spec.TaskTemplate.ContainerSpec; c != nil && c.Isolation == "" {
		c.Isolation = "default"
	}
	if spec.TaskTemplate.Runtime == "" {
		spec.TaskTemplate.Runtime = swarm.RuntimeContainer
	}
	object.FillMode(&spec.Mode)
}

// unusedName returns a random name for a service without one.
func unusedName(s *store.Snapshot) string {
	for try := 0; ; try++ {
		name := ident.RandomName(try)
		taken := false
		for range s.Services.By(store.ByName, name) {
			taken = true
		}
		if !taken {
			return name
		}
	}
}

func (a *API) createService(w http.ResponseWriter, r *http.Request) error {
	spec, auth, err := decodeService(r)
	if err != nil {
		return err
	}
	s, err := a.state(r.Context())
	if err != nil {
		return err
	}
	if spec.Name == "" {
		spec.Name = unusedName(s)
	}
	if err = a.checkService(r.Context(), s, "", &spec); err != nil {
		return err
	}
	if err = a.allowService(r.Context(), s, spec); err != nil {
		return err
	}
	warnings := a.pinner(nil, &spec, auth).settle(r)
	var o *object.Service
	err = a.change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
		if conflict := refer(s, tx, "", spec); conflict != nil {
			return conflict
		}
		o = store.CreateService(tx, spec, auth)
		if e := spec.EndpointSpec; e == nil || len(e.Ports) == 0 {
			// Without ports the allocator has nothing to add, and need not write.
			o.Endpoint.Spec.Mode = swarm.ResolutionModeVIP
			if e != nil && e.Mode != "" {
				o.Endpoint.Spec.Mode = e.Mode
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	admin.NameObject(r.Context(), o.ID)
	return writeJSON(w, http.StatusCreated, swarm.ServiceCreateResponse{ID: o.ID, Warnings: append(warnings, a.serviceWarnings(spec)...)})
}

func (a *API) updateService(w http.ResponseWriter, r *http.Request) error {
	spec, auth, err := decodeService(r)
	if err != nil {
		return err
	}
	version, err := objectVersion(r, "service")
	if err != nil {
		return err
	}
	rollback := param(r, "rollback")
	if rollback != "" && rollback != "previous" && rollback != "none" {
		return invalid("unrecognized rollback option %s", rollback)
	}
	s, err := a.state(r.Context())
	if err != nil {
		return err
	}
	if _, err = findService(s, r.PathValue("id")); err != nil {
		return err
	}
	var warnings []string
	if rollback == "previous" {
		err = a.rollBack(r.Context(), r.PathValue("id"), version)
	} else {
		warnings, err = a.replaceSpec(r, s, version, spec, auth)
	}
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, swarm.ServiceUpdateResponse{Warnings: warnings})
}

// rollBack swaps a service's spec and its previous spec.
func (a *API) rollBack(ctx context.Context, ref string, version swarm.Version) error {
	return a.change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		old, err := findService(s, ref)
		switch {
		case err != nil:
			return err
		case old.PreviousSpec == nil:
			return errkind.Errorf(errdefs.ErrFailedPrecondition, "service %s does not have a previous spec", old.ID)
		case !a.versions.current(old, version):
			return store.ErrSequence
		}
		if err := a.allowService(ctx, s, *old.PreviousSpec); err != nil {
			return err
		}
		if err := refer(s, tx, old.ID, *old.PreviousSpec); err != nil {
			return err
		}
		store.RollbackService(tx, old, false, "manually requested rollback", time.Now())
		return nil
	})
}

// replaceSpec updates a service to a new spec.
func (a *API) replaceSpec(r *http.Request, s *store.Snapshot, version swarm.Version, spec swarm.ServiceSpec, auth *registry.AuthConfig) (warnings []string, err error) {
	ref := r.PathValue("id")
	old, err := findService(s, ref)
	if err != nil {
		return nil, err
	}
	if err := a.checkService(r.Context(), s, old.ID, &spec); err != nil {
		return nil, err
	}
	if err := checkChange(old, spec); err != nil {
		return nil, err
	}
	// Operators may scale a service with access to the host, but not change what it runs.
	if !sameWork(old.Spec.TaskTemplate, nil, swarm.ServiceSpec{TaskTemplate: spec.TaskTemplate}) {
		if err := a.allowService(r.Context(), s, spec); err != nil {
			return nil, err
		}
	}
	if !a.versions.current(old, version) {
		return nil, store.ErrSequence
	}
	if auth == nil {
		if auth = old.Auth; param(r, "registryAuthFrom") == string(swarm.RegistryAuthFromPreviousSpec) {
			auth = old.PreviousAuth
		}
	}
	warnings = a.pinner(old, &spec, auth).settle(r)
	return append(warnings, a.serviceWarnings(spec)...), a.change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
		old, err := findService(s, ref)
		if err != nil {
			return err
		}
		if !a.versions.current(old, version) {
			return store.ErrSequence
		}
		if err := refer(s, tx, old.ID, spec); err != nil {
			return err
		}
		store.UpdateService(tx, old, spec, auth)
		return nil
	})
}

// checkChange refuses to change a service's name or mode.
func checkChange(old *object.Service, spec swarm.ServiceSpec) error {
	switch {
	case spec.Name != old.Spec.Name:
		return errkind.Errorf(errdefs.ErrNotImplemented, "renaming services is not supported")
	case modeOf(spec.Mode) != modeOf(old.Spec.Mode):
		return errkind.Errorf(errdefs.ErrNotImplemented, "service mode change is not allowed")
	}
	return nil
}

func (a *API) removeService(_ http.ResponseWriter, r *http.Request) error {
	return a.change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
		o, err := findService(s, r.PathValue("id"))
		if err != nil {
			return err
		}
		tx.Delete(o)
		for _, n := range homes.Mark(s, o) {
			tx.Update(n)
		}
		return nil
	})
}

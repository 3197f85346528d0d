package swarmapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/stackhistory"
	"skep/admin/engine/swarmstate"
	"skep/admin/engine/volumeapi"
	"skep/admin/release"
	"skep/store"
	"skep/store/cron"
	"skep/store/errkind"
	"skep/store/homes"
	"skep/store/httproute"
	"skep/store/ident"
	"skep/store/object"
	"skep/store/startorder"
)

func (a *API) serviceRoutes() []admin.Route {
	return []admin.Route{
		a.Router.Read("GET /services", a.listServices),
		a.Router.Read("GET /services/{id}", a.inspectService),
		a.Router.Read("GET /services/{id}/logs", a.Logs.serviceLogs),
		a.Router.Write(admin.Operator, "POST /services/create", a.createService),
		a.Router.Write(admin.Operator, "POST /skep/services/check", a.tryService),
		a.Router.Write(admin.Operator, "POST /services/{id}/update", a.updateService),
		a.Router.Write(admin.Operator, "DELETE /services/{id}", a.removeService),
	}
}

// showService returns a service as the API shows it. It also records the version that the
// client sees, which stays valid for an update until the spec changes: see [versions].
func (a *API) showService(s *object.Service) swarm.Service {
	a.versions.show(s)
	shown := s.Service
	shown.UpdateStatus = cron.ShownStatus(s)
	shown.Spec = swarmstate.ShownSpec(shown.Spec)
	if shown.PreviousSpec != nil {
		shown.PreviousSpec = new(swarmstate.ShownSpec(*shown.PreviousSpec))
	}
	return shown
}

func (a *API) listServices(w http.ResponseWriter, r *http.Request) error {
	f, err := httpapi.FilterBy(r, "id", "label", "mode", "name", "runtime")
	if err != nil {
		return err
	}
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	show := a.showService
	if httpapi.Flag(r, "status") && httpapi.Minor(r) >= 41 {
		show = func(o *object.Service) swarm.Service {
			shown := a.showService(o)
			shown.ServiceStatus = swarmstate.ServiceStatus(s, o)
			return shown
		}
	}
	return httpapi.WriteJSON(w, http.StatusOK, swarmstate.ListOf(s.Services.All(), func(o *object.Service) bool {
		runtime := o.Spec.TaskTemplate.Runtime
		if runtime == "" {
			runtime = swarm.RuntimeContainer
		}
		return !o.PendingDelete && f.Prefix("id", o.ID) && f.Prefix("name", o.Spec.Name) &&
			f.Labels("label", o.Spec.Labels) && f.Exact("mode", swarmstate.ModeOf(o.Spec.Mode)) &&
			f.Exact("runtime", string(runtime))
	}, show))
}

func (a *API) inspectService(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	o, err := swarmstate.FindService(s, r.PathValue("id"))
	if err != nil {
		return err
	}
	shown := inspectedService{Service: a.showService(o), Skep: publishedAs(s, o)}
	if httpapi.Flag(r, "insertDefaults") {
		shown.Spec = object.WithDefaults(shown.Spec)
	}
	return httpapi.WriteJSON(w, http.StatusOK, shown)
}

// serviceRequest adds the networks that older clients send outside of the task's spec.
// They may do so without an API version.
type serviceRequest struct {
	swarm.ServiceSpec
	Networks []swarm.NetworkAttachmentConfig `json:",omitempty"`
}

func decodeService(r *http.Request) (swarm.ServiceSpec, *registry.AuthConfig, error) {
	req, err := httpapi.Decode[serviceRequest](r)
	if err != nil {
		return swarm.ServiceSpec{}, nil, err
	}
	auth, err := httpapi.RegistryAuth(r)
	if err != nil {
		return swarm.ServiceSpec{}, nil, err
	}
	spec := req.ServiceSpec
	if len(spec.TaskTemplate.Networks) == 0 {
		spec.TaskTemplate.Networks = req.Networks
	}
	// Below 1.44 the task's list counts, as in Docker: clients send the other one back as they read it.
	sameTarget := func(a, b swarm.NetworkAttachmentConfig) bool { return a.Target == b.Target }
	conflicts := len(req.Networks) > 0 && !slices.EqualFunc(req.Networks, spec.TaskTemplate.Networks, sameTarget)
	if conflicts && httpapi.Minor(r) >= 44 {
		return swarm.ServiceSpec{}, nil, httpapi.Invalid("Networks and TaskTemplate.Networks differ: list the networks only in TaskTemplate.Networks")
	}
	gateSpec(&spec, httpapi.Minor(r))
	fillSpec(&spec)
	return spec, auth, nil
}

// fillSpec sets the few defaults that are stored. The others are added when a
// spec is shown.
func fillSpec(spec *swarm.ServiceSpec) {
	spec.Labels = httpapi.OrEmpty(spec.Labels)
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
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	if spec.Name == "" {
		spec.Name = unusedName(s)
	}
	if err = a.checkService(r.Context(), s, "", &spec); err != nil {
		return err
	}
	if err = CheckLabels(nil, spec); err != nil {
		return err
	}
	if err = a.Guard.AllowService(r.Context(), s, spec); err != nil {
		return err
	}
	if err = a.checkDockerPaths(r.Context(), s, nil, spec); err != nil {
		return err
	}
	if err = a.checkDraft(r.Context(), volumeapi.Draft{State: s}, nil, spec); err != nil {
		return err
	}
	// This may change the image in spec, by pinning its tag to a digest.
	warnings := a.pinner(s, nil, &spec, auth).settle(r)
	warnings = append(warnings, a.requestWarnings(r.Context(), s, nil, spec)...)
	var o *object.Service
	mark := a.Guard.Marks(r.Context(), s, spec)
	hostaccess.DisownImage(r.Context(), &spec)
	err = a.State.Change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
		// Fail if a network, secret or config of the spec is removed before the commit.
		if conflict := refer(s, tx, "", spec); conflict != nil {
			return conflict
		}
		o = store.CreateService(tx, spec, auth)
		grantOptions(tx, nil, o)
		mark(tx)
		cron.Created(o, time.Now())
		startorder.Created(o)
		takeBack(r.Context(), o)
		store.RestrictService(tx, o, hostaccess.Restricts(r.Context(), spec))
		if e := spec.EndpointSpec; e == nil || len(e.Ports) == 0 {
			// Set the mode as the allocator would. That saves it a write if the service
			// needs no virtual IP either.
			o.Endpoint.Spec.Mode = swarm.ResolutionModeVIP
			if e != nil && e.Mode != "" {
				o.Endpoint.Spec.Mode = e.Mode
			}
		}
		stackhistory.Record(r.Context(), tx, o, false)
		return volumeapi.WriteService(r.Context(), tx, nil, o)
	})
	if err != nil {
		return err
	}
	admin.NameObject(r.Context(), o.ID)
	return httpapi.WriteJSON(w, http.StatusCreated, swarm.ServiceCreateResponse{ID: o.ID, Warnings: warnings})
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
	rollback := httpapi.Param(r, "rollback")
	if rollback != "" && rollback != "previous" && rollback != "none" {
		return httpapi.Invalid("unrecognized rollback option %s", rollback)
	}
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	old, err := swarmstate.FindService(s, r.PathValue("id"))
	if err != nil {
		return err
	}
	var warnings []string
	if rollback == "previous" {
		if old.PreviousSpec != nil {
			warnings = a.requestWarnings(r.Context(), s, old, *old.PreviousSpec)
		}
		err = a.rollBack(r.Context(), s, old, version)
	} else {
		warnings, err = a.replaceSpec(r, s, old, version, spec, auth)
	}
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, swarm.ServiceUpdateResponse{Warnings: warnings})
}

// rollBack swaps a service's spec and its previous spec.
func (a *API) rollBack(ctx context.Context, seen *store.Snapshot, svc *object.Service, version swarm.Version) error {
	if svc.PreviousSpec != nil {
		if _, err := stackhistory.Admit(ctx, seen, object.Copy(svc.PreviousSpec), replacesTasks(seen, svc, *svc.PreviousSpec)); err != nil {
			return err
		}
		if err := a.checkDraft(ctx, volumeapi.Draft{State: seen}, svc, *svc.PreviousSpec); err != nil {
			return err
		}
	}
	return a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		old, err := swarmstate.FindService(s, svc.ID)
		switch {
		case err != nil:
			return err
		case old.PreviousSpec == nil:
			return errkind.Errorf(errdefs.ErrFailedPrecondition, "service %s does not have a previous spec", old.ID)
		case !a.versions.current(old, version):
			return store.ErrSequence
		}
		if err := a.Guard.AllowService(ctx, s, EffectiveLabels(*old.PreviousSpec, old.PreviousOptions)); err != nil {
			return err
		}
		if err := refer(s, tx, old.ID, *old.PreviousSpec); err != nil {
			return err
		}
		o := store.RollbackService(tx, old, false, "manually requested rollback", time.Now())
		if err := httproute.KeepGuarded(tx, old, o); err != nil {
			return err
		}
		cron.Changed(old, o, false, time.Now())
		hostaccess.MarkMounted(tx, old.Spec, o.Spec)
		if changesWork(s, old, o.Spec) && hostaccess.Restricts(ctx, o.Spec) {
			store.RestrictService(tx, o, true)
		}
		stackhistory.Record(ctx, tx, o, true)
		return volumeapi.WriteService(ctx, tx, old, o)
	})
}

// replaceSpec updates a service to a new spec.
func (a *API) replaceSpec(r *http.Request, s *store.Snapshot, old *object.Service, version swarm.Version, spec swarm.ServiceSpec, auth *registry.AuthConfig) (warnings []string, err error) {
	if err := a.checkService(r.Context(), s, old.ID, &spec); err != nil {
		return nil, err
	}
	if err := cmp.Or(checkChange(old, spec), CheckLabels(old, spec), guardMounts(r.Context(), s, old, spec)); err != nil {
		return nil, err
	}
	if warnings, err = stackhistory.Admit(r.Context(), s, &spec, replacesTasks(s, old, spec)); err != nil {
		return nil, err
	}
	// Only admins may give a service access to the host. The check is skipped if the tasks
	// run the same as before, so that the operator role can still scale such a service.
	mark := func(*store.Tx) {}
	if changesWork(s, old, spec) {
		if err := a.Guard.AllowService(r.Context(), s, EffectiveLabels(spec, LabelsApply(old, spec))); err != nil {
			return nil, err
		}
		if err := a.checkDockerPaths(r.Context(), s, old, spec); err != nil {
			return nil, err
		}
		mark = a.Guard.Marks(r.Context(), s, spec)
	}
	hostaccess.DisownImage(r.Context(), &spec)
	if !a.versions.current(old, version) {
		return nil, store.ErrSequence
	}
	if err := a.checkDraft(r.Context(), volumeapi.Draft{State: s}, old, spec); err != nil {
		return nil, err
	}
	if auth == nil {
		if auth = old.Auth; httpapi.Param(r, "registryAuthFrom") == string(swarm.RegistryAuthFromPreviousSpec) {
			auth = old.PreviousAuth
		}
	}
	warnings = append(warnings, a.pinner(s, old, &spec, auth).settle(r)...)
	warnings = append(warnings, a.requestWarnings(r.Context(), s, old, spec)...)
	return warnings, a.State.Change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
		old, err := swarmstate.FindService(s, r.PathValue("id"))
		if err != nil {
			return err
		}
		if !a.versions.current(old, version) {
			return store.ErrSequence
		}
		if err := refer(s, tx, old.ID, spec); err != nil {
			return err
		}
		o := store.UpdateService(tx, old, spec, auth)
		if err := httproute.KeepGuarded(tx, old, o); err != nil {
			return err
		}
		grantOptions(tx, old, o)
		mark(tx)
		hostaccess.MarkMounted(tx, old.Spec)
		startorder.Changed(old, o, replacesTasks(s, old, spec))
		cron.Changed(old, o, isForced(old, spec), time.Now())
		takeBack(r.Context(), o)
		if changesWork(s, old, spec) {
			store.RestrictService(tx, o, hostaccess.Restricts(r.Context(), spec))
		}
		stackhistory.Record(r.Context(), tx, o, false)
		return volumeapi.WriteService(r.Context(), tx, old, o)
	})
}

// takeBack completes a service that the rollback of its stack has written.
func takeBack(ctx context.Context, o *object.Service) {
	if _, goesBack := release.IsSent(ctx); goesBack {
		store.TakeBack(o, time.Now())
	}
}

// checkChange refuses to change a service's name or mode.
func checkChange(old *object.Service, spec swarm.ServiceSpec) error {
	switch {
	case spec.Name != old.Spec.Name:
		return errkind.Errorf(errdefs.ErrNotImplemented, "renaming services is not supported")
	case swarmstate.ModeOf(spec.Mode) != swarmstate.ModeOf(old.Spec.Mode):
		return errkind.Errorf(errdefs.ErrNotImplemented, "service mode change is not allowed")
	}
	return nil
}

func (a *API) removeService(_ http.ResponseWriter, r *http.Request) error {
	hasFile := false
	err := a.State.Change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error {
		o, err := swarmstate.FindService(s, r.PathValue("id"))
		if err != nil {
			return err
		}
		_, hasFile = s.Stacks.Get(o.Spec.Labels[api.StackLabel])
		hasFile = hasFile || s.LastRelease(o.Spec.Labels[api.StackLabel]) != nil
		tx.Delete(o)
		hostaccess.MarkMounted(tx, o.Spec)
		// The service's tasks are the only record of which nodes hold its local volumes. Keep
		// that in node labels, so that a new service of the same name finds the data.
		for _, n := range homes.Mark(s, o) {
			tx.Update(n)
		}
		return httproute.KeepGuarded(tx, o, nil)
	})
	if err == nil && hasFile {
		stackhistory.Sweep(r.Context(), a.State)
	}
	return err
}

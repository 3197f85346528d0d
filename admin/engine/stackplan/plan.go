// Package stackplan plans the deploy of a stack. It pins the images, lets package release order the services, and gives
// each step a dry run with the caller's rights, so that a deploy is refused before it has changed anything. It stores
// nothing: package stackapi stores the plan and carries it out.
package stackplan

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/networkapi"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/swarmapi"
	"skep/admin/engine/swarmstate"
	"skep/admin/engine/volumeapi"
	"skep/admin/release"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
	"skep/store/warning"
)

// API makes plans, and serves the routes that show them.
type API struct {
	Router   *httpapi.Router
	State    *swarmstate.State
	Services *swarmapi.API
	Volumes  *volumeapi.API
	// ReadCompose returns the objects of a Compose file. It may be nil.
	ReadCompose func(ctx context.Context, name string, req api.StackRequest) (api.StackObjects, error)
}

// Routes returns the routes for clients.
func (a *API) Routes() []admin.Route {
	return []admin.Route{
		// Audited, because a plan shows whether a secret has the data that was sent.
		a.Router.Write(admin.Operator, "POST /skep/stacks/{name}/plan", a.planStack),
		a.Router.Write(admin.Admin, "POST /skep/stacks/{name}/copy", a.copyStack),
		a.Router.Read("GET "+api.ImageVolumesPath, a.imageVolumes),
	}
}

// planStack replies with the steps that would deploy a Compose file. It changes nothing.
func (a *API) planStack(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[api.StackRequest](r)
	if err != nil {
		return err
	}
	_, plan, err := a.PlanFile(r.Context(), r.PathValue("name"), req)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, plan)
}

// PlanFile returns the objects of a Compose file, and the steps that would deploy them.
func (a *API) PlanFile(ctx context.Context, name string, req api.StackRequest) (wanted api.StackObjects, _ api.StackPlan, _ error) {
	if a.ReadCompose == nil {
		return wanted, api.StackPlan{}, errkind.Errorf(errdefs.ErrNotImplemented, "this server cannot read Compose files")
	}
	before, err := a.State.Read(ctx)
	if err != nil {
		return wanted, api.StackPlan{}, err
	}
	if !req.Translated {
		req.Swarm = a.swarmFor(ctx, before, name, req.Logins)
	}
	wanted, err = a.ReadCompose(ctx, name, req)
	if hasReadEnv := req.Env != nil && wanted.Variables != nil; hasReadEnv {
		if lost := checkVariables(before, name, req.Compose, wanted); lost != nil { // first, because it may be why the file is invalid
			return wanted, api.StackPlan{}, lost
		}
	}
	if err != nil {
		return wanted, api.StackPlan{}, httpapi.Invalid("%s%v", api.Unread, err)
	}
	if len(wanted.Services) == 0 { // files are missing
		return wanted, api.StackPlan{StackNotes: api.StackNotes{Files: wanted.Files, Warnings: wanted.Warnings.Texts()}}, nil
	}
	if req.Env != nil {
		if err = checkSupplied(before, name, req, wanted.Services); err != nil {
			return wanted, api.StackPlan{}, err
		}
	}
	if !req.Translated { // a client that translates has looked into the mounts
		if err = checkData(before, name, wanted.Services); err != nil {
			return wanted, api.StackPlan{}, err
		}
	}
	if !req.Translated {
		req.Copy.EnvFiles = wanted.EnvFiles
	}
	isolated, copyNotes, err := a.planCopy(ctx, before, name, wanted, req.Copy)
	if err != nil {
		return wanted, api.StackPlan{}, err
	}
	images := api.ReleaseRequest{Logins: req.Logins, KeepImages: wanted.KeepImages, PullImages: wanted.PullImages, Built: req.Built}
	if req.OnlyCheck {
		images.ResolveImage = api.ResolveNever
	}
	want := release.Wanted{Stack: name, Services: object.Copy(isolated.Services), Prune: req.Prune, Unset: slices.Concat(req.Unset, wanted.Unset)}
	want.Unpinned = req.OnlyCheck
	want.Inactive = wanted.Inactive
	checked, err := a.PlanStack(ctx, want, isolated, images)
	if err != nil {
		return wanted, api.StackPlan{}, err
	}
	if req.Env != nil && !req.Partly && len(checked.Withheld) > 0 { // as the deploy would be
		remedy := "Check the image's name, log in to its registry, or choose to deploy even if an image cannot be looked up"
		return wanted, api.StackPlan{}, errkind.Errorf(errdefs.ErrFailedPrecondition, "%v", api.RefuseIncomplete(checked.Withheld, []string{remedy}))
	}
	plan := api.StackPlan{
		StackNotes: api.StackNotes{Files: wanted.Files, Warnings: slices.Concat(wanted.Warnings, checked.Warnings).Texts()},
		Steps:      checked.Steps, Notes: slices.Concat(wanted.NewMounts, copyNotes, checked.Notes), Withheld: checked.Withheld, Digest: api.DigestOf(checked.Steps),
	}
	if req.Env != nil {
		plan.Variables = wanted.Variables
	}
	if req.OnlyCheck {
		plan.Steps = slices.DeleteFunc(plan.Steps, func(s api.StackStep) bool { return s.Kind == "service" || s.Action != api.StepKeep })
	}
	if wanted.KindNote != "" {
		plan.Notes = slices.Insert(plan.Notes, 0, wanted.KindNote)
	}
	return wanted, plan, nil
}

// Summary is what a plan tells the user. [api.StackPlan] explains the fields.
type Summary struct {
	Steps           []api.StackStep
	Warnings        warning.List
	Notes, Withheld []string
}

// CheckedPlan is a plan whose steps the swarm would take from the caller.
type CheckedPlan struct {
	Summary
	Release *object.Release
	// State is what the plan was made from.
	State *store.Snapshot
	// Updates is that of [release.Planned].
	Updates map[string]object.UpdateDefaults
	// images has what the lookup of the images had to say.
	images Summary
}

// PlanStack plans a release, and returns the error with which the swarm would refuse one of its steps.
// The networks, secrets and configs of others come before the services. images says how those of the
// services are looked up. It changes the specs of want.
func (a *API) PlanStack(ctx context.Context, want release.Wanted, others api.StackObjects, images api.ReleaseRequest) (_ CheckedPlan, err error) {
	p := planner{api: a, isRollback: want.BackTo != nil}
	if p.state, err = a.State.Read(ctx); err != nil {
		return CheckedPlan{}, err
	}
	if err = p.pinAll(ctx, want.Services, images); err != nil {
		return CheckedPlan{}, err
	}
	return a.Replan(ctx, CheckedPlan{images: p.Summary}, want, others)
}

// Replan is [API.PlanStack] for the specs that an earlier plan has given their images.
func (a *API) Replan(ctx context.Context, earlier CheckedPlan, want release.Wanted, others api.StackObjects) (_ CheckedPlan, err error) {
	p := planner{api: a, name: want.Stack, freed: map[swarmapi.PublishedPort]bool{}, created: map[swarmapi.ObjectName]string{}}
	p.Summary = earlier.images
	p.Warnings = slices.Clone(p.Warnings)
	if p.state, err = a.State.Read(ctx); err != nil {
		return CheckedPlan{}, err
	}
	p.draft = pipeline.Draft{
		Services: map[string]*object.Service{}, Secrets: map[string][]byte{}, Volumes: map[string]*object.Volume{},
		Objects: new(a.Services.Guard.SwarmObjects(ctx, p.state)), Stored: p.storedPart,
	}
	if err = p.addObjects(ctx, others); err != nil {
		return CheckedPlan{}, err
	}
	planned, err := p.addServices(ctx, want)
	return CheckedPlan{Summary: p.Summary, Release: planned.Release, State: p.state, Updates: planned.Updates, images: earlier.images}, err
}

// planner compares a stack's objects with the swarm's state.
type planner struct {
	Summary
	api   *API
	state *store.Snapshot
	name  string
	// isRollback is set if the plan returns to an earlier release.
	isRollback bool
	// draft has the services, secrets and volumes of earlier steps.
	draft pipeline.Draft
	// freed are the ports that earlier steps stop publishing.
	freed map[swarmapi.PublishedPort]bool
	// created are the objects that earlier steps create or give new data. Those that are former versions have their IDs.
	created map[swarmapi.ObjectName]string
}

func (p *planner) addObjects(ctx context.Context, wanted api.StackObjects) error {
	for _, n := range wanted.Networks {
		if err := p.addNetwork(n); err != nil {
			return fmt.Errorf("network %s: %w", n.Name, err)
		}
	}
	for _, spec := range wanted.Secrets {
		plan, err := p.api.Services.PlanSecret(ctx, p.state, spec)
		if err != nil {
			return fmt.Errorf("secret %s: %w", spec.Name, err)
		}
		if err = volumeapi.CheckSecret(ctx, p.state, spec.Name); err != nil && plan.Step.Action == api.StepCreate {
			return err
		}
		p.addPayload(plan)
		p.draft.Secrets[spec.Name] = spec.Data
	}
	for _, spec := range wanted.Configs {
		plan, err := p.api.Services.PlanConfig(ctx, p.state, spec)
		if err != nil {
			return fmt.Errorf("config %s: %w", spec.Name, err)
		}
		p.addPayload(plan)
	}
	return nil
}

func (p *planner) addPayload(plan swarmapi.PayloadPlan) {
	p.Steps = append(p.Steps, plan.Step)
	if plan.Step.Action == api.StepCreate || plan.HasNewData {
		p.created[swarmapi.ObjectName{Kind: plan.Step.Kind, Name: plan.Step.Name}] = plan.Revived
	}
}

func (p *planner) addNetwork(req network.CreateRequest) error {
	if req.Driver != "overlay" {
		return httpapi.Invalid("services need the driver overlay, not %s", req.Driver)
	}
	step := api.StackStep{Kind: "network", Name: req.Name, Action: api.StepCreate, Body: req, Changes: api.DiffSpecs(nil, req)}
	n, err := networkapi.NewOverlay(req)
	if err != nil {
		return err
	}
	if old := p.ownNetwork(req.Name); old != nil {
		step = step.Existing(old.ID, old.Version, nil)
		for _, c := range api.DiffSpecs(old.Spec, n.Spec) {
			p.Warnings = append(p.Warnings, warning.Once(warning.NetworkUnchanged, req.Name+" "+c.Field,
				"network %s keeps its %s: networks cannot be changed, so give it another name in the file", req.Name, c.Field))
		}
	} else if err = networkapi.CheckConflicts(p.state, n); err != nil {
		return err
	}
	if step.Action == api.StepCreate {
		p.created[swarmapi.ObjectName{Kind: step.Kind, Name: step.Name}] = ""
	}
	p.Steps = append(p.Steps, step)
	return nil
}

// ownNetwork returns the stack's network of a name, or nil. One that was removed keeps the name until its tasks have ended.
func (p *planner) ownNetwork(name string) *object.Network {
	for n := range p.state.Networks.By(store.ByName, name) {
		if n.Spec.Name == name && !n.PendingDelete && n.Spec.Labels[api.StackLabel] == p.name {
			return n
		}
	}
	return nil
}

package swarmapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/networkapi"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/volumeapi"
	"skep/admin/release"
	"skep/store"
	"skep/store/custody"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
)

func (a *API) stackRoutes() []admin.Route {
	return []admin.Route{
		// Audited, because a plan shows whether a secret has the data that was sent.
		a.Router.Write(admin.Operator, "POST /skep/stacks/{name}/plan", a.planStack),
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
	if wanted, err = a.ReadCompose(ctx, name, req); err != nil {
		return wanted, api.StackPlan{}, httpapi.Invalid("%s%v", api.Unread, err)
	}
	if len(wanted.Services) == 0 { // files are missing
		return wanted, api.StackPlan{StackNotes: wanted.StackNotes}, nil
	}
	if !req.Translated { // a client that translates has looked into the mounts
		if err = checkData(before, name, wanted.Services); err != nil {
			return wanted, api.StackPlan{}, err
		}
	}
	images := api.ReleaseRequest{Logins: req.Logins, KeepImages: wanted.KeepImages}
	if req.OnlyCheck {
		images.ResolveImage = api.ResolveNever
	}
	want := release.Wanted{Stack: name, Services: object.Copy(wanted.Services), Prune: req.Prune, Unset: slices.Concat(req.Unset, wanted.Unset)}
	want.Unpinned = req.OnlyCheck
	want.Inactive = wanted.Inactive
	plan, err := a.PlanStack(ctx, want, wanted, images)
	if req.OnlyCheck {
		plan.Steps = slices.DeleteFunc(plan.Steps, func(s api.StackStep) bool { return s.Kind == "service" || s.Action != api.StepKeep })
	}
	plan.Notes = slices.Concat(wanted.NewMounts, plan.Notes)
	if wanted.KindNote != "" {
		plan.Notes = slices.Insert(plan.Notes, 0, wanted.KindNote)
	}
	return wanted, plan.StackPlan, err
}

// CheckedPlan is a plan whose steps the swarm would take from the caller.
type CheckedPlan struct {
	api.StackPlan
	Release *object.Release
	// State is what the plan was made from.
	State *store.Snapshot
	// Advice and Updates are those of [release.Planned].
	Advice  []string
	Updates map[string]object.UpdateDefaults
	// images has what the lookup of the images had to say.
	images api.StackPlan
}

// PlanStack plans a release, and returns the error with which the swarm would refuse one of its steps.
// The networks, secrets and configs of others come before the services. images says how those of the
// services are looked up. It changes the specs of want.
func (a *API) PlanStack(ctx context.Context, want release.Wanted, others api.StackObjects, images api.ReleaseRequest) (_ CheckedPlan, err error) {
	p := stackPlanner{api: a}
	p.StackNotes = others.StackNotes
	if p.state, err = a.State.Read(ctx); err != nil {
		return CheckedPlan{}, err
	}
	if err = p.pinAll(ctx, want.Services, images); err != nil {
		return CheckedPlan{}, err
	}
	return a.Replan(ctx, CheckedPlan{images: p.StackPlan}, want, others)
}

// Replan is [API.PlanStack] for the specs that an earlier plan has given their images.
func (a *API) Replan(ctx context.Context, earlier CheckedPlan, want release.Wanted, others api.StackObjects) (_ CheckedPlan, err error) {
	p := stackPlanner{api: a, name: want.Stack, freed: map[publishedPort]bool{}, created: map[string]bool{}, revived: map[string]string{}}
	p.StackPlan = earlier.images
	p.Warnings = slices.Clone(p.Warnings)
	if p.state, err = a.State.Read(ctx); err != nil {
		return CheckedPlan{}, err
	}
	p.draft = pipeline.Draft{
		Services: map[string]*object.Service{}, Secrets: map[string][]byte{}, Volumes: map[string]*object.Volume{},
		Objects: new(a.Guard.SwarmObjects(ctx, p.state)), Stored: p.storedPart,
	}
	if err = p.addObjects(ctx, others); err != nil {
		return CheckedPlan{}, err
	}
	planned, err := p.addServices(ctx, want)
	p.Digest = api.DigestOf(p.Steps)
	return CheckedPlan{StackPlan: p.StackPlan, Release: planned.Release, State: p.state, Advice: p.advice, Updates: planned.Updates, images: earlier.images}, err
}

// stackPlanner compares a stack's objects with the swarm's state.
type stackPlanner struct {
	api.StackPlan
	api   *API
	state *store.Snapshot
	name  string
	// advice has those of the warnings that would be the same at every deploy of the file.
	advice []string
	// draft has the services, secrets and volumes of earlier steps.
	draft pipeline.Draft
	// freed are the ports that earlier steps stop publishing.
	freed map[publishedPort]bool
	// created are the objects that earlier steps create, as "KIND NAME".
	created map[string]bool
	// revived has the IDs of those among them that are former versions.
	revived map[string]string
}

func (p *stackPlanner) advise(texts ...string) {
	p.Warnings = append(p.Warnings, texts...)
	p.advice = append(p.advice, texts...)
}

func (p *stackPlanner) addObjects(ctx context.Context, wanted api.StackObjects) error {
	for _, n := range wanted.Networks {
		if err := p.addNetwork(n); err != nil {
			return fmt.Errorf("network %s: %w", n.Name, err)
		}
	}
	for _, spec := range wanted.Secrets {
		if err := p.api.secretPayloads().plan(ctx, p, spec); err != nil {
			return fmt.Errorf("secret %s: %w", spec.Name, err)
		}
		if err := volumeapi.CheckSecret(ctx, p.state, spec.Name); err != nil && p.Steps[len(p.Steps)-1].Action == api.StepCreate {
			return err
		}
		p.draft.Secrets[spec.Name] = spec.Data
	}
	for _, spec := range wanted.Configs {
		if err := p.api.configPayloads().plan(ctx, p, spec); err != nil {
			return fmt.Errorf("config %s: %w", spec.Name, err)
		}
	}
	for _, s := range p.Steps {
		if s.Action == api.StepCreate {
			p.created[s.Kind+" "+s.Name] = true
		}
	}
	return nil
}

func (p *stackPlanner) addNetwork(req network.CreateRequest) error {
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
			p.advise(fmt.Sprintf("network %s keeps its %s: networks cannot be changed, so give it another name in the file", req.Name, c.Field))
		}
	} else if err = networkapi.CheckConflicts(p.state, n); err != nil {
		return err
	}
	p.Steps = append(p.Steps, step)
	return nil
}

// ownNetwork returns the stack's network of a name, or nil. One that was removed keeps the name until its tasks have ended.
func (p *stackPlanner) ownNetwork(name string) *object.Network {
	for n := range p.state.Networks.By(store.ByName, name) {
		if n.Spec.Name == name && !n.PendingDelete && n.Spec.Labels[api.StackLabel] == p.name {
			return n
		}
	}
	return nil
}

// plan adds the step for a secret or a config.
func (p payloads[O, Spec]) plan(ctx context.Context, planner *stackPlanner, spec Spec) error {
	if err := p.validate(spec); err != nil {
		return err
	}
	now := p.common(&spec)
	if now.driver != nil {
		return httpapi.Unbuilt("secret drivers are")
	}
	step := api.StackStep{Kind: p.kind, Name: now.Name, Action: api.StepCreate, Body: spec}
	var labels map[string]string
	if o, ok := exactlyNamed(p.table(planner.state), now.Name); ok {
		old := p.common(p.spec(o))
		changes := api.DiffSpecs(swarm.Annotations{Name: old.Name, Labels: custody.Shown(old.Labels)}, *now.Annotations)
		if labels = old.Labels; !p.onlyRelabels(ctx, planner.state, o, now) {
			if err := p.allowChange(ctx, planner.state, o); err != nil {
				return err
			}
			if err := p.checkDeployed(planner.state, o, spec); err != nil {
				return httpapi.Invalid("it already exists with different data, so give it a new name: %v", err)
			}
			changes = append(changes, api.StackChange{Field: "Data", To: "new version"})
			planner.created[p.kind+" "+now.Name] = true
			if former, isKnown := p.formerWith(ctx, planner.state, spec); isKnown {
				planner.revived[p.kind+" "+now.Name] = former.Key()
			}
		}
		step = step.Existing(o.Key(), o.Metadata().Version, changes)
	}
	if err := labelspec.CheckPayloadLabels(labels, now.Labels); err != nil {
		return httpapi.Invalid("%v", err)
	}
	planner.Steps = append(planner.Steps, step)
	return nil
}

// exactlyNamed returns the object with a name. Unlike Find it takes no prefix of an ID.
func exactlyNamed[O object.Object](t *store.Table[O], name string) (O, bool) {
	o, err := t.Find(name)
	return o, err == nil && store.Name(o) == name
}

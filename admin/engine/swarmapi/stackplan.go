package swarmapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/networkapi"
	"skep/admin/engine/volumeapi"
	"skep/admin/rights"
	"skep/store"
	"skep/store/custody"
	"skep/store/errkind"
	"skep/store/homes"
	"skep/store/httproute"
	"skep/store/labelspec"
	"skep/store/object"
)

// maxPins limits how many images of a stack are looked up at once.
const maxPins = 16

func (a *API) stackRoutes() []admin.Route {
	return []admin.Route{
		// Audited, because a plan shows whether a secret has the data that was sent.
		a.Router.Write(admin.Operator, "POST /skep/stacks/{name}/plan", a.planStack),
		a.Router.Read("GET "+api.ImageVolumesPath, a.imageVolumes),
	}
}

// planStack replies with the steps that would deploy a Compose file. It changes nothing.
func (a *API) planStack(w http.ResponseWriter, r *http.Request) error {
	ctx, name := r.Context(), r.PathValue("name")
	req, err := httpapi.Decode[api.StackRequest](r)
	if err != nil {
		return err
	}
	if a.ReadCompose == nil {
		return errkind.Errorf(errdefs.ErrNotImplemented, "this server reads no Compose files")
	}
	before, err := a.State.Read(ctx)
	if err != nil {
		return err
	}
	if !req.Translated {
		req.Swarm = a.swarmFor(ctx, before, name, req.Logins)
	}
	wanted, err := a.ReadCompose(ctx, name, req)
	if err != nil {
		return httpapi.Invalid("%s%v", api.Unread, err)
	}
	p := stackPlanner{api: a, name: name, StackPlan: api.StackPlan{StackNotes: wanted.StackNotes}, freed: map[publishedPort]bool{}, created: map[string]bool{}}
	if len(wanted.Services) == 0 { // files are missing
		return httpapi.WriteJSON(w, http.StatusOK, p.StackPlan)
	}
	if !req.OnlyCheck {
		p.Warnings = append(p.Warnings, a.pinAll(ctx, before, wanted.Services, req.Logins)...)
	}
	if p.state, err = a.State.Read(ctx); err != nil { // registries may have taken long
		return err
	}
	p.Warnings = append(p.Warnings, homes.Warnings(p.state, wanted.Services...)...)
	p.objects = a.Guard.SwarmObjects(ctx, p.state)
	p.draft = volumeapi.Draft{State: p.state, Services: map[string]*object.Service{}, Secrets: map[string][]byte{}}
	p.addOtherServices(wanted.Services, req.Prune)
	if err = p.addObjects(ctx, wanted); err != nil {
		return err
	}
	if req.OnlyCheck {
		p.Steps = nil
	}
	return httpapi.WriteJSON(w, http.StatusOK, p.StackPlan)
}

func (a *API) pinAll(ctx context.Context, s *store.Snapshot, specs []swarm.ServiceSpec, logins api.RegistryLogins) []string {
	warnings := make([][]string, len(specs))
	var g errgroup.Group
	g.SetLimit(maxPins)
	for i := range specs {
		g.Go(func() error {
			old, exists := exactlyNamed(s.Services, specs[i].Name)
			if !exists || old.PendingDelete {
				old = nil
			}
			warnings[i] = append(a.pinner(old, &specs[i], logins.For(specs[i].TaskTemplate.ContainerSpec.Image)).pin(ctx), a.serviceWarnings(specs[i])...)
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	return slices.Concat(warnings...)
}

// stackPlanner compares a stack's objects with the swarm's state.
type stackPlanner struct {
	api.StackPlan
	api   *API
	state *store.Snapshot
	name  string
	// objects are what the services can name.
	objects rights.Objects
	// draft has the services and secrets of earlier steps.
	draft volumeapi.Draft
	// freed are the ports that earlier steps stop publishing.
	freed map[publishedPort]bool
	// created are the objects that earlier steps create, as "KIND NAME".
	created map[string]bool
}

// addOtherServices handles the stack's services that the file does not have.
func (p *stackPlanner) addOtherServices(wanted []swarm.ServiceSpec, prune bool) {
	names := map[string]bool{}
	for _, spec := range wanted {
		names[spec.Name] = true
	}
	for o := range p.state.Services.All() {
		switch {
		case o.PendingDelete || o.Spec.Labels[api.StackLabel] != p.name:
		case names[o.Spec.Name]:
		case prune:
			p.Steps = append(p.Steps, api.StackStep{Kind: "service", Name: o.Spec.Name, Action: api.StepRemove, ID: o.ID})
			p.free(o.Endpoint.Ports, nil)
			p.draft.Services[o.Spec.Name] = nil
		default:
			p.Warnings = append(p.Warnings, "service "+o.Spec.Name+" is not in the file and keeps running")
		}
	}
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
	for i, spec := range wanted.Services {
		if err := cmp.Or(checkOwnPorts(spec, wanted.Services[:i]), p.addService(ctx, spec)); err != nil {
			return fmt.Errorf("service %s: %w", spec.Name, err)
		}
	}
	if err := (httproute.Draft{State: p.state, Services: p.draft.Services, Secrets: p.draft.Secrets}).CheckSecrets(time.Now()); err != nil {
		return httpapi.Invalid("%v", err)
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
	if old, ok := exactlyNamed(p.state.Networks, req.Name); ok && !old.PendingDelete && old.Spec.Labels[api.StackLabel] == p.name {
		step = step.Existing(old.ID, old.Version, nil)
		for _, c := range api.DiffSpecs(old.Spec, n.Spec) {
			p.Warnings = append(p.Warnings, fmt.Sprintf("network %s keeps its %s: networks cannot be changed", req.Name, c.Field))
		}
	} else if err = networkapi.CheckConflicts(p.state, n); err != nil {
		return err
	}
	p.Steps = append(p.Steps, step)
	return nil
}

// plan adds the step for a secret or a config.
func (p payloads[O, Spec]) plan(ctx context.Context, planner *stackPlanner, spec Spec) error {
	if err := p.validate(spec); err != nil {
		return err
	}
	now := p.common(&spec)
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
				return httpapi.Invalid("it exists with other data, so give it a new name: %v", err)
			}
			changes = append(changes, api.StackChange{Field: "Data", To: "new version"})
			planner.created[p.kind+" "+now.Name] = true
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

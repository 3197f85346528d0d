package stackplan

// A tag such as postgres moves to the next major version, which may convert a database's files for good. A deploy that is
// about another service must not cause that. So a data store that has data keeps its image, unless the user asks for another.

import (
	"cmp"
	"context"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/swarmapi"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/datastore"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/warning"
)

// LastImageStep notes the image of a stack's service on its swarm volumes when it is removed, because they outlive it.
func LastImageStep() pipeline.Step {
	return pipeline.Step{For: pipeline.Any, Removals: true, Apply: func(_ context.Context, c *pipeline.Change, tx *store.Tx) error {
		if c.Spec != nil || !hasData(c.State, c.Old) {
			return nil
		}
		stack := c.Old.Spec.Labels[api.StackLabel]
		for _, v := range volumesOf(c.State, &c.Old.Spec) {
			// The labels of another volume may belong to a tool that would replace it for a change.
			if stack != "" && v.Labels[api.StackLabel] == stack {
				noted := object.Copy(v)
				noted.Labels[labelspec.LastImage] = swarmapi.ContainerOf(c.Old.Spec).Image
				tx.Update(noted)
			}
		}
		return nil
	}}
}

// volumesOf returns the swarm volumes to which the tasks of a spec can write.
func volumesOf(s *store.Snapshot, spec *swarm.ServiceSpec) (found []*object.Volume) {
	for _, place := range swarmapi.DataPlaces(s, spec) {
		if v, ok := swarmstate.ExactlyNamed(s.Volumes, place.Volume); ok && !slices.Contains(found, v) {
			found = append(found, v)
		}
	}
	return found
}

// lastWriter returns a spec with the image that has last written to a service's data, or nil. That is old, or for a
// new service one that it renames, or one that was removed.
func (p *planner) lastWriter(old *object.Service, spec *swarm.ServiceSpec) *swarm.ServiceSpec {
	if old != nil {
		if hasData(p.state, old) {
			return &old.Spec
		}
		return nil
	}
	places := swarmapi.DataPlaces(p.state, spec)
	if len(places) == 0 {
		return nil
	}
	isShared := func(place object.Place) bool { return slices.Contains(places, place) }
	for other := range p.state.Services.All() {
		hasSameTag := swarmapi.SplitImage(&other.Spec).Tag == swarmapi.SplitImage(spec).Tag
		if hasSameTag && slices.ContainsFunc(swarmapi.DataPlaces(p.state, &other.Spec), isShared) && hasData(p.state, other) {
			return &other.Spec
		}
	}
	for _, v := range volumesOf(p.state, spec) {
		if image := v.Labels[labelspec.LastImage]; image != "" {
			return &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}}
		}
	}
	return nil
}

// keptDataStore returns the [planner.lastWriter] of a service, if that is a data store and nothing in a deploy asks for
// another image. spec is what the file says about the service, and still has no digest unless the file names one.
func (p *planner) keptDataStore(ctx context.Context, old *object.Service, spec *swarm.ServiceSpec, req api.ReleaseRequest) *swarm.ServiceSpec {
	writer := p.lastWriter(old, spec)
	if writer == nil || p.api.Services.ExposedPorts == nil {
		return nil
	}
	was, is := swarmapi.SplitImage(writer), swarmapi.SplitImage(spec)
	followsTag := was.Digest != "" && is.Digest == "" && was.Tag == is.Tag
	asksForNewest := slices.Contains(req.Built, spec.Labels[api.ImageLabel]) || slices.Contains(req.PullImages, spec.Name)
	if !followsTag || asksForNewest {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, swarmapi.LookupTimeout)
	defer cancel()
	auth := cmp.Or(req.Logins.For(swarmapi.ContainerOf(*writer).Image), old.AuthFor(writer))
	ports, err := p.api.Services.ExposedPorts(ctx, swarmapi.ContainerOf(*writer).Image, auth)
	if err != nil { // its node may be down, and its registry may have deleted it
		ports, _ = p.api.Services.ExposedPorts(ctx, is.Tag, auth) // without any image, the lookup of the tag fails too
	}
	if !datastore.Is(ports) {
		return nil
	}
	return writer
}

// hasData reports whether a task of svc has had a writable volume or directory.
func hasData(s *store.Snapshot, svc *object.Service) bool {
	return len(swarmapi.DataPlaces(s, &svc.Spec)) > 0 && homes.HasRun(s, svc)
}

// newerImage looks up the tag of a data store that keeps its image, and warns if that has moved. spec is not changed.
func (p *planner) newerImage(ctx context.Context, old *object.Service, kept *swarm.ServiceSpec, spec swarm.ServiceSpec, req api.ReleaseRequest) warning.List {
	spec = object.Copy(spec)
	swarmapi.FillSpec(&spec)
	p.api.Services.PinImage(ctx, p.state, old, &spec, req.Logins.For(swarmapi.ContainerOf(spec).Image), "")
	was, is := swarmapi.SplitImage(kept), swarmapi.SplitImage(&spec)
	if is.Digest == "" || is.Digest == was.Digest {
		return nil
	}
	return warning.List{warning.New(warning.DataStoreKept, spec.Name,
		"%s has data, and keeps its image although the tag %s has moved from %.12s to %.12s. "+
			"To upgrade it, name another tag or set pull_policy: always. A new major version may need its data copied, as in docs/postgres-recipes.md",
		spec.Name, is.Tag, was.Digest.Encoded(), is.Digest.Encoded())}
}

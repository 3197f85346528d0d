package stackplan

// A tag such as postgres moves to the next major version, which may convert a database's files for good. A deploy that is
// about another service must not cause that. So a data store that has data keeps its image, unless the user asks for another.

import (
	"cmp"
	"context"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/swarmapi"
	"skep/store/datastore"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/warning"
)

// keepsDataStore reports whether old is a data store with data, and nothing in a deploy asks for another image than it has.
// spec is what the file says about it, and still has no digest unless the file names one.
func (p *planner) keepsDataStore(ctx context.Context, old *object.Service, spec *swarm.ServiceSpec, req api.ReleaseRequest) bool {
	if old == nil || p.api.Services.ExposedPorts == nil {
		return false
	}
	was, is := swarmapi.SplitImage(&old.Spec), swarmapi.SplitImage(spec)
	followsTag := was.Digest != "" && is.Digest == "" && was.Tag == is.Tag
	asksForNewest := slices.Contains(req.Built, spec.Labels[api.ImageLabel]) || slices.Contains(req.PullImages, spec.Name)
	if !followsTag || asksForNewest || !p.hasData(old) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, swarmapi.LookupTimeout)
	defer cancel()
	auth := cmp.Or(req.Logins.For(is.Tag), old.Auth)
	ports, err := p.api.Services.ExposedPorts(ctx, swarmapi.ContainerOf(old.Spec).Image, auth)
	if err != nil { // its node may be down, and its registry may have deleted it
		ports, _ = p.api.Services.ExposedPorts(ctx, is.Tag, auth) // without any image, the lookup of the tag fails too
	}
	return datastore.Is(ports)
}

// hasData reports whether a task of svc has had a writable volume or directory.
func (p *planner) hasData(svc *object.Service) bool {
	return len(swarmapi.DataPlaces(p.state, &svc.Spec)) > 0 && homes.HasRun(p.state, svc)
}

// newerImage looks up the tag of a data store that keeps its image, and warns if that has moved. spec is not changed.
func (p *planner) newerImage(ctx context.Context, old *object.Service, spec swarm.ServiceSpec, req api.ReleaseRequest) warning.List {
	spec = object.Copy(spec)
	swarmapi.FillSpec(&spec)
	p.api.Services.PinImage(ctx, p.state, old, &spec, req.Logins.For(swarmapi.ContainerOf(spec).Image), "")
	was, is := swarmapi.SplitImage(&old.Spec), swarmapi.SplitImage(&spec)
	if is.Digest == "" || is.Digest == was.Digest {
		return nil
	}
	return warning.List{warning.New(warning.DataStoreKept, spec.Name,
		"%s has data, and keeps its image although the tag %s has moved from %.12s to %.12s. To upgrade it, name another tag or set pull_policy: always",
		spec.Name, is.Tag, was.Digest.Encoded(), is.Digest.Encoded())}
}

package swarmapi

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
	"github.com/opencontainers/go-digest"

	"skep/admin/api"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/pipeline"
	"skep/exec/imagetag"
	"skep/store"
	"skep/store/object"
	"skep/store/warning"
)

// ImageName is a service's image in its parts. Either may be empty.
type ImageName struct {
	Tag    string // as users write it, with the repository
	Digest digest.Digest
}

// SplitImage returns the parts of a spec's image.
func SplitImage(spec *swarm.ServiceSpec) (name ImageName) {
	c := spec.TaskTemplate.ContainerSpec
	if c == nil {
		return name
	}
	ref, err := reference.ParseNormalizedNamed(c.Image)
	if err != nil {
		return name
	}
	if t, ok := reference.TagNameOnly(ref).(reference.Tagged); ok {
		name.Tag = reference.FamiliarName(ref) + ":" + t.Tag()
	}
	if d, ok := ref.(reference.Digested); ok {
		name.Digest = d.Digest()
	}
	return name
}

// pinner decides which image a new spec gets; docs/image-tags.md has the rules. Its methods return
// warnings.
type pinner struct {
	api   *API
	state *store.Snapshot
	old   *object.Service // nil for a new service
	spec  *swarm.ServiceSpec
	auth  *registry.AuthConfig
	name  ImageName
	// running is the digest that the service has under the same tag, if any.
	running digest.Digest
	// taken is the lookup whose image the service gets, if any.
	taken *imagetag.Resolution
	// isUnknown is set if the image could not be looked up.
	isUnknown bool
	// isUnresolved is set if the service may not get the image that the tag's registry has now. cause says why.
	isUnresolved bool
	cause        string
}

func (a *API) pinner(s *store.Snapshot, old *object.Service, spec *swarm.ServiceSpec, auth *registry.AuthConfig) *pinner {
	p := &pinner{api: a, state: s, old: old, spec: spec, auth: auth, name: SplitImage(spec)}
	if old == nil {
		return p
	}
	if was := SplitImage(&old.Spec); was.Tag == p.name.Tag {
		p.running = was.Digest
		if auth == nil {
			p.auth = old.Auth
		}
	}
	return p
}

// imageStep settles the image of a request. A release has done that for all its services at once, before its plan.
func (a *API) imageStep() pipeline.Step {
	return pipeline.Step{For: pipeline.Request | pipeline.Release, Check: func(ctx context.Context, c *pipeline.Change) error {
		hostaccess.DisownImage(ctx, c.Spec)
		if c.Is(pipeline.Request) {
			c.Warnings = append(c.Warnings, a.pinner(c.State, c.Old, c.Spec, c.Auth).settle(ctx, c.Lookup)...)
		}
		return nil
	}}
}

// imageLookup tells from a request what its client has left to the server.
func imageLookup(r *http.Request) pipeline.ImageLookup {
	return pipeline.ImageLookup{
		// Clients since 1.30 resolve the digest and the platforms themselves.
		ByServer: httpapi.Minor(r) < 30,
		// Only service update of Docker's client 29 sends this parameter. It does not look up --image.
		Dropped: httpapi.Param(r, "rollback") == "none",
	}
}

// settle handles the image of a request to create or update a service.
func (p *pinner) settle(ctx context.Context, lookup pipeline.ImageLookup) warning.List {
	warnings := p.choose(ctx, lookup)
	p.mark(ctx)
	return warnings
}

func (p *pinner) choose(ctx context.Context, lookup pipeline.ImageLookup) warning.List {
	if p.name.Tag == "" {
		return nil
	}
	if found, ok := p.api.lookups.take(p.name); ok {
		return p.followLookup(ctx, found)
	}
	switch {
	case p.name.Digest != "":
		return p.checkPinned(ctx)
	case lookup.ByServer && (p.old == nil || needsPin(p.old.Spec, *p.spec)):
		return p.pin(ctx)
	case p.old == nil:
		return nil
	case lookup.Dropped && SplitImage(&p.old.Spec).Digest != "":
		return p.pin(ctx)
	case lookup.Dropped && len(api.DiffSpecs(p.old.Spec, *p.spec)) == 0:
		return warning.List{warning.New(warning.ImageNotPinned, p.spec.Name,
			"nothing has changed: image %s is not pinned to a digest, so only --force makes the tasks pull it again", p.name.Tag)}
	case p.running != "":
		return p.unpin(ctx)
	}
	return nil
}

// pin adds the digest to the image, so that all tasks run the same one.
func (p *pinner) pin(ctx context.Context) warning.List {
	if p.name.Tag == "" || p.name.Digest != "" {
		return nil
	}
	found, err := p.resolve(ctx)
	if err != nil {
		p.isUnknown = true
		p.isUnresolved, p.cause = true, err.Error()
		return p.keep(warning.New(warning.ImageUnresolved, p.spec.Name,
			"unable to pin image %s to digest: %v", p.spec.TaskTemplate.ContainerSpec.Image, err))
	}
	return p.take(ctx, found)
}

// pinBuilt pins the image with an ID, which this node has built under the tag. The tag may mean another build by now.
func (p *pinner) pinBuilt(ctx context.Context, id string) warning.List {
	lookup, cancel := context.WithTimeout(ctx, LookupTimeout)
	defer cancel()
	found, err := p.api.ResolveImage(lookup, p.name.Tag+"@"+id, p.auth)
	if err != nil { // a load balancer may have led the build to another manager
		return append(p.pin(ctx), warning.New(warning.BuiltImageMissing, p.spec.Name,
			"this manager does not have the image that was built as %s, so service %s gets the newest image with that name", p.name.Tag, p.spec.Name))
	}
	return p.take(ctx, found)
}

// unpin handles a tag that comes without the digest that it had. The client wants none, or
// could not look it up; then each task would run whichever image its node has.
func (p *pinner) unpin(ctx context.Context) warning.List {
	found, err := p.resolve(ctx)
	switch {
	case err != nil:
		return p.keep(warning.New(warning.ImageUnresolved, p.spec.Name,
			"image %s could not be looked up: %v", p.name.Tag, err))
	case found.Source == imagetag.Stale:
		return p.take(ctx, found)
	}
	return nil
}

// followLookup handles an image that the client has just looked up, without its registry's answer.
func (p *pinner) followLookup(ctx context.Context, found imagetag.Resolution) warning.List {
	if found.Source == imagetag.Stale && p.auth != nil { // the client may have asked without the service's login
		if again, err := p.resolve(ctx); err == nil {
			found = again
		}
	}
	return p.take(ctx, found)
}

// checkPinned handles a digest that the client has chosen.
func (p *pinner) checkPinned(ctx context.Context) warning.List {
	if p.running == p.name.Digest && p.old.Spec.TaskTemplate.ForceUpdate != p.spec.TaskTemplate.ForceUpdate {
		return p.force(ctx)
	}
	return nil
}

// force takes an image that was built or loaded since the service's last change. As in Docker, it takes none from a registry.
func (p *pinner) force(ctx context.Context) warning.List {
	found, err := p.resolve(ctx)
	switch {
	case err != nil, found.Descriptor.Digest == p.running:
	case found.Source == imagetag.Registry:
		return warning.List{warning.New(warning.NewerImageNotTaken, p.spec.Name,
			"the registry has a different image for %[1]s, but the service keeps its current image: use '--image %[1]s' to update it", p.name.Tag)}
	case found.Source == imagetag.Made && p.isFresh(found):
		return p.take(ctx, found)
	}
	return nil
}

// isFresh reports whether an image was made after the last change of the service's tasks, and not for a release. That
// release may have been rolled back, have failed before it reached the service, or be another stack's.
func (p *pinner) isFresh(found imagetag.Resolution) bool {
	if found.ByDeploy { // a deploy that was refused after its builds has left no release
		return false
	}
	for r := range p.state.Releases.All() {
		hasImage := slices.ContainsFunc(r.Specs(), func(spec *swarm.ServiceSpec) bool { return SplitImage(spec).Digest == found.Descriptor.Digest })
		if hasImage && !r.IsRecorded() {
			return false
		}
	}
	changed := p.old.UpdatedAt
	if rev := p.state.Revision(p.old.ID, p.old.SpecVersion); rev != nil {
		changed = rev.CreatedAt // UpdatedAt also follows the progress of an update
	}
	return found.At.After(changed)
}

func (p *pinner) resolve(ctx context.Context) (imagetag.Resolution, error) {
	ctx, cancel := context.WithTimeout(ctx, LookupTimeout)
	defer cancel()
	found, err := p.api.ResolveImage(ctx, p.name.Tag, p.auth)
	if err == nil && found.Descriptor.Digest.Validate() != nil {
		err = errors.New("no digest known")
	}
	return found, err
}

// take pins the image, unless it is stale and the service may have a newer one.
func (p *pinner) take(ctx context.Context, found imagetag.Resolution) warning.List {
	changes := p.running != "" && p.running != found.Descriptor.Digest
	if found.Source == imagetag.Stale {
		p.isUnresolved, p.cause = true, found.Cause
	}
	ofLookup := warning.Warning{Code: warning.ImageLookup, Subject: p.spec.Name, Text: found.Warning}
	if changes && found.Source == imagetag.Stale && !found.At.After(p.old.UpdatedAt) {
		return p.keep(ofLookup)
	}
	if changes && found.Unchecked && !found.At.After(p.old.UpdatedAt) && p.runsPulled(ctx) {
		// The registry's image has taken the place of this build, which an outage must not bring back.
		p.isUnresolved, p.cause = true, found.Cause
		return p.keep(warning.New(warning.ImageUnresolved, p.spec.Name,
			"image %s could not be looked up in its registry", p.name.Tag))
	}
	p.taken = &found
	var warnings warning.List
	if ofLookup.Text != "" {
		warnings = append(warnings, ofLookup)
	}
	if changes && found.Source == imagetag.Made && p.older(ctx, found) {
		warnings = append(warnings, warning.New(warning.ImageOlder, p.spec.Name,
			"image %s is older than the one that the service ran: to return to the previous image, run 'docker service rollback %s'", p.name.Tag, p.spec.Name))
	}
	if found.Descriptor.Digest != p.name.Digest {
		p.spec.TaskTemplate.ContainerSpec.Image = p.name.Tag + "@" + found.Descriptor.Digest.String()
		api.SetPlatforms(p.spec, found.DistributionInspect)
	}
	return warnings
}

// older reports whether the running image got the tag after the one that was found.
func (p *pinner) older(ctx context.Context, found imagetag.Resolution) bool {
	return p.api.TaggedAt != nil && !found.At.IsZero() && p.api.TaggedAt(ctx, p.name.Tag+"@"+p.running.String()).After(found.At)
}

// runsPulled reports whether the service's image is from a registry.
func (p *pinner) runsPulled(ctx context.Context) bool {
	found, err := p.api.ResolveImage(ctx, p.name.Tag+"@"+p.running.String(), p.auth)
	return err == nil && found.Pulled
}

// keep leaves the service the digest that it has under the tag, if any.
func (p *pinner) keep(why warning.Warning) warning.List {
	if p.running == "" {
		return warning.List{why}
	}
	was, now := p.old.Spec.TaskTemplate, &p.spec.TaskTemplate
	now.ContainerSpec.Image = was.ContainerSpec.Image
	if was.Placement != nil {
		if now.Placement == nil {
			now.Placement = &swarm.Placement{}
		}
		now.Placement.Platforms = slices.Clone(was.Placement.Platforms)
	}
	why.Text += "; the service keeps the image that it runs"
	return warning.List{why}
}

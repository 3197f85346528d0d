package swarmapi

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/release"
	"skep/store/labelspec"
)

// maxPins limits how many images of a stack are looked up at once.
const maxPins = 16

// pinAll gives each spec the digest of its image.
func (p *stackPlanner) pinAll(ctx context.Context, specs []swarm.ServiceSpec, images api.ReleaseRequest) error {
	warnings := make([][]string, len(specs))
	var g errgroup.Group
	g.SetLimit(maxPins)
	for i := range specs {
		g.Go(func() (err error) {
			warnings[i], err = p.pin(ctx, &specs[i], images)
			return err
		})
	}
	err := g.Wait()
	p.Warnings = append(p.Warnings, slices.Concat(warnings...)...)
	return err
}

func (p *stackPlanner) pin(ctx context.Context, spec *swarm.ServiceSpec, images api.ReleaseRequest) (warnings []string, _ error) {
	c := spec.TaskTemplate.ContainerSpec
	if c == nil {
		return nil, httpapi.Invalid("service %.200s: it has no container", spec.Name)
	}
	var live *swarm.ServiceSpec
	old := p.existing(spec.Name)
	if old != nil {
		live = &old.Spec
	}
	if release.KeepsImage(images, live, spec) {
		delete(spec.Labels, labelspec.UnconfirmedImage)
		if live != nil && splitImage(live) == splitImage(spec) && live.Labels[labelspec.UnconfirmedImage] != "" {
			spec.Labels[labelspec.UnconfirmedImage] = live.Labels[labelspec.UnconfirmedImage]
		}
		return nil, nil
	}
	fillSpec(spec)
	pinner := p.api.pinner(old, spec, images.Logins.For(c.Image))
	warnings = pinner.pin(ctx)
	pinner.mark(ctx)
	if pinner.taken != nil { // for the request of a client that carries the release out
		p.api.lookups.add(pinner.name.tag, *pinner.taken)
	}
	hasOtherImage := old != nil && splitImage(live).tag != pinner.name.tag
	if !pinner.isUnknown || !hasOtherImage || !stopsFirst(spec) || p.state.CountTasks(old.ID).Running == 0 {
		return warnings, nil
	}
	why := fmt.Sprintf("service %s: its tasks would stop for the image %s, which no node has and no registry confirms", spec.Name, pinner.name.tag)
	if isPreview := len(images.Services) == 0; isPreview { // the deploy may build the image, or have a login
		return append(warnings, why), nil
	}
	return nil, httpapi.Invalid("%s (%s): correct the name, push the image, or deploy with --resolve-image never", why, strings.Join(warnings, "; "))
}

func stopsFirst(spec *swarm.ServiceSpec) bool {
	return spec.UpdateConfig == nil || spec.UpdateConfig.Order != swarm.UpdateOrderStartFirst
}

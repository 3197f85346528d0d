package swarmapi

import (
	"context"
	"reflect"

	"skep/admin/engine/httpapi"
	"skep/admin/problems"
	"skep/exec/imagetag"
	"skep/store/labelspec"
)

// mark sets or removes [labelspec.UnconfirmedImage], whatever the client has sent for it.
func (p *pinner) mark(ctx context.Context) {
	delete(p.spec.Labels, labelspec.UnconfirmedImage)
	if cause := p.doubt(ctx); cause != "" {
		p.spec.Labels = httpapi.OrEmpty(p.spec.Labels)
		p.spec.Labels[labelspec.UnconfirmedImage] = p.spec.TaskTemplate.ContainerSpec.Image + " " + cause
	}
}

// doubt returns why the registry may have a newer image than the one that the service gets, or "".
func (p *pinner) doubt(ctx context.Context) string {
	stale := p.taken != nil && p.taken.Source == imagetag.Stale
	if p.running == "" || p.running != SplitImage(p.spec).Digest {
		if stale {
			return p.taken.Warning
		}
		return ""
	}
	_, cause, marked := problems.UnconfirmedImage(&p.old.Spec)
	if !marked || !stale && p.confirmed(ctx) {
		return ""
	}
	return cause
}

// confirmed reports whether the tag is now known to mean the running image. Scaling does not wait
// for the registry.
func (p *pinner) confirmed(ctx context.Context) bool {
	if p.taken != nil {
		return true
	}
	if !reflect.DeepEqual(p.old.Spec.Mode, p.spec.Mode) {
		return false
	}
	found, err := p.resolve(ctx)
	return err == nil && found.Source != imagetag.Stale && found.Descriptor.Digest == p.running
}

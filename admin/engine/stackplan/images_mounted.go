package stackplan

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/swarmapi"
	"skep/exec/imagetag"
	"skep/store/object"
)

// pinMounts gives the images that a spec mounts their digests, so that they belong to the release like its own image.
// It returns what is withheld because a tag was not resolved.
func (p *planner) pinMounts(ctx context.Context, spec *swarm.ServiceSpec, req api.ReleaseRequest) (withheld []string) {
	mounts := object.MountsOf(&spec.TaskTemplate)
	for i, m := range mounts {
		if m.Type != mount.TypeImage || !isTag(m.Source) {
			continue
		}
		running := p.mountedVersion(spec.Name, m.Source)
		if keepsMounted(req, spec.Name, m.Source, running != "") {
			mounts[i].Source = cmp.Or(running, m.Source)
			continue
		}
		limited, cancel := context.WithTimeout(ctx, swarmapi.LookupTimeout)
		found, err := p.api.Services.ResolveImage(limited, m.Source, req.Logins.For(m.Source))
		cancel()
		switch {
		case err != nil:
			mounts[i].Source = cmp.Or(running, m.Source)
			withheld = append(withheld, fmt.Sprintf("%s mounts the image %s, whose tag was not resolved: %v", spec.Name, m.Source, err))
			continue
		case found.Source == imagetag.Stale:
			withheld = append(withheld, fmt.Sprintf("%s might not mount the newest %s, because its registry has not resolved the tag", spec.Name, m.Source))
		}
		mounts[i].Source += "@" + found.Descriptor.Digest.String()
	}
	return withheld
}

// isTag reports whether a reference is a name without a digest.
func isTag(ref string) bool {
	parsed, err := reference.ParseAnyReference(ref)
	_, hasDigest := parsed.(reference.Digested)
	return err == nil && !hasDigest
}

// keepsMounted reports whether a request asks not to look up a tag that a service mounts.
func keepsMounted(req api.ReleaseRequest, service, tag string, isMounted bool) bool {
	if slices.Contains(req.Built, tag) {
		return isPreview(req)
	}
	onlyIfChanged := req.ResolveImage == api.ResolveChanged || slices.Contains(req.KeepImages, service)
	return req.ResolveImage == api.ResolveNever || onlyIfChanged && isMounted
}

// mountedVersion returns a tag with the digest that a running service has for it, or "".
func (p *planner) mountedVersion(service, tag string) string {
	if old := p.existing(service); old != nil {
		for _, image := range object.MountedImages(&old.Spec.TaskTemplate) {
			if strings.HasPrefix(image, tag+"@") {
				return image
			}
		}
	}
	return ""
}

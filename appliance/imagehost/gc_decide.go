package imagehost

import (
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/swarm"
	"github.com/opencontainers/go-digest"
)

// GCRequest asks the leader whether a node may remove an image. Its fields are those of images.Unused.
type GCRequest struct {
	ID                 digest.Digest
	Targets, Manifests []digest.Digest
	Tags               []string
	Pulled             bool
}

// GCReply is the leader's decision.
type GCReply struct{ Remove bool }

// DecideGC answers a request. specs are those that run, or that a rollback may need. release reports
// whether another node keeps a copy of a target.
func DecideGC(req *GCRequest, specs []*swarm.ServiceSpec, release func(target digest.Digest, tags []string) bool) *GCReply {
	if slices.ContainsFunc(specs, req.namedBy) {
		return &GCReply{}
	}
	only := func(target digest.Digest) bool { return !release(target, req.Tags) }
	return &GCReply{Remove: req.Pulled || len(req.Targets) > 0 && !slices.ContainsFunc(req.Targets, only)}
}

// namedBy reports whether a spec has the image's digest, ID or, without a digest, one of its tags.
func (r *GCRequest) namedBy(spec *swarm.ServiceSpec) bool {
	if spec == nil || spec.TaskTemplate.ContainerSpec == nil {
		return false
	}
	ref := spec.TaskTemplate.ContainerSpec.Image
	digests := slices.Concat(r.Targets, r.Manifests, []digest.Digest{r.ID})
	if _, pin, pinned := strings.Cut(ref, "@"); pinned {
		return slices.Contains(digests, digest.Digest(pin))
	}
	id := "sha256:" + strings.TrimPrefix(ref, "sha256:")
	if slices.ContainsFunc(digests, func(d digest.Digest) bool { return strings.HasPrefix(d.String(), id) }) {
		return true
	}
	named, err := reference.ParseDockerRef(ref)
	return err == nil && slices.Contains(r.Tags, named.String())
}

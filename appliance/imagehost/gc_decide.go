package imagehost

import (
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/swarm"
	"github.com/opencontainers/go-digest"

	"skep/exec/images"
	"skep/store"
	"skep/store/object"
)

// GCRequest describes an image that a node would remove. Its fields are those of [images.Unused].
type GCRequest struct {
	ID                 digest.Digest
	Targets, Manifests []digest.Digest
	Tags               []string
	Pulled             bool
}

func requestOf(u images.Unused) GCRequest {
	return GCRequest{ID: u.ID, Targets: u.Targets, Manifests: u.Manifests, Tags: u.Tags, Pulled: u.Pulled}
}

// NeedsRequest asks the leader for a [Verdict] on each image.
type NeedsRequest struct {
	Images []GCRequest
	// Removes is set if the node acts on the answer. Its copies then no longer count for other nodes.
	Removes bool
}

func askAbout(removes bool, unused ...images.Unused) *NeedsRequest {
	req := &NeedsRequest{Removes: removes}
	for _, u := range unused {
		req.Images = append(req.Images, requestOf(u))
	}
	return req
}

// Need says how much the swarm needs an image.
type Need int

// The values are sent between nodes.
const (
	NotNeeded Need = iota
	ByOldRelease
	// Needed images are those of services, of deploys under way, and of the next rollback.
	Needed
)

// Verdict is what the leader knows of an image.
type Verdict struct {
	Need Need
	// Elsewhere says that another node keeps it, with all of its tags. With NotYet, a new leader lets nobody rely on
	// that for some minutes.
	Elsewhere, NotYet bool
}

// Judge answers a request. copied reports whether another node keeps a copy of a target.
func Judge(s *store.Snapshot, planned PlannedSpecs, req *NeedsRequest, copied func(target digest.Digest, tags []string) bool) []Verdict {
	needed, kept := neededSpecs(s, planned), s.KeptSpecs()
	verdicts := make([]Verdict, len(req.Images))
	for i, image := range req.Images {
		if slices.ContainsFunc(needed, image.namedBy) {
			verdicts[i].Need = Needed
			continue
		}
		if slices.ContainsFunc(kept, image.namedBy) {
			verdicts[i].Need = ByOldRelease
		}
		only := func(target digest.Digest) bool { return !copied(target, image.Tags) }
		verdicts[i].Elsewhere = len(image.Targets) > 0 && !slices.ContainsFunc(image.Targets, only)
	}
	return verdicts
}

// PlannedSpecs returns the specs that a deploy is about to give to services, or that a stack's rollback would.
type PlannedSpecs func(*store.Snapshot) []*swarm.ServiceSpec

// neededSpecs returns the specs that services have or are about to get, and those that one rollback brings back.
func neededSpecs(s *store.Snapshot, planned PlannedSpecs) (specs []*swarm.ServiceSpec) {
	for o := range s.Services.All() {
		specs = append(specs, &o.Spec, o.PreviousSpec)
	}
	return append(specs, planned(s)...)
}

// namedBy reports whether a spec runs or mounts the image.
func (r *GCRequest) namedBy(spec *swarm.ServiceSpec) bool {
	if spec == nil || spec.TaskTemplate.ContainerSpec == nil {
		return false
	}
	return r.is(spec.TaskTemplate.ContainerSpec.Image) || slices.ContainsFunc(object.MountedImages(&spec.TaskTemplate), r.is)
}

// is reports whether a reference has the image's digest, ID or, without a digest, one of its tags.
func (r *GCRequest) is(ref string) bool {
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

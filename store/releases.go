package store

import (
	"cmp"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// A release is one deploy of a stack ([object.Release]). The swarm keeps past releases for rollbacks, so the secrets,
// configs and images that they name are still needed although no service may use them now.

// History returns the releases of a stack, the oldest first.
func (s *Snapshot) History(stack string) []*object.Release {
	return slices.SortedFunc(s.Releases.By(ByStack, stack), func(a, b *object.Release) int { return cmp.Compare(a.Number, b.Number) })
}

// LastRelease returns the newest release of a stack, or nil.
func (s *Snapshot) LastRelease(stack string) (last *object.Release) {
	for r := range s.Releases.By(ByStack, stack) {
		if last == nil || r.Number > last.Number {
			last = r
		}
	}
	return last
}

// StackFile returns the text of the file that a stack was last deployed from, or "".
func (s *Snapshot) StackFile(stack string) string {
	if o, ok := s.Stacks.Get(stack); ok {
		return o.Compose
	}
	if last := s.LastRelease(stack); last != nil {
		return last.Compose
	}
	return ""
}

// ReleaseWith returns a release with a service that mounts the secret or config with an ID, or nil.
func (s *Snapshot) ReleaseWith(payloadID string) *object.Release {
	for r := range s.Releases.All() {
		for _, spec := range r.Specs() {
			if slices.Contains(object.PayloadIDs(spec.TaskTemplate.ContainerSpec), payloadID) {
				return r
			}
		}
	}
	return nil
}

// KeptSpecs returns the specs that services have, and those that a rollback of a service or a stack can return to.
func (s *Snapshot) KeptSpecs() (specs []*swarm.ServiceSpec) {
	for o := range s.Services.All() {
		specs = append(specs, &o.Spec)
		if o.PreviousSpec != nil {
			specs = append(specs, o.PreviousSpec)
		}
	}
	for r := range s.Releases.All() {
		specs = append(specs, r.Specs()...)
	}
	return specs
}

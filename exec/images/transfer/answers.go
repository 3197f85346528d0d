package transfer

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/distribution/reference"
	apiregistry "github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"

	"skep/exec/images/catalog"
)

// maxAnswers limits [answers].
const maxAnswers = 1024

// answers remembers what registries have said that tags mean. Tasks pull by digest, which moves
// no tag, so the tag on a node can be older than the image that services run under it.
type answers struct {
	mu   sync.Mutex
	list []answer // guarded by mu; the oldest first
}

type answer struct {
	tag   string
	image apiregistry.DistributionInspect
	at    time.Time
}

func (a *answers) add(tag string, image apiregistry.DistributionInspect) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.list = slices.DeleteFunc(a.list, func(old answer) bool {
		return old.tag == tag && old.image.Descriptor.Digest == image.Descriptor.Digest
	})
	a.list = append(a.list[max(0, len(a.list)+1-maxAnswers):], answer{tag: tag, image: image, at: time.Now()})
}

// since returns the answers for a tag that came after t, the newest first.
func (a *answers) since(tag string, t time.Time) (found []answer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, each := range slices.Backward(a.list) {
		if each.tag == tag && each.at.After(t) {
			found = append(found, each)
		}
	}
	return found
}

// lastAnswer returns the registry's newest answer for a tag after t whose image a node has.
func (s *Service) lastAnswer(ctx context.Context, named reference.Named, t time.Time) (answer, bool) {
	ctx, cancel := context.WithTimeout(ctx, quickLookup)
	defer cancel()
	for _, a := range s.answers.since(catalog.TagKey(named, catalog.TagOf(named)), t) {
		if s.inSwarm(ctx, named, a.image.Descriptor.Digest) {
			return a, true
		}
	}
	return answer{}, false
}

// inSwarm reports whether this node or another has an image.
func (s *Service) inSwarm(ctx context.Context, named reference.Named, d digest.Digest) bool {
	if _, here := s.store.Catalog().Images[d]; here {
		return true
	}
	pinned, err := reference.WithDigest(named, d)
	if err != nil {
		return false
	}
	_, ok := s.otherHolder(ctx, pinned)
	return ok
}

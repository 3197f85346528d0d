package transfer

import (
	"context"
	"time"

	"github.com/distribution/reference"

	"skep/exec/images/catalog"
	"skep/exec/imagetag"
)

// holder is a node's image for a tag.
type holder struct {
	Found
	claim imagetag.Claim
	here  bool // it is this node's
}

// quickLookup is how long the leader may take for a tag that this node has.
const quickLookup = 2 * time.Second

// bestHolder returns the image that a tag means without its registry: this node's, unless
// another node's replaces it.
func (s *Service) bestHolder(ctx context.Context, named reference.Named) (holder, bool) {
	st := s.store.Catalog()
	rec, key, here := st.Named(named)
	var own holder
	if here {
		own = holder{Found: Found{Descriptor: rec.Target}, claim: st.Claim(key), here: true}
		own.Vouched = !own.claim.Copy
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, quickLookup)
		defer cancel()
	}
	other, ok := s.otherHolder(ctx, named)
	switch {
	case !ok:
		return own, here
	case !here, other.claim.Replaces(own.claim, other.Vouched):
		return other, true
	case own.claim.Copy && other.Vouched && other.Descriptor.Digest == rec.Target.Digest:
		return other, true // the original
	}
	return own, true
}

// otherHolder asks the leader for a name.
func (s *Service) otherHolder(ctx context.Context, named reference.Named) (holder, bool) {
	if s.config.Source == nil {
		return holder{}, false
	}
	found, err := s.config.Source.Resolve(ctx, named.String())
	return holder{Found: found, claim: imagetag.Parse(found.Descriptor.Annotations[catalog.TagKey(named, catalog.TagOf(named))])}, err == nil
}

// copied returns the claim with which this node takes the holder's tag.
func (h holder) copied() imagetag.Claim {
	c := h.claim
	c.Copy = c.Copy || !h.here
	if now := time.Now(); c.At.After(now) { // it would go before all later builds
		c.At = now
	}
	return c
}

// TaggedAt returns when a node gave the tag of name:tag@digest to that image, or the zero time.
func (s *Service) TaggedAt(ctx context.Context, ref string) time.Time {
	named, err := catalog.ParseName(ref)
	if err != nil {
		return time.Time{}
	}
	ctx, cancel := context.WithTimeout(ctx, quickLookup)
	defer cancel()
	other, _ := s.otherHolder(ctx, named)
	return other.claim.At
}

// learnOrigin completes the record of an image that came from another node. If it was asked for
// as name:tag@digest and was made under that tag, it takes the tag, too: the name has to
// outlive the node that made the image.
func (p *puller) learnOrigin(ctx context.Context, rec *catalog.Record) {
	rec.From = catalog.FromNode
	pinned, err := reference.WithDigest(p.named, rec.Target.Digest)
	if err != nil {
		return
	}
	other, ok := p.s.otherHolder(ctx, pinned)
	if other.Descriptor.Annotations[imagetag.InRegistry] != "" {
		rec.From = catalog.FromRegistry
	}
	if ok && catalog.DigestOf(p.named) != "" && !p.s.store.IsHello(p.named) && !other.claim.Registry && !other.claim.At.IsZero() &&
		p.s.store.Catalog().TakesCopy(catalog.TagKey(p.named, catalog.TagOf(p.named)), other.claim) {
		p.claim = new(other.copied())
	}
}

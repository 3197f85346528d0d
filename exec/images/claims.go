package images

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"

	"skep/exec/imagetag"
)

// provenance says how an image came to this node. It is empty if the version that stored the
// image did not record that.
type provenance string

const (
	madeHere     provenance = "made"     // built, loaded, committed or imported
	fromRegistry provenance = "registry" // pulled, also by way of another node
	fromNode     provenance = "node"     // made on another node
)

func madeNow() imagetag.Claim { return imagetag.Claim{At: time.Now()} }

func isTag(key string) bool { return !strings.Contains(key, "@") }

// add sets an image and its names. An image that was made here stays so, whatever is pulled.
func (st *state) add(rec record, claim imagetag.Claim, keys ...string) {
	old, known := st.Images[rec.Target.Digest]
	if known && (old.From == madeHere || rec.From == fromNode) {
		rec.From = old.From
	}
	rec.Served = rec.Served || old.Served
	for _, key := range slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !isTag(key) }) {
		if st.Names[key] == rec.Target.Digest && claim.Copy && !st.claim(key).Copy {
			st.Claims[key] = st.claim(key) // the original does not become a copy
		} else {
			st.Claims[key] = claim
		}
	}
	st.Images[rec.Target.Digest] = rec
	for _, key := range keys {
		st.Names[key] = rec.Target.Digest
	}
}

// claim returns the claim of a tag. Older versions stored none; there a tag was pulled or
// pushed if its repository has the image's digest, too.
func (st *state) claim(key string) imagetag.Claim {
	if c, ok := st.Claims[key]; ok {
		return c
	}
	target := st.Names[key]
	return imagetag.Claim{Registry: st.Names[repository(key)+"@"+target.String()] != "", At: st.Images[target].Tagged}
}

// annotations returns what the leader is told about an image's origin.
func (st *state) annotations(rec record, tags []string) map[string]string {
	all := map[string]string{}
	for _, key := range tags {
		all[key] = st.claim(key).String()
	}
	if rec.From == fromRegistry {
		all[imagetag.InRegistry] = "true"
	}
	return all
}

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
func (s *Store) bestHolder(ctx context.Context, named reference.Named) (holder, bool) {
	st := s.state.Load()
	rec, key, here := st.named(named)
	var own holder
	if here {
		own = holder{Found: Found{Descriptor: rec.Target}, claim: st.claim(key), here: true}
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
func (s *Store) otherHolder(ctx context.Context, named reference.Named) (holder, bool) {
	if s.config.Source == nil {
		return holder{}, false
	}
	found, err := s.config.Source.Resolve(ctx, named.String())
	return holder{Found: found, claim: imagetag.Parse(found.Descriptor.Annotations[tagged(named, tagOf(named))])}, err == nil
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
func (s *Store) TaggedAt(ctx context.Context, ref string) time.Time {
	named, err := parse(ref)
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
func (p *puller) learnOrigin(ctx context.Context, rec *record) {
	rec.From = fromNode
	pinned, err := reference.WithDigest(p.named, rec.Target.Digest)
	if err != nil {
		return
	}
	other, ok := p.s.otherHolder(ctx, pinned)
	if other.Descriptor.Annotations[imagetag.InRegistry] != "" {
		rec.From = fromRegistry
	}
	if ok && digestOf(p.named) != "" && !p.s.isHello(p.named) && !other.claim.Registry && !other.claim.At.IsZero() &&
		p.s.state.Load().takesCopy(tagged(p.named, tagOf(p.named)), other.claim) {
		p.claim = new(other.copied())
	}
}

// takesCopy reports whether a tag is free, or an older copy.
func (st *state) takesCopy(key string, c imagetag.Claim) bool {
	return st.Names[key] == "" || c.Replaces(st.claim(key), false)
}

// claimOfTag returns the claim for docker tag. To pull name@digest and call it name:tag is how
// programs, and the pool, pull a tag that they have resolved: that makes no image here.
func claimOfTag(rec record, source string, target reference.Named) imagetag.Claim {
	if source == digested(target, rec.Target.Digest) && (rec.From == fromRegistry || rec.From == fromNode) {
		return imagetag.Claim{Registry: rec.From == fromRegistry, Copy: true}
	}
	return madeNow()
}

// notePush records that the registry has an image under a name. Of an index it has only one manifest.
func (s *Store) notePush(named reference.Named, target, pushed digest.Digest) error {
	return s.change(func(st *state) error {
		if _, here := st.Images[target]; here && pushed == target {
			st.Names[digested(named, target)] = target
		}
		if key := tagged(named, tagOf(named)); digestOf(named) == "" && st.Names[key] == target {
			st.Claims[key] = imagetag.Claim{Registry: true, At: time.Now()}
		}
		return nil
	})
}

// Package imagetag describes where the tag of an image comes from.
//
// Nodes may have different images under one tag. Each records a [Claim] with its tags and
// reports it to the leader, so that the newest image can be chosen and a tag that came from a
// registry is looked up there again. docs/image-tags.md has the resulting rules.
package imagetag

import (
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/registry"
)

// Claim says how a tag came to mean an image on a node. The zero value stands for a node whose
// version reports no claims.
type Claim struct {
	// Registry says that the tag was pulled from its registry or pushed to it. Otherwise the
	// image was built, loaded or tagged.
	Registry bool `json:",omitempty"`
	// Copy says that the node has the tag from another node.
	Copy bool `json:",omitempty"`
	// Deploy says that a deploy has built the image and given it the tag, which therefore is no wish to keep it.
	Deploy bool `json:",omitempty"`
	// At is when that happened; for a copy, on the first node.
	At time.Time
}

// InRegistry is the key of the annotation of an image that was pulled from a registry. The
// other annotations of an inventory's descriptor are claims, with their tags as keys.
const InRegistry = "pulled"

// MaxText is the greatest length of the result of [Claim.String].
const MaxText = 40

// String returns the claim as an annotation.
func (c Claim) String() string {
	text := "0"
	if !c.At.IsZero() {
		text = strconv.FormatInt(c.At.UnixNano(), 10)
	}
	if c.Registry {
		text += " registry"
	}
	if c.Copy {
		text += " copy"
	}
	if c.Deploy {
		text += " deploy"
	}
	return text
}

// Parse reads an annotation, and ignores what it does not know.
func Parse(text string) Claim {
	at, words, _ := strings.Cut(text, " ")
	c := Claim{Registry: strings.Contains(words, "registry"), Copy: strings.Contains(words, "copy"), Deploy: strings.Contains(words, "deploy")}
	if n, err := strconv.ParseInt(at, 10, 64); err == nil && n != 0 {
		c.At = time.Unix(0, n)
	}
	return c
}

// Replaces reports whether another node's claim goes before this node's own. vouched says
// that it is a manager's and no copy: a worker cannot take over a tag that was made or pulled here.
func (c Claim) Replaces(own Claim, vouched bool) bool {
	if c == (Claim{}) {
		return own.Copy && !own.Registry
	}
	return c.At.After(own.At) && (own.Copy || vouched)
}

// Source says what has decided the meaning of a name.
type Source int

// The sources.
const (
	// Registry has answered.
	Registry Source = iota
	// Fixed names have a digest, or are built in.
	Fixed
	// Made images were built, loaded or tagged on a node.
	Made
	// Stale images are those that a node last got from a registry that now gives no answer.
	Stale
)

// Resolution is what a name means.
type Resolution struct {
	registry.DistributionInspect
	Source Source
	// At is that of the claim, if the source is Made or Stale.
	At time.Time
	// ByDeploy is that of the claim, if the source is Made.
	ByDeploy bool
	// Refusal is the error of a registry that has answered, if the source is Stale: it wants
	// a login, or has no such tag.
	Refusal error
	// Unchecked is set if the source is Made, and the tag's registry was asked in vain for a newer image.
	Unchecked bool
	// Cause is the error of the lookup, if the source is Stale or Unchecked is set.
	Cause string
	// Pulled is set if the source is Fixed, and a node has the image from a registry.
	Pulled bool
	// Warning is for the user, if the registry may have a newer image.
	Warning string
}

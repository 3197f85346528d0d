package backup

import (
	"slices"
	"strings"

	"github.com/distribution/reference"
)

// A backup of the swarm in a backup target has more than the swarm's state: it also lists the images that exist in no
// registry. This file has the types that describe those, and the types in which a restore reports its progress and which
// things it has brought back.

// Origin is what a backup in a target says of itself, beside the state.
type Origin struct {
	// Target is the name of the secret that describes the target.
	Target string `cbor:"target,omitempty"`
	// Images are those that no registry had. The target has them in a repository of their own.
	Images []Image `cbor:"images,omitempty"`
}

// Image is an image that was built or loaded.
type Image struct {
	// Digest is that of its manifest or index, and Names are canonical and have a tag.
	Digest string   `cbor:"digest"`
	Names  []string `cbor:"names,omitempty"`
}

// String returns the names as users write them, or else the digest.
func (i Image) String() string {
	if len(i.Names) == 0 {
		return i.Digest
	}
	names := slices.Clone(i.Names)
	for at, name := range names {
		names[at] = strings.TrimPrefix(strings.TrimPrefix(name, "docker.io/library/"), "docker.io/")
	}
	return strings.Join(names, ", ")
}

// Is reports whether an image reference, as in a service's spec, means this image. A digest in the reference decides
// alone.
func (i Image) Is(ref string) bool {
	named, err := reference.ParseNormalizedNamed(ref)
	if pinned, ok := named.(reference.Digested); ok {
		return pinned.Digest().String() == i.Digest
	}
	return err == nil && slices.Contains(i.Names, reference.TagNameOnly(named).String())
}

// Outcome says whether something comes back with a restore.
type Outcome struct {
	// Kind is a few words, such as "local volume".
	Kind, Name string
	Back       bool
	// Failed is set if it should have come back, and did not.
	Failed bool `json:",omitempty"`
	// Detail and Command are for people, and may be empty.
	Detail, Command string `json:",omitempty"`
}

// Step is a line of the reply to a restore that was asked for its progress. The last line has an
// error or the summary, and those before it the bytes of an image.
type Step struct {
	*Summary
	Image       string `json:",omitempty"`
	Done, Total int64  `json:",omitempty"`
	Error       string `json:",omitempty"`
}

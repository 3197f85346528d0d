package catalog

import (
	"maps"
	"time"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/imagetag"
	"skep/exec/trust"
)

// Catalog is the names and images of the store, the content of refs.json. The current catalog is
// immutable.
type Catalog struct {
	// Names maps canonical names (docker.io/library/nginx:latest, or with
	// @sha256:…) to targets.
	Names map[string]digest.Digest
	// Claims say where the tags among the names come from; see [Catalog.Claim].
	Claims map[string]imagetag.Claim `json:",omitempty"`
	// Images are by target.
	Images map[digest.Digest]Record
	// Seen are the archives that LoadDir loaded, so that it loads each once.
	Seen map[string]string `json:",omitempty"`
	// Evidence is for the trust policy, by image ID. The map is replaced, never changed.
	Evidence map[digest.Digest]trust.Evidence `json:",omitempty"`

	replaced chan struct{} // closed when another catalog has become current
	// targets and keys are the results of Targets and KeysOfTarget. They are nil while the catalog may change.
	targets map[digest.Digest][]digest.Digest
	keys    map[digest.Digest][]string
}

// Record is one image.
type Record struct {
	// Target is what names refer to: a manifest or an index.
	Target ocispec.Descriptor
	// Manifest is the manifest that this node uses: the target, or one of the target's if
	// that is an index.
	Manifest digest.Digest
	// Via are the indexes between the target and the manifest, if the target has indexes in it.
	Via []digest.Digest `json:",omitempty"`
	// Config is the digest of the config, which is the image's ID.
	Config digest.Digest
	Tagged time.Time
	From   Provenance `json:",omitempty"`
	// Built says whether an image that was made here came from a Dockerfile. It is nil if that was not recorded.
	Built *bool `json:",omitempty"`
	// Served says that this node has pulled the image from a registry, wherever it was made.
	Served bool `json:",omitempty"`
	// Parent is the ID of the image of the container that this one was committed from.
	Parent string `json:",omitempty"`
}

// ID is an image's ID as the API writes it.
func (rec Record) ID() string { return rec.Config.String() }

// Provenance says how an image came to this node. It is empty if the version that stored the
// image did not record that.
type Provenance string

// The ways in which an image comes to a node.
const (
	MadeHere     Provenance = "made"     // built, loaded, committed or imported
	FromRegistry Provenance = "registry" // pulled, also by way of another node
	FromNode     Provenance = "node"     // made on another node
)

// Clone returns a copy that may be changed.
func (st *Catalog) Clone() *Catalog {
	c := &Catalog{
		Names: maps.Clone(st.Names), Images: maps.Clone(st.Images), Seen: maps.Clone(st.Seen),
		Claims: maps.Clone(st.Claims), Evidence: st.Evidence,
		replaced: make(chan struct{}),
	}
	if c.Names == nil {
		c.Names = map[string]digest.Digest{}
	}
	if c.Images == nil {
		c.Images = map[digest.Digest]Record{}
	}
	if c.Claims == nil {
		c.Claims = map[string]imagetag.Claim{}
	}
	if c.Seen == nil {
		c.Seen = map[string]string{}
	}
	return c
}

// Freeze indexes a catalog that is about to become current, and returns it. Without the index, a list of all images
// would search all names for each of them.
func (st *Catalog) Freeze() *Catalog {
	st.targets = make(map[digest.Digest][]digest.Digest, len(st.Images))
	st.keys = make(map[digest.Digest][]string, len(st.Images))
	for target, rec := range st.Images {
		st.targets[rec.Config] = append(st.targets[rec.Config], target)
	}
	for key, target := range st.Names {
		st.keys[target] = append(st.keys[target], key)
	}
	return st
}

// Replaced returns a channel that is closed when another catalog has become current.
func (st *Catalog) Replaced() <-chan struct{} { return st.replaced }

// MarkReplaced closes the channel of [Catalog.Replaced]. It must be called only once.
func (st *Catalog) MarkReplaced() { close(st.replaced) }

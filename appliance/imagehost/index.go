package imagehost

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/appliance/wire"
	"skep/exec/images"
	"skep/exec/imagetag"
	"skep/store/pace"
)

// Limits for the memory that one node's images may take. Images beyond them are ignored.
const (
	maxImages    = 10_000
	maxNames     = images.MaxSharedNames
	maxName      = 512
	maxPlatforms = 64
	maxBytes     = 8 << 20 // of names, types and platforms, of a node
)

// gathering is how long a new leader waits for the nodes' inventories.
const gathering = 5 * time.Second

// IndexConfig is the configuration of an [Index].
type IndexConfig struct {
	// Manager reports whether a node is a manager. It is called with the index locked and
	// must not call the index.
	Manager func(node string) bool
	// Nodes returns how many nodes are expected to have a session.
	Nodes  func() int
	Logger *slog.Logger
}

// Index maps digests and names of images to nodes. It is safe for concurrent use.
type Index struct {
	cfg     IndexConfig
	changed chan struct{} // size 1: an inventory has come or gone

	mu      sync.Mutex
	began   time.Time                             // guarded by mu: when the first inventory came
	nodes   map[string]*nodeImages                // guarded by mu
	names   map[string]map[digest.Digest]int      // guarded by mu: number of nodes, by name and image
	holders map[digest.Digest]map[string]struct{} // guarded by mu: by node
	leaving map[replica]time.Time                 // guarded by mu: when [Index.Release] agreed
}

// nodeImages holds the images of one node.
type nodeImages struct {
	images map[digest.Digest]wire.Image
	bytes  int
}

// NewIndex returns an empty index.
func NewIndex(cfg IndexConfig) *Index {
	return &Index{
		cfg:     cfg,
		changed: make(chan struct{}, 1),
		nodes:   map[string]*nodeImages{},
		names:   map[string]map[digest.Digest]int{},
		holders: map[digest.Digest]map[string]struct{}{},
		leaving: map[replica]time.Time{},
	}
}

// Set applies an inventory of a node, complete or incremental. Nil removes the node, whose
// session has ended.
func (d *Index) Set(node string, h *wire.ImageInventory) {
	defer pace.Signal(d.changed)
	if h == nil {
		d.Forget(node)
		return
	}
	images := make([]wire.Image, 0, len(h.Images))
	for _, i := range h.Images {
		if kept, ok := checked(i); ok {
			images = append(images, kept)
		}
	}
	if refused := len(h.Images) - d.set(node, h.Complete, images, h.Gone); refused > 0 {
		d.cfg.Logger.Warn("ignored images that a node reported, because there are too many or they are malformed", "node", node, "images", refused)
	}
}

// set applies an inventory and returns how many of its images were added.
func (d *Index) set(node string, all bool, images []wire.Image, gone []digest.Digest) (noted int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if all {
		d.forgetLocked(node)
	}
	if len(d.nodes) == 0 {
		d.began = time.Now()
	}
	s := d.nodes[node]
	if s == nil {
		s = &nodeImages{images: map[digest.Digest]wire.Image{}}
		d.nodes[node] = s
	}
	for _, g := range gone {
		d.dropLocked(node, g)
	}
	for _, i := range images {
		if d.addLocked(node, s, i) {
			noted++
		}
	}
	return noted
}

// Forget removes a node.
func (d *Index) Forget(node string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.forgetLocked(node)
}

func (d *Index) forgetLocked(node string) {
	if s := d.nodes[node]; s != nil {
		for i := range s.images {
			d.dropLocked(node, i)
		}
	}
	delete(d.nodes, node)
}

func (d *Index) dropLocked(node string, id digest.Digest) {
	s := d.nodes[node]
	i, ok := s.images[id]
	if !ok {
		return
	}
	delete(s.images, id)
	s.bytes -= size(i)
	delete(d.holders[id], node)
	if len(d.holders[id]) == 0 {
		delete(d.holders, id)
	}
	for _, name := range i.Names {
		if d.names[name][id]--; d.names[name][id] == 0 {
			delete(d.names[name], id)
		}
		if len(d.names[name]) == 0 {
			delete(d.names, name)
		}
	}
}

func (d *Index) addLocked(node string, s *nodeImages, i wire.Image) bool {
	id := i.Descriptor.Digest
	d.dropLocked(node, id)
	if len(s.images) >= maxImages || s.bytes+size(i) > maxBytes {
		return false
	}
	s.images[id] = i
	s.bytes += size(i)
	if d.holders[id] == nil {
		d.holders[id] = map[string]struct{}{}
	}
	d.holders[id][node] = struct{}{}
	for _, name := range i.Names {
		if d.names[name] == nil {
			d.names[name] = map[digest.Digest]int{}
		}
		d.names[name][id]++
	}
	return true
}

// checked returns the fields of an image that are kept, and whether they are well formed.
// Names must be complete, with registry and tag.
func checked(i wire.Image) (wire.Image, bool) {
	kept := wire.Image{
		Descriptor: ocispec.Descriptor{MediaType: i.Descriptor.MediaType, Digest: i.Descriptor.Digest, Size: i.Descriptor.Size},
		Names:      slices.Compact(slices.Sorted(slices.Values(i.Names))),
		Platforms:  i.Platforms,
	}
	if kept.Descriptor.Digest.Validate() != nil || kept.Descriptor.Size < 0 ||
		len(kept.Names) > maxNames || len(kept.Platforms) > maxPlatforms {
		return kept, false
	}
	for _, name := range kept.Names {
		if len(name) > maxName {
			return kept, false
		}
		if completed, id, err := complete(name); err != nil || id != "" || completed != name {
			return kept, false
		}
	}
	kept.Descriptor.Annotations = map[string]string{}
	for _, key := range append([]string{imagetag.InRegistry}, kept.Names...) {
		if text := i.Descriptor.Annotations[key]; text != "" && len(text) <= imagetag.MaxText {
			kept.Descriptor.Annotations[key] = text
		}
	}
	return kept, true
}

// size returns the approximate size of an image in memory.
func size(i wire.Image) int {
	n := 256 + len(i.Descriptor.MediaType)
	for _, name := range i.Names {
		n += 64 + len(name)
	}
	n += len(i.Descriptor.Annotations) * (64 + imagetag.MaxText)
	for _, p := range i.Platforms {
		n += 96 + len(p.Architecture) + len(p.OS) + len(p.OSVersion) + len(p.Variant)
		for _, f := range p.OSFeatures {
			n += 16 + len(f)
		}
	}
	return n
}

// complete returns a name with registry and tag, or the digest that it is pinned to.
func complete(name string) (string, digest.Digest, error) {
	named, err := reference.ParseNormalizedNamed(name)
	if err != nil {
		return "", "", err
	}
	if pinned, ok := named.(reference.Digested); ok {
		return "", pinned.Digest(), nil
	}
	return reference.TagNameOnly(named).String(), "", nil
}

// Complete reports whether an image that is not in the index is on no node: all nodes have
// sent an inventory, or gathering is over.
func (d *Index) Complete() bool {
	d.mu.Lock()
	reported, began := len(d.nodes), d.began
	d.mu.Unlock()
	return reported > 0 && (reported >= d.cfg.Nodes() || time.Since(began) > gathering)
}

// Holders returns the nodes that have an image, in order.
func (d *Index) Holders(image digest.Digest) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Keys(d.holders[image]))
}

// Package images is the node's image store: names, manifests, configs and layers, with the
// operations of the docker CLI on them.
//
// A name refers to a target, the digest of a manifest or of an index. An image is a target
// with the one of its manifests that this node uses. An image's ID is the digest of its
// config.
//
// An image in the state is complete: its manifest and config are verified, and all its layers
// are unpacked and synced. Names change in one atomic write after all that they refer to is
// stored. A crash leaves at worst content that no image refers to, which the next sweep
// removes.
//
// The package does not depend on containers: [Config] has a function that returns the users
// of an image.
//
// # Pull
//
// A pull reads the manifest, of an index the one for the platform, then the config, then four
// layers at a time. A layer's body is read once: it is written to a blob and unpacked while it
// arrives. A layer that is already unpacked is not fetched in another compression; a push or
// save of such an image uses the blob that the store has.
//
// An image that is named by digest is looked up here, then on other nodes, then in the
// registry: bytes that match a digest cannot be stale. A tag is resolved by the registry. If
// that does not have it, or does not answer within 10 s while another node has the image, the
// other node's is used, unless this node's own is newer (see package imagetag). A transfer that breaks off or stalls continues at another node. Blobs
// from another node are always kept, so that the next node can fetch them here.
//
// # Archives
//
// An archive is read in one pass: each file becomes a blob, and index.json or manifest.json
// then says what they are. Docker's archives have no manifests; one is made for the layers as
// they are, so nothing is compressed again. Save writes both formats at once, and the image's
// index, so that the image keeps the digest that services are pinned to.
//
// # skep/hello
//
// The image skep/hello is made from the running binary on first use. It has one layer with
// /skep, a copy that shares the file's blocks where the file system supports that. Its digest
// depends only on the binary.
package images

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/moby/api/types/events"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/content"
	"skep/exec/layers"
	"skep/exec/registry"
	"skep/exec/trust"
)

// User is a container that uses an image.
type User struct {
	Container string // ID
	Image     string // the name or ID that it was created with
	Running   bool
}

// Config is what a Store is made of.
type Config struct {
	// Dir is the store's own directory.
	Dir string
	// Registries are mirrors and credentials from the node file.
	Registries []registry.Host
	// Transport carries requests to registries; nil means the usual one.
	Transport http.RoundTripper
	// Hello returns the path of the binary for skep/hello; nil means that there is no such
	// image.
	Hello func() string
	// InUse returns the containers that use an image; nil means none. It is called with the
	// store locked, so it must not use the store.
	InUse func(imageID string) []User
	// Publish takes the events of images; it may be nil.
	Publish func(events.Message)
	// Trust decides in [Store.Admit]; without rules every image may run.
	Trust trust.Policy
	// Source is the images of other nodes; nil means that there are none.
	Source Source
	Limits layers.Limits // zero means the default
	Logger *slog.Logger  // nil means that nothing is logged
}

// Store is the image store. It is safe for concurrent use.
type Store struct {
	config   Config
	blobs    *content.Store
	layers   *layers.Store
	registry atomic.Pointer[registry.Client]
	rules    atomic.Pointer[trust.Policy]
	log      *slog.Logger

	state            atomic.Pointer[state]
	currentInventory atomic.Pointer[inventory]
	making           chan struct{} // size 1: held while a blob is made
	// write is held while state changes, and during a sweep.
	write sync.Mutex
	// using is read-locked while an image is found and marked as used, and locked by Evict before write.
	using sync.RWMutex
	// offered has the Rootfs of drafts by ID; see [Workspace.Offer].
	offered sync.Map
	answers answers
}

// Rootfs has the parts of an image that a container needs.
type Rootfs struct {
	// ID is the image's ID, sha256:….
	ID     string
	Config dockerspec.DockerOCIImageConfig
	// Lower are the directories of the layers, topmost first. An overlay's
	// root has the mode and owner of its upper directory: make that like
	// Lower[0].
	Lower   []string
	release func()
}

// Release ends the lease that keeps the layers from being removed. Call it when
// [Config.InUse] returns the container, or when its creation has failed.
func (r Rootfs) Release() {
	if r.release != nil {
		r.release()
	}
}

// Open opens the store below c.Dir and wipes what a crash left unfinished.
func Open(c Config) (*Store, error) {
	if c.Limits == (layers.Limits{}) {
		c.Limits = layers.DefaultLimits()
	}
	if c.InUse == nil {
		c.InUse = func(string) []User { return nil }
	}
	if c.Publish == nil {
		c.Publish = func(events.Message) {}
	}
	if c.Hello == nil {
		c.Hello = func() string { return "" }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("open image store: %w", err)
	}
	if err := os.RemoveAll(filepath.Join(c.Dir, "tmp")); err != nil {
		return nil, fmt.Errorf("wipe unfinished images: %w", err)
	}
	blobs, err := content.Open(c.Dir)
	if err != nil {
		return nil, err
	}
	unpacked, err := layers.Open(c.Dir, c.Limits)
	if err != nil {
		return nil, err
	}
	s := &Store{config: c, blobs: blobs, layers: unpacked, log: c.Logger, making: make(chan struct{}, 1)}
	s.Configure(c.Registries, c.Trust)
	if err := s.readNames(); err != nil {
		return nil, err
	}
	reserveFor(s.statePath())
	return s, nil
}

// Configure replaces [Config.Registries] and [Config.Trust]. Pulls that have begun keep their registries.
func (s *Store) Configure(registries []registry.Host, rules trust.Policy) {
	s.registry.Store(registry.New(registry.Config{Hosts: registries, Transport: s.config.Transport, Stored: s.served}))
	s.rules.Store(&rules)
}

// served returns the manifest of an image that a registry has served to this node, or nil. Others
// are downloaded once: a registry may accept a push and refuse the pull.
func (s *Store) served(d digest.Digest) []byte {
	if !s.state.Load().Images[d].Served {
		return nil
	}
	return s.stored(d)
}

// stored returns a manifest or config if the store has it, and else nil.
func (s *Store) stored(d digest.Digest) []byte {
	if size, err := s.blobs.Size(d); err != nil || size > maxDocument {
		return nil
	}
	body, err := s.blobs.Bytes(d, maxDocument)
	if err != nil {
		return nil
	}
	return body
}

func (s *Store) policy() trust.Policy { return *s.rules.Load() }

// Rootfs returns the image of ref: a name, an ID or a prefix of one. It does not pull; but
// skep/hello is made if it does not exist.
func (s *Store) Rootfs(ctx context.Context, ref string) (Rootfs, error) {
	if draft, ok := s.offered.Load(ref); ok {
		return draft.(Rootfs), nil
	}
	lease := s.blobs.Lease()
	s.using.RLock()
	rec, err := s.findOrMake(ctx, ref)
	s.blobs.Touch(rec.Config)
	s.using.RUnlock()
	if err != nil {
		lease.Release()
		return Rootfs{}, err
	}
	fs, err := s.rootfs(ctx, rec, lease)
	if err != nil {
		lease.Release()
		return Rootfs{}, err
	}
	return fs, nil
}

func (s *Store) rootfs(ctx context.Context, rec record, lease *content.Lease) (Rootfs, error) {
	img, err := s.open(rec)
	if err != nil {
		return Rootfs{}, err
	}
	lease.Hold(img.config.RootFS.DiffIDs...)
	lease.Hold(layers.DirLayerID(img.config.RootFS.DiffIDs))
	if err = s.unpackMissing(ctx, img); err != nil {
		return Rootfs{}, err
	}
	lower, err := s.layers.Chain(ctx, img.config.RootFS.DiffIDs)
	if err != nil {
		return Rootfs{}, err
	}
	return Rootfs{ID: rec.Config.String(), Config: img.config.Config, Lower: lower, release: lease.Release}, nil
}

// loadedImage is an image with its manifest and config, which have been checked.
type loadedImage struct {
	record
	manifest ocispec.Manifest
	config   dockerspec.DockerOCIImage
	size     int64 // of the config
}

// publish sends an event of an image.
func (s *Store) publish(action events.Action, id, name string, labels map[string]string) {
	now := time.Now()
	attributes := map[string]string{"name": name}
	maps.Copy(attributes, labels)
	s.config.Publish(events.Message{
		Type: events.ImageEventType, Action: action,
		Actor: events.Actor{ID: id, Attributes: attributes},
		Scope: "local", Time: now.Unix(), TimeNano: now.UnixNano(),
	})
}

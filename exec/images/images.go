package images

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/moby/api/types/events"
	"github.com/opencontainers/go-digest"

	"skep/exec/content"
	"skep/exec/images/catalog"
	"skep/exec/layers"
	"skep/exec/room"
)

// User is a container that uses an image.
type User struct {
	Container string // ID
	Image     string // the name or ID that it was created with
	Running   bool
	// Ended is set for the container of a task that has ended, if it has no data but its log.
	Ended bool
}

// Config is what a Store is made of.
type Config struct {
	// Dir is the store's own directory.
	Dir string
	// Hello returns the path of the binary for skep/hello; nil means that there is no such
	// image.
	Hello func() string
	// InUse returns the containers that use an image; nil means none. It is called with the
	// store locked, so it must not use the store.
	InUse func(imageID string) []User
	// Needed reports for each image whether a prune must leave it; nil means never.
	Needed func(context.Context, []Unused) ([]bool, error)
	// Room, unless it is nil, keeps new images from taking the disk's reserve.
	Room *room.Owner
	// Publish takes the events of images; it may be nil.
	Publish func(events.Message)
	Limits  layers.Limits // zero means the default
	Logger  *slog.Logger  // nil means that nothing is logged
}

// Store is the image store. It is safe for concurrent use.
type Store struct {
	// Pruned, unless it is nil, is told which layers a prune or [Store.Evict] is about to free. A cache that went on
	// holding them would keep their room.
	Pruned func(layers map[digest.Digest]bool)

	config Config
	blobs  *content.Store
	layers *layers.Store
	log    *slog.Logger

	state            atomic.Pointer[catalog.Catalog]
	currentInventory atomic.Pointer[inventory]
	layerLists       atomic.Pointer[layerLists]
	making           chan struct{} // size 1: held while a blob is made
	// write is held while state changes, and during a sweep.
	write sync.Mutex
	// using is read-locked while an image is found and marked as used, and locked by Evict before write.
	using sync.RWMutex
	// offered has the Rootfs of drafts by ID; see [Workspace.Offer].
	offered sync.Map
	// delivered has the IDs of the images that a container or another node has got since they were last built.
	delivered sync.Map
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
	unpacked.Room = c.Room
	s := &Store{config: c, blobs: blobs, layers: unpacked, log: c.Logger, making: make(chan struct{}, 1)}
	if err := s.readNames(); err != nil {
		return nil, err
	}
	catalog.ReserveFor(s.statePath())
	return s, nil
}

// Rootfs returns the image of ref: a name, an ID or a prefix of one. It does not pull; but
// skep/hello is made if it does not exist.
func (s *Store) Rootfs(ctx context.Context, ref string) (Rootfs, error) {
	if draft, ok := s.offered.Load(ref); ok {
		return draft.(Rootfs), nil
	}
	fs, err := s.use(ctx, ref)
	if err == nil {
		s.delivered.Store(digest.Digest(fs.ID), nil)
	}
	return fs, err
}

// DeclaredVolumes returns the paths that an image of the store declares with VOLUME.
func (s *Store) DeclaredVolumes(ctx context.Context, ref string) ([]string, error) {
	fs, err := s.Rootfs(ctx, ref)
	if err != nil {
		return nil, err
	}
	defer fs.Release()
	return slices.Sorted(maps.Keys(fs.Config.Volumes)), nil
}

// use returns an image of the store for a container or a build.
func (s *Store) use(ctx context.Context, ref string) (Rootfs, error) {
	lease := s.blobs.Lease()
	s.using.RLock()
	rec, err := s.FindOrMake(ctx, ref)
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

func (s *Store) rootfs(ctx context.Context, rec catalog.Record, lease *content.Lease) (Rootfs, error) {
	img, err := s.Read(rec)
	if err != nil {
		return Rootfs{}, err
	}
	lease.Hold(img.Spec.RootFS.DiffIDs...)
	lease.Hold(layers.DirLayerID(img.Spec.RootFS.DiffIDs))
	if err = s.unpackMissing(ctx, img); err != nil {
		return Rootfs{}, err
	}
	lower, err := s.layers.Chain(ctx, img.Spec.RootFS.DiffIDs)
	if err != nil {
		return Rootfs{}, err
	}
	return Rootfs{ID: rec.Config.String(), Config: img.Spec.Config, Lower: lower, release: lease.Release}, nil
}

// Publish sends an event of an image.
func (s *Store) Publish(action events.Action, id, name string, labels map[string]string) {
	now := time.Now()
	attributes := map[string]string{"name": name}
	maps.Copy(attributes, labels)
	s.config.Publish(events.Message{
		Type: events.ImageEventType, Action: action,
		Actor: events.Actor{ID: id, Attributes: attributes},
		Scope: "local", Time: now.Unix(), TimeNano: now.UnixNano(),
	})
}

package volumes

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/volume"

	"skep/store/durable"
	"skep/store/errkind"
)

// Config is what a Store needs.
type Config struct {
	// Dir holds one directory per volume.
	Dir string
	// Publish takes the events of volumes; it may be nil.
	Publish func(events.Message)
	Logger  *slog.Logger
	// InSwarm reports whether the node is in a swarm, and Node returns its name for hints. Both may be nil.
	InSwarm func() bool
	Node    func() string
	// Rehearsal reports whether the node's swarm was restored for practice. It may be nil.
	Rehearsal func() bool
	// Lapsed reports whether no writer of a swarm volume may start any more, by its ID. It may be nil.
	Lapsed func(id string) bool
	// CheckDisk returns an error while the disk of a volume is absent, by the volume's name. It may be nil.
	CheckDisk func(name string) error
	// Pinned reports whether an earlier state of a volume that was set aside must stay. It may be nil.
	Pinned func(Held) bool
}

// Anonymous is the label of volumes that were created without a name.
const Anonymous = "com.docker.volume.anonymous"

const (
	metadataFile = "volume.json"
	dataDir      = "_data"
	stagingDir   = ".skep-fill" // it is removed without a question, so no person may choose this name
)

// Store is the node's local volumes. Its methods may be called from any goroutine.
type Store struct {
	cfg Config

	// mu is one lock for all below, so that no role changes between the check of a mount and its visit.
	mu sync.Mutex
	catalog
	visits visits
	// still has a channel for each volume that is held still, which is closed at the end of that.
	still map[string]chan struct{}
	// branches has the branch that this process has begun in each home, by the volume's ID.
	branches  ownBranches
	clearance clearance
}

type entry struct {
	metadata metadata
	// users are the IDs of the containers that were made with the volume.
	users map[string]bool
	// mounting is a lock, of size 1: held by a start that mounts a shared volume.
	mounting chan struct{}
	parked   *parked
}

func newEntry(n metadata) *entry {
	return &entry{metadata: n, users: map[string]bool{}, mounting: make(chan struct{}, 1)}
}

// metadata is stored as JSON beside the data.
type metadata struct {
	Name            string
	Created         time.Time
	Labels, Options map[string]string `json:",omitempty"`
	// Swarm is set for a directory of a swarm volume. It is replaced, never changed.
	Swarm *claim `json:",omitempty"`
	// DivergedFrom is the name that a volume had before it was set aside.
	DivergedFrom string `json:",omitempty"`
	// Replaced is set if it was set aside because a user chose other data for its volume.
	Replaced bool `json:",omitempty"`
	// Practice is set for a backup that was restored in a rehearsal.
	Practice bool `json:",omitempty"`
	// Was is the claim that a volume had before it was set aside or released, if any.
	Was *claim `json:",omitempty"`
	// Restored is set for an earlier state of a copy that was set aside, and BeforeLoss if that was
	// done because the volume had lost most of its data.
	Restored, BeforeLoss bool `json:",omitempty"`
}

// Open finds the volumes in the directory.
func Open(cfg Config) (*Store, error) {
	s := &Store{cfg: cfg, visits: visits{}, still: map[string]chan struct{}{}, branches: ownBranches{}}
	s.catalog = catalog{events: cfg.Publish, vols: map[string]*entry{}, hidden: map[string]metadata{}}
	s.disk = disk{dir: cfg.Dir, log: cfg.Logger, step: func() error { return nil }}
	if err := os.MkdirAll(cfg.Dir, 0o701); err != nil {
		return nil, fmt.Errorf("open volumes: %w", err)
	}
	entries, err := os.ReadDir(cfg.Dir)
	if err != nil {
		return nil, fmt.Errorf("open volumes: %w", err)
	}
	for _, e := range entries {
		if e.Name() == hiddenDir {
			continue
		}
		if n, err := s.load(e.Name()); err != nil {
			cfg.Logger.Warn("skipped a volume that could not be loaded", "volume", e.Name(), "err", err)
		} else if n != nil {
			s.vols[n.Name] = newEntry(*n)
		}
	}
	for _, dir := range hiddenDirs(cfg.Dir) {
		if err := s.change(func() error { return s.loadHidden(dir) }); err != nil {
			cfg.Logger.Warn("skipped a volume copy that could not be loaded", "dir", dir, "err", err)
		}
	}
	s.reindex()
	return s, nil
}

// Path returns the directory with a volume's data.
func (d *disk) Path(name string) string { return filepath.Join(d.dir, name, dataDir) }

// Staging returns where an image's files are put together before they move into a new volume.
func (d *disk) Staging(name string) string { return filepath.Join(d.dir, name, stagingDir) }

// Hold records that a container uses a volume, which prevents its removal.
func (s *Store) Hold(name, container string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.vols[name]
	if v == nil {
		return noSuch(name)
	}
	v.users[container] = true
	return nil
}

// Release ends what Hold began.
func (s *Store) Release(name, container string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v := s.vols[name]; v != nil {
		delete(v.users, container)
	}
}

// Create creates a volume, or returns the one that has the name. An empty name becomes a random
// one.
func (s *Store) Create(ctx context.Context, req volume.CreateRequest) (volume.Volume, error) {
	n := metadata{Name: req.Name, Created: time.Now().UTC().Truncate(time.Second), Labels: maps.Clone(req.Labels), Options: maps.Clone(req.DriverOpts)}
	if _, ok := s.GrantOf(req.Name); ok && req.Driver == SwarmDriver {
		return s.Inspect(ctx, req.Name)
	}
	if err := check(&req); err != nil {
		return volume.Volume{}, err
	}
	if n.Name == "" {
		n.Name = randomName()
		if n.Labels == nil {
			n.Labels = map[string]string{}
		}
		n.Labels[Anonymous] = ""
	}
	if s.cfg.CheckDisk != nil {
		if err := s.cfg.CheckDisk(n.Name); err != nil {
			return volume.Volume{}, fmt.Errorf("volume %s: %w", n.Name, err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if v := s.vols[n.Name]; v != nil {
		if len(req.DriverOpts) > 0 && !maps.Equal(req.DriverOpts, v.metadata.Options) {
			s.cfg.Logger.WarnContext(ctx, "ignored new options for a volume that already exists", "volume", n.Name)
		}
		return s.show(v), nil
	}
	if err := s.make(n); err != nil {
		return volume.Volume{}, fmt.Errorf("create volume %s: %w", n.Name, err)
	}
	v := newEntry(n)
	s.vols[n.Name] = v
	s.publish(events.ActionCreate, n)
	return s.show(v), ctx.Err()
}

func check(req *volume.CreateRequest) error {
	if req.Driver == SwarmDriver {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "this node is not the home node of a swarm volume %q; create the volume on a manager and mount it in a service", req.Name)
	}
	if req.Driver != "" && req.Driver != "local" {
		return errkind.Errorf(errdefs.ErrNotFound, "plugin %q not found", req.Driver)
	}
	if req.ClusterVolumeSpec != nil {
		return errkind.Errorf(errdefs.ErrNotImplemented, "cluster volumes are not supported by this node")
	}
	if _, err := parseOptions(req.DriverOpts); err != nil {
		return fmt.Errorf("create %s: %w", cmp.Or(req.Name, "volume"), err)
	}
	if len(req.Name) == 1 {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "volume name is too short, names should be at least two alphanumeric characters")
	}
	if req.Name != "" && !valid(req.Name) {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "create %[1]s: %[1]q includes invalid characters for a local volume name, only \"[a-zA-Z0-9][a-zA-Z0-9_.-]\" are allowed. If you intended to pass a host directory, use absolute path", req.Name)
	}
	return nil
}

func valid(name string) bool {
	for i, r := range name {
		letter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
		isInnerMark := i > 0 && strings.ContainsRune("_.-", r)
		if !letter && !isInnerMark {
			return false
		}
	}
	return len(name) >= 2 && len(name) <= 255
}

// make writes the metadata last: an empty directory without them is no volume.
func (d *disk) make(n metadata) error {
	b, err := json.Marshal(n)
	if err != nil {
		return err
	}
	dir := filepath.Join(d.dir, n.Name)
	if err := os.MkdirAll(filepath.Join(dir, dataDir), 0o755); err != nil {
		return err
	}
	return durable.ReplaceFile(filepath.Join(dir, metadataFile), b, 0o666)
}

// List returns all volumes, by name. With size, the copies and mirrors of the swarm's volumes follow.
func (s *Store) List(ctx context.Context, size bool) ([]volume.Volume, error) {
	s.mu.Lock()
	list := make([]volume.Volume, 0, len(s.vols))
	for _, v := range s.vols {
		list = append(list, s.show(v))
	}
	s.mu.Unlock()
	slices.SortFunc(list, func(a, b volume.Volume) int { return strings.Compare(a.Name, b.Name) })
	if !size {
		return list, nil
	}
	for i := range list {
		n, err := diskUsage(ctx, list[i].Mountpoint)
		if err != nil {
			return nil, fmt.Errorf("measure volume %s: %w", list[i].Name, err)
		}
		list[i].UsageData = &volume.UsageData{RefCount: int64(s.users(list[i].Name)), Size: n}
	}
	hidden, err := s.hiddenUsage(ctx)
	return append(list, hidden...), err
}

// Inspect describes a volume.
func (s *Store) Inspect(_ context.Context, name string) (volume.Volume, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.vols[name]
	if v == nil {
		return volume.Volume{}, noSuch(name)
	}
	return s.show(v), nil
}

func (s *Store) users(name string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v := s.vols[name]; v != nil {
		if s.kept(name) {
			return max(len(v.users), 1) // no prune frees it, so it must not count as reclaimable
		}
		return len(v.users)
	}
	return 0
}

func (d *disk) show(v *entry) volume.Volume {
	driver, scope := v.metadata.driver()
	return volume.Volume{
		Name: v.metadata.Name, Driver: driver, Scope: scope,
		Mountpoint: d.Path(v.metadata.Name), CreatedAt: v.metadata.Created.Format(time.RFC3339),
		Labels: maps.Clone(v.metadata.Labels), Options: maps.Clone(v.metadata.Options),
	}
}

func (n metadata) driver() (driver, scope string) {
	if n.Swarm != nil {
		return SwarmDriver, "global"
	}
	return "local", "local"
}

func noSuch(name string) error {
	return errkind.Errorf(errdefs.ErrNotFound, "get %s: no such volume", name)
}

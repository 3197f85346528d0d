package images

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/containerd/errdefs"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/moby/api/types/events"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/content"
	"skep/exec/images/catalog"
	"skep/exec/layers"
	"skep/store/errkind"
)

// Draft is an image that is being made.
type Draft struct {
	dockerspec.DockerOCIImage
	// Blobs are those of RootFS.DiffIDs.
	Blobs []ocispec.Descriptor
	// Origin is the ID of the image that [Workspace.Open] has read. A clone has none.
	Origin string
}

func (d *Draft) encode() []byte {
	b, _ := json.Marshal(d.DockerOCIImage) // its times come from JSON or from the clock
	return b
}

// ID returns the ID that the image would have now.
func (d *Draft) ID() digest.Digest { return digest.FromBytes(d.encode()) }

// Clone returns a copy that may be changed.
func (d *Draft) Clone() *Draft {
	c := &Draft{Blobs: slices.Clone(d.Blobs)}
	_ = json.Unmarshal(d.encode(), &c.DockerOCIImage)
	return c
}

// Append adds a step to the history, and its layer unless that is nil.
func (d *Draft) Append(step ocispec.History, l *Layer) {
	step.EmptyLayer = l == nil
	d.Created, d.History = step.Created, append(d.History, step)
	if l != nil {
		d.RootFS.DiffIDs, d.Blobs = append(d.RootFS.DiffIDs, l.DiffID), append(d.Blobs, l.Blob)
	}
}

// Workspace makes images. The layers that it has opened, made or held stay until it is closed.
type Workspace struct {
	// Builds is set if its images come from a Dockerfile, and Deploys if a deploy has asked for that.
	Builds, Deploys bool

	s     *Store
	lease *content.Lease
}

// Workspace returns an empty workspace.
func (s *Store) Workspace() *Workspace { return &Workspace{s: s, lease: s.blobs.Lease()} }

// Close leaves the layers that no image has to the next sweep.
func (w *Workspace) Close() { w.lease.Release() }

// Open returns an image of the store as a draft.
func (w *Workspace) Open(ctx context.Context, ref string) (*Draft, error) {
	fs, err := w.s.use(ctx, ref)
	if err != nil {
		return nil, err
	}
	defer fs.Release()
	rec, _, err := w.s.state.Load().Find(fs.ID)
	if err != nil {
		return nil, err
	}
	img, err := w.s.Read(rec)
	if err != nil {
		return nil, err
	}
	d := &Draft{DockerOCIImage: img.Spec, Origin: fs.ID}
	for i, diffID := range d.RootFS.DiffIDs {
		l, err := w.layer(ctx, diffID, img.Content.Layers[i])
		if err != nil {
			return nil, err
		}
		d.Blobs = append(d.Blobs, l.Blob)
	}
	// Tools reject a history that has some of the layers only.
	described := slices.DeleteFunc(slices.Clone(d.History), func(h ocispec.History) bool { return h.EmptyLayer })
	for range len(d.Blobs) - len(described) {
		d.History = append(d.History, ocispec.History{Created: d.Created})
	}
	return d, nil
}

// Dirs returns the directories of a draft's layers, the topmost first.
func (w *Workspace) Dirs(ctx context.Context, d *Draft) ([]string, error) {
	w.lease.Hold(layers.DirLayerID(d.RootFS.DiffIDs))
	return w.s.layers.Chain(ctx, d.RootFS.DiffIDs)
}

// Offer lets containers use a draft by its ID without storing it, until withdraw is called.
// No other draft with that ID may be offered meanwhile.
func (w *Workspace) Offer(ctx context.Context, d *Draft) (withdraw func(), err error) {
	lower, err := w.Dirs(ctx, d)
	if err != nil {
		return nil, err
	}
	id := d.ID().String()
	w.s.offered.Store(id, Rootfs{ID: id, Config: d.Config, Lower: lower})
	return func() { w.s.offered.Delete(id) }, nil
}

// Save adds a draft to the store, sends the event of the action, and gives it the tags.
func (w *Workspace) Save(_ context.Context, d *Draft, action events.Action, tags ...string) error {
	config, err := w.write(ocispec.MediaTypeImageConfig, d.DockerOCIImage)
	if err != nil {
		return err
	}
	target, err := w.write(ocispec.MediaTypeImageManifest, ocispec.Manifest{
		Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageManifest,
		Config: config, Layers: append([]ocispec.Descriptor{}, d.Blobs...),
	})
	if err != nil {
		return err
	}
	rec := catalog.Record{Target: target, Manifest: target.Digest, Config: config.Digest, Parent: d.Origin, Built: new(w.Builds)}
	if _, err = w.s.Read(rec); err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "store image: %w", err)
	}
	w.s.blobs.Touch(config.Digest) // an old build that is made again is about to be used
	w.s.delivered.Delete(config.Digest)
	if _, known := w.s.state.Load().Images[target.Digest]; !known {
		if err = w.s.Commit(rec); err != nil {
			return err
		}
	}
	w.s.Publish(action, rec.ID(), rec.ID(), d.Config.Labels)
	for _, tag := range tags {
		err = errors.Join(err, w.s.tag(target.Digest.String(), tag, w.Deploys))
	}
	return err
}

func (w *Workspace) write(mediaType string, document any) (ocispec.Descriptor, error) {
	b, err := json.Marshal(document)
	if err != nil {
		return ocispec.Descriptor{}, err
	}
	w.lease.Hold(digest.FromBytes(b))
	d, err := w.s.blobs.Write(b)
	return ocispec.Descriptor{MediaType: mediaType, Digest: d, Size: int64(len(b))}, err
}

// Referenced returns the digests of all that images have, among them the diffIDs of their layers.
func (s *Store) Referenced() map[digest.Digest]bool {
	live, _ := s.live(s.state.Load())
	return live
}

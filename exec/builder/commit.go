package builder

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/buildspec"
	"skep/exec/images"
	"skep/exec/rootfs"
	"skep/exec/runspec"
)

// Commit makes an image of a container and returns its ID.
func (b *Builder) Commit(ctx context.Context, req buildspec.Commit) (string, error) {
	c, err := b.cfg.Containers.Inspect(ctx, req.Container, false)
	if err != nil {
		return "", err
	}
	work := b.cfg.Images.Workspace()
	defer work.Close()
	image, err := work.Open(ctx, c.Image)
	if err != nil {
		return "", err
	}
	merged, err := runspec.Merge(req.Config, imageConfig(c.Config))
	if err != nil {
		return "", err
	}
	image.Config = imageConfig(&merged)
	o := oneStep{Image: req.Image, action: events.ActionCreate, line: strings.Join(c.Config.Cmd, " ")}
	return o.save(ctx, work, image, func(w io.Writer) error {
		write := func() error { return b.cfg.Containers.Commit(ctx, c.ID, nil, w) }
		if req.Pause {
			return b.whilePaused(ctx, c.ID, write)
		}
		return write()
	})
}

// whilePaused calls f while no process of a container runs. The container may end at any moment.
func (b *Builder) whilePaused(ctx context.Context, id string, f func() error) error {
	err := b.cfg.Containers.Pause(ctx, id)
	if errdefs.IsConflict(err) { // it is paused, or does not run
		return f()
	}
	if err != nil {
		return err
	}
	err = f()
	if unpauseErr := b.cfg.Containers.Unpause(context.WithoutCancel(ctx), id); !errdefs.IsConflict(unpauseErr) && !errdefs.IsInvalidArgument(unpauseErr) {
		return errors.Join(err, unpauseErr)
	}
	return err
}

// imageConfig returns the settings of a container that an image can have. It leaves out the
// labels by which the node would take the image's containers for tasks or steps of a build.
func imageConfig(c *container.Config) (cfg dockerspec.DockerOCIImageConfig) {
	data, _ := json.Marshal(c) // the fields have the same names and forms
	_ = json.Unmarshal(data, &cfg)
	cfg.Env = slices.DeleteFunc(cfg.Env, func(e string) bool { return !strings.Contains(e, "=") })
	maps.DeleteFunc(cfg.Labels, func(key, _ string) bool { return key == stepLabel || strings.HasPrefix(key, "com.docker.swarm.") })
	return cfg
}

// Import makes an image of a root file system and returns its ID.
func (b *Builder) Import(ctx context.Context, req buildspec.Import) (string, error) {
	image := scratch()
	if req.Platform != "" {
		p, err := platforms.Parse(req.Platform)
		if err != nil || p.OS != "linux" {
			return "", invalid("invalid platform %q: want one such as linux/amd64", req.Platform)
		}
		image.Platform = p
	}
	if req.URL != "" {
		resp, err := get(ctx, req.URL)
		if err != nil {
			return "", err
		}
		defer resp.Body.Close()
		req.Archive = resp.Body
	}
	work := b.cfg.Images.Workspace()
	defer work.Close()
	files := source{tree: true, read: func(to rootfs.Sink) error { return rootfs.ReadTar(ctx, req.Archive, withoutDev(to)) }}
	return oneStep{Image: req.Image, action: events.ActionImport}.save(ctx, work, image, func(w io.Writer) error {
		return rootfs.WriteTar(w, files.edited(func(h *tar.Header) {
			if h.Format = tar.FormatUnknown; strings.HasPrefix(h.Name, "/") {
				h.Name = "." + h.Name
			}
		}).read)
	})
}

// oneStep is what a commit or an import adds to an image.
type oneStep struct {
	buildspec.Image
	action events.Action
	line   string
}

// save applies the changes, adds the layer that write writes, and stores the image.
func (o oneStep) save(ctx context.Context, work *images.Workspace, image *images.Draft, write func(io.Writer) error) (string, error) {
	changes, err := parseInstructions(o.Changes)
	if err != nil {
		return "", err
	}
	image.Author = o.Author
	s := settings{image: image, escape: parser.DefaultEscapeToken}
	for _, c := range changes {
		if _, err = s.expand(c); err == nil {
			err = s.apply(c)
		}
		if err != nil {
			return "", err
		}
	}
	l, err := work.AddLayer(ctx, write)
	if err != nil {
		return "", err
	}
	image.Append(ocispec.History{Created: new(time.Now().UTC()), CreatedBy: o.line, Author: o.Author, Comment: o.Comment}, &l)
	return image.ID().String(), work.Save(ctx, image, o.action, strings.Fields(o.Tag)...)
}

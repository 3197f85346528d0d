// Package builder creates images: from a Dockerfile (docker build), from a container (docker commit), and from a tar
// archive (docker import).
//
// A Dockerfile is read by BuildKit's parser. The stages that the target needs are built in order, one instruction at a
// time. RUN runs in a container on this node; COPY, ADD and WORKDIR write to an overlay without one. Only the result
// becomes an image of the store.
//
// Each step adds a line to the image's history, which records everything that the step depends on: the instruction, its
// variables, and the digest of its files. That line and the image before it are the key of the cache. The cache also
// has the step's time, so a build that changes nothing makes the same image, and services that use it are not updated.
// The values of secrets are not in that line.
package builder

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/api/types/registry"

	"skep/exec/buildspec"
	"skep/exec/images"
	"skep/exec/reexec"
	"skep/exec/room"
	"skep/exec/stdio"
	"skep/store/errkind"
)

// Containers is the node's container runtime.
type Containers interface {
	// CreateWithSecrets makes a container with files and variables that it does not show or commit.
	CreateWithSecrets(ctx context.Context, req container.CreateRequest, files []reexec.File, env []string) (container.CreateResponse, error)
	Attach(ctx context.Context, ref string, s stdio.Streams) error
	Start(ctx context.Context, ref string) error
	Wait(ctx context.Context, ref string, until container.WaitCondition) (func(context.Context) (container.WaitResponse, error), error)
	Pause(ctx context.Context, ref string) error
	Unpause(ctx context.Context, ref string) error
	Remove(ctx context.Context, ref string, force, volumes bool) error
	List(ctx context.Context, all, size bool) ([]container.Summary, error)
	Inspect(ctx context.Context, ref string, size bool) (container.InspectResponse, error)
	// Commit writes a container's changes as a layer, without the given mount points.
	Commit(ctx context.Context, ref string, mountPoints []string, w io.Writer) error
}

// Puller pulls base images into the store, and applies the trust policy to them.
type Puller interface {
	PullForUse(ctx context.Context, ref, platform string, auth *registry.AuthConfig, progress func(jsonstream.Message)) error
	Admit(ctx context.Context, ref, id string) error
}

// Config is what a Builder needs. All but Room is required.
type Config struct {
	// Dir has the cache's records and mounts, and the files of running builds.
	Dir        string
	Images     *images.Store
	Puller     Puller
	Containers Containers
	Room       *room.Owner
	Logger     *slog.Logger
}

// Builder makes images. It is safe for concurrent use.
type Builder struct {
	cfg     Config
	cache   *cache
	results results
	// fingerprints are those of the directories in clients' folders.
	fingerprints fingerprints
	// running has when each running build began, by its job.
	running sync.Map
}

// Open reads the cache and removes the files of builds that were interrupted.
func Open(ctx context.Context, cfg Config) *Builder {
	b := &Builder{cfg: cfg, cache: newCache(cfg.Dir, cfg.Images)}
	cfg.Images.Pruned = b.cache.forget
	// Neither a full disk nor a damaged cache keeps the node from starting.
	if err := errors.Join(os.RemoveAll(b.tmp()), b.cache.load(), cfg.Images.RecogniseBuilds(b.cache.hasStepOf)); err != nil {
		cfg.Logger.WarnContext(ctx, "could not read all of the build cache", "err", err)
	}
	return b
}

func (b *Builder) tmp() string { return filepath.Join(b.cfg.Dir, "tmp") }

// Run removes the containers of builds that were interrupted, and returns. Their images were
// never stored.
func (b *Builder) Run(ctx context.Context) error {
	list, err := b.cfg.Containers.List(ctx, true, false)
	if err != nil {
		return fmt.Errorf("list containers: %w", err)
	}
	for _, c := range list {
		if c.Labels[stepLabel] == "" {
			continue
		}
		image, rootfsErr := b.cfg.Images.Rootfs(ctx, c.ImageID)
		if image.Release(); !errdefs.IsNotFound(rootfsErr) {
			continue
		}
		if err = b.cfg.Containers.Remove(ctx, c.ID, true, true); err != nil {
			b.cfg.Logger.WarnContext(ctx, "could not remove the container of an interrupted build", "container", c.ID[:12], "err", err)
		}
	}
	return nil
}

func invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}

// needsBuildKit returns the error of a feature that this builder does not have.
func needsBuildKit(what string) error {
	return errkind.Errorf(errdefs.ErrNotImplemented, "%s is not supported by the node's builder. %s", what, buildspec.UseBuildKit)
}

package builder

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/buildspec"
	"skep/exec/images"
	"skep/exec/rootfs"
)

// scratch returns the image without files.
func scratch() *images.Draft {
	d := &images.Draft{}
	d.Platform, d.RootFS = thisPlatform(), ocispec.RootFS{Type: "layers", DiffIDs: []digest.Digest{}}
	return d
}

// openImage returns the image of a name, the same during the whole build. It is pulled if the
// node does not have it for its own platform. The node's trust policy must accept it.
func (j *job) openImage(ctx context.Context, ref string) (*images.Draft, error) {
	if ref == "scratch" {
		return scratch(), nil
	}
	if d := j.opened[ref]; d != nil {
		return d, nil
	}
	foreign := func(d *images.Draft) bool {
		return d.Architecture != "" && d.Architecture != thisPlatform().Architecture
	}
	d, err := j.work.Open(ctx, ref)
	if errdefs.IsNotFound(err) || err == nil && (j.req.Pull || foreign(d)) {
		if err = j.pull(ctx, ref); err != nil {
			return nil, fmt.Errorf("cannot pull %s (no build stage or build context has that name): %w", ref, err)
		}
		d, err = j.work.Open(ctx, ref)
	}
	if err != nil {
		return nil, err
	}
	if foreign(d) {
		return nil, invalid("image %s is for %s, this node is %s", ref, d.Architecture, thisPlatform().Architecture)
	}
	j.opened[ref] = d
	return d, j.cfg.Puller.Admit(ctx, ref, d.Origin)
}

func (j *job) pull(ctx context.Context, ref string) error {
	auth, err := j.login(ctx, ref)
	if err != nil {
		return err
	}
	return j.cfg.Puller.PullForUse(ctx, ref, "", auth, func(m jsonstream.Message) {
		j.progress(buildspec.Event{Kind: buildspec.Pulling, Pull: m})
	})
}

// login returns the client's credentials for the registry of an image, or nil.
func (j *job) login(ctx context.Context, ref string) (*registry.AuthConfig, error) {
	given := credentials(j.req.Auths, ref)
	if named, err := reference.ParseNormalizedNamed(ref); err == nil && given == nil && j.req.Session != nil {
		return j.req.Session.Client.Login(ctx, reference.Domain(named))
	}
	return given, nil
}

// credentials returns those for the registry of an image, or nil. Their keys are hosts or URLs.
func credentials(all map[string]registry.AuthConfig, ref string) *registry.AuthConfig {
	named, err := reference.ParseNormalizedNamed(ref)
	if err != nil {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		host, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(key, "https://"), "http://"), "/")
		if host == "index.docker.io" {
			host = "docker.io"
		}
		if host == reference.Domain(named) {
			return new(all[key])
		}
	}
	return nil
}

// withFiles calls f with the files that --from names: those of a stage, a named context or an
// image, or of the main context if from is empty. f reads only those at the paths.
func (j *job) withFiles(ctx context.Context, from string, paths []string, f func(*rootfs.Root) error) (err error) {
	var d *images.Draft
	named, _ := j.contexts.find(from)
	if from == "" {
		named.files = j.context
	}
	switch i := j.plan.find(from); {
	case strings.Contains(from, "$"):
		return invalid("--from=%s does not support variables: add a stage 'FROM %[1]s AS name', and use its name", from)
	case named.files != nil:
		root, err := j.open(ctx, named.files, paths)
		if err != nil {
			return err
		}
		return f(root)
	case i < 0:
		if d, err = j.openBase(ctx, from); err != nil {
			return err
		}
	default:
		s, err := j.stage(ctx, i)
		if err != nil {
			return err
		}
		d = s.image
	}
	return j.withImage(ctx, d, f)
}

// withImage calls f with the files of an image, for reading.
func (j *job) withImage(ctx context.Context, d *images.Draft, f func(*rootfs.Root) error) error {
	dirs, err := j.work.Dirs(ctx, d)
	if err != nil {
		return err
	}
	root, err := rootfs.MountLayers(ctx, dirs, j.empty())
	if err != nil {
		return err
	}
	defer root.Close()
	return f(root)
}

package simtest

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/go-archive/compression"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"

	"skep/admin/engine"
	"skep/admin/engine/imageapi"
	"skep/exec/buildspec"
	"skep/exec/imagetag"
	"skep/store/errkind"
)

// images stands for the builder, the registry and the image stores of all nodes.
type images struct {
	noImages
	imageapi.Builder

	// refuses is set while the registry resolves no tag.
	refuses atomic.Bool

	mu sync.Mutex
	// named has the images by their tags and by their digests.
	named map[string]shopImage
}

// shopImage is an image of the project in package ruletest. It has only its variables.
type shopImage struct {
	imagetag.Resolution
	version int
	bad     bool
}

func (s *images) plugInto(c *engine.Config) {
	c.Images = s
	c.Builder = s
	c.ResolveImage = func(_ context.Context, ref string, _ *registry.AuthConfig) (imagetag.Resolution, error) {
		i, err := s.find(ref)
		if i.Source == imagetag.Registry && s.refuses.Load() {
			return imagetag.Resolution{}, errkind.Errorf(errdefs.ErrResourceExhausted, "toomanyrequests: pull rate limit")
		}
		return i.Resolution, err
	}
	c.TaggedAt = func(_ context.Context, ref string) time.Time {
		i, _ := s.find(ref) // an unknown image has no time
		return i.At
	}
	c.DeclaredVolumes = func(context.Context, string, *registry.AuthConfig) ([]string, error) { return nil, nil }
}

// keyOf returns the digest in a reference, or else its tag.
func keyOf(ref string) string {
	if at := strings.Index(ref, "sha256:"); at >= 0 {
		return ref[at:]
	}
	if named, err := reference.ParseNormalizedNamed(ref); err == nil {
		return reference.TagNameOnly(named).String()
	}
	return ref
}

// add stores an image under tags, and returns its ID.
func (s *images) add(i shopImage, source imagetag.Source, tags ...string) string {
	i.Source = source
	i.At = time.Now()
	i.Descriptor.Digest = digest.FromString(fmt.Sprint(source, i.version, i.bad))
	id := i.Descriptor.Digest.String()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, tag := range tags {
		s.named[keyOf(tag)] = i
	}
	i.Source = imagetag.Fixed
	s.named[id] = i
	return id
}

func (s *images) find(ref string) (shopImage, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i, ok := s.named[keyOf(ref)]
	if !ok {
		return i, errkind.Errorf(errdefs.ErrNotFound, "No such image: %s", ref)
	}
	return i, nil
}

var imageVariables = regexp.MustCompile(`ENV VERSION=(\d+) BAD=(\w+)`)

func (s *images) Build(ctx context.Context, req buildspec.Build, _ func(buildspec.Event)) (string, error) {
	text, err := sentText(req)
	if err != nil {
		return "", err
	}
	match := imageVariables.FindStringSubmatch(string(text))
	if match == nil {
		return "", fmt.Errorf("the Dockerfile lacks %s", imageVariables)
	}
	version, _ := strconv.Atoi(match[1]) // these are digits
	built := shopImage{version: version, bad: match[2] == "true"}
	built.ByDeploy = req.Deploy.ID != ""
	id := s.add(built, imagetag.Made, req.Tags...)
	return id, takeTime(ctx)
}

// sentText reads a whole request, and returns a text that has its Dockerfile.
func sentText(req buildspec.Build) (text []byte, _ error) {
	if req.Inputs == nil {
		archive, err := compression.DecompressStream(req.Context)
		if err != nil {
			return nil, err
		}
		defer archive.Close()
		return io.ReadAll(archive)
	}
	for in, err := range req.Inputs {
		if err != nil {
			return nil, err
		}
		update, _, err := buildspec.ReadUpdate(in.Data)
		if err != nil {
			return nil, err
		}
		text = update.Dockerfile
	}
	return text, nil
}

func (*images) Sections(string, string) []string { return []string{} }

func (s *images) Distribution(_ context.Context, ref string, _ *registry.AuthConfig) (registry.DistributionInspect, error) {
	i, err := s.find(ref)
	return i.DistributionInspect, err
}

func (s *images) Inspect(_ context.Context, ref string) (image.InspectResponse, error) {
	i, err := s.find(ref)
	return image.InspectResponse{ID: i.Descriptor.Digest.String(), Descriptor: &i.Descriptor, Os: "linux", Architecture: "amd64"}, err
}

func (s *images) Tag(_ context.Context, ref, target string) error {
	i, err := s.find(ref)
	if err == nil {
		s.add(i, imagetag.Made, target)
	}
	return err
}

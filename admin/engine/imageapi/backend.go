package imageapi

import (
	"context"
	"io"

	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/api/types/registry"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// Images is the node's image store. Its methods call progress from one goroutine at
// a time. They also return an error that they reported as progress.
type Images interface {
	Pull(ctx context.Context, ref, platform string, auth *registry.AuthConfig, progress func(jsonstream.Message)) error
	Push(ctx context.Context, ref string, auth *registry.AuthConfig, progress func(jsonstream.Message)) error
	// Tags returns the tags that a repository has in its registry.
	Tags(ctx context.Context, repository string, auth *registry.AuthConfig) ([]string, error)
	Search(ctx context.Context, term string, limit int, auth *registry.AuthConfig) ([]registry.SearchResult, error)
	// Load leaves out images for other platforms than only, if any are given.
	Load(ctx context.Context, archive io.Reader, progress func(jsonstream.Message), only ...ocispec.Platform) error
	Save(ctx context.Context, refs []string, w io.Writer) error
	Tag(ctx context.Context, ref, target string) error
	List(ctx context.Context) ([]image.Summary, error)
	Inspect(ctx context.Context, ref string) (image.InspectResponse, error)
	History(ctx context.Context, ref string) ([]image.HistoryResponseItem, error)
	Remove(ctx context.Context, ref string, force, prune bool) ([]image.DeleteResponse, error)
	// Prune removes the images that no container uses and for which keep is false.
	// With dangling it removes only images without a name.
	Prune(ctx context.Context, dangling bool, keep func(image.Summary) bool) (image.PruneReport, error)
	// Distribution returns the image that a name means for a service.
	Distribution(ctx context.Context, ref string, auth *registry.AuthConfig) (registry.DistributionInspect, error)
	Login(ctx context.Context, auth registry.AuthConfig) (registry.AuthResponse, error)
	// DiskUsage returns the size of all layers in bytes, each counted once.
	DiskUsage(ctx context.Context) (image.DiskUsage, error)
}

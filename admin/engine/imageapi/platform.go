package imageapi

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/moby/moby/api/types/image"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/admin/engine/httpapi"
	"skep/store/errkind"
)

// Inspector describes the images of this node.
type Inspector interface {
	Inspect(ctx context.Context, ref string) (image.InspectResponse, error)
}

// CheckPlatform refuses a local image of another platform. The text begins like the
// one for a missing image, so that clients pull the right one.
func CheckPlatform(ctx context.Context, images Inspector, ref, platform string) error {
	if platform == "" || ref == "" {
		return nil
	}
	want, err := parsePlatform(platform)
	if err != nil {
		return err
	}
	i, err := images.Inspect(ctx, ref)
	if err != nil {
		return err
	}
	have := ocispec.Platform{OS: i.Os, Architecture: i.Architecture, Variant: i.Variant}
	if !platforms.Only(want).Match(have) {
		return errkind.Errorf(errdefs.ErrNotFound,
			"image with reference %s was found but its platform (%s) does not match the specified platform (%s)", ref, platforms.Format(have), platform)
	}
	return nil
}

// parsePlatform reads a platform as text (linux/arm64) or as JSON.
func parsePlatform(s string) (p ocispec.Platform, err error) {
	if strings.HasPrefix(s, "{") {
		err = json.Unmarshal([]byte(s), &p)
	} else {
		p, err = platforms.Parse(s)
	}
	switch {
	case err != nil:
		return p, httpapi.Invalid("invalid platform: %v", err)
	case p.OS == "" || p.Architecture == "":
		return p, httpapi.Invalid("invalid platform %s: want os and architecture", s)
	}
	return p, nil
}

// checkImportPlatform refuses a platform whose images no node runs.
func checkImportPlatform(text string) error {
	if text == "" {
		return nil
	}
	p, err := parsePlatform(text)
	if err == nil && p.OS != "linux" {
		return httpapi.Invalid("operating system is not supported: %s: want a platform such as linux/amd64", p.OS)
	}
	return err
}

// platformParams returns the platforms of a query parameter, which may be repeated.
func platformParams(r *http.Request, key string) (all []ocispec.Platform, _ error) {
	for _, text := range r.URL.Query()[key] {
		if text == "" {
			continue
		}
		p, err := parsePlatform(text)
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

// requirePlatforms refuses images that are not for the platforms of a query parameter.
// A node keeps one platform of an image, so there is none to select.
func (a *API) requirePlatforms(r *http.Request, key string, refs ...string) error {
	wanted, err := platformParams(r, key)
	if err != nil {
		return err
	}
	for _, p := range wanted {
		for _, ref := range refs {
			if err := CheckPlatform(r.Context(), a.Images, ref, platforms.Format(p)); err != nil {
				return err
			}
		}
	}
	return nil
}

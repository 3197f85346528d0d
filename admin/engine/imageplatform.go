package engine

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// parsePlatform reads a platform as text (linux/arm64) or as JSON.
func parsePlatform(s string) (p ocispec.Platform, err error) {
	if strings.HasPrefix(s, "{") {
		err = json.Unmarshal([]byte(s), &p)
	} else {
		p, err = platforms.Parse(s)
	}
	switch {
	case err != nil:
		return p, invalid("invalid platform: %v", err)
	case p.OS == "" || p.Architecture == "":
		return p, invalid("invalid platform %s: want os and architecture", s)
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
		return invalid("operating system is not supported: %s: want a platform such as linux/amd64", p.OS)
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
			if err := a.checkPlatform(r.Context(), ref, platforms.Format(p)); err != nil {
				return err
			}
		}
	}
	return nil
}

package registry

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// maxPages is how many pages of referrers are read.
const maxPages = 100

// Referrers returns up to limit manifests whose subject is d, such as signatures. In a registry
// without the referrers API their index has a tag.
func (r *Repository) Referrers(ctx context.Context, d digest.Digest, limit int) (all []ocispec.Descriptor, err error) {
	err = r.each(ctx, func(ctx context.Context, e *endpoint, client *http.Client) (err error) {
		all, err = referrerPages(ctx, client, e.url("referrers", d.String()), limit)
		return err
	})
	if err != nil && len(all) == 0 {
		var body []byte
		if body, _, err = r.Manifest(ctx, strings.Replace(d.String(), ":", "-", 1)); err == nil {
			all, err = manifestsOf(body)
		}
	}
	return all[:min(len(all), limit)], err
}

func referrerPages(ctx context.Context, client *http.Client, u *url.URL, limit int) (all []ocispec.Descriptor, _ error) {
	for n := 0; u != nil && n < maxPages && len(all) < limit; n++ {
		body, header, err := document(ctx, client, http.MethodGet, u)
		if err != nil {
			return all, err
		}
		page, err := manifestsOf(body)
		if err != nil {
			return all, err
		}
		all = append(all, page...)
		u = nextPage(u, header)
	}
	return all, nil
}

func manifestsOf(body []byte) ([]ocispec.Descriptor, error) {
	var index ocispec.Index
	if err := json.Unmarshal(body, &index); err != nil {
		return nil, fmt.Errorf("read referrers: %w", err)
	}
	for _, m := range index.Manifests {
		if err := m.Digest.Validate(); err != nil {
			return nil, fmt.Errorf("read referrers: %w", err)
		}
	}
	return index.Manifests, nil
}

var nextLink = regexp.MustCompile(`<([^>]*)>[^<]*\brel="?next\b`)

// nextPage returns the page that follows u, or nil. It is on the same host, whatever the link says.
func nextPage(u *url.URL, header http.Header) *url.URL {
	m := nextLink.FindStringSubmatch(strings.Join(header.Values("Link"), ","))
	if m == nil {
		return nil
	}
	next, err := u.Parse(m[1])
	if err != nil {
		return nil
	}
	next.Scheme, next.Host = u.Scheme, u.Host
	return next
}

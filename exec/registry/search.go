package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/moby/moby/api/types/registry"

	"skep/store/errkind"
)

// Tags returns the tags of the repository.
func (r *Repository) Tags(ctx context.Context) (tags []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, idle)
	defer cancel()
	err = r.each(ctx, func(ctx context.Context, e *endpoint, client *http.Client) (err error) {
		tags, err = remote.List(e.registry.Repo(e.path), remote.WithContext(ctx), remote.WithTransport(client.Transport))
		return err
	})
	return tags, r.explain("*", err)
}

// Search returns up to limit repositories for a term. It asks Docker Hub, or the registry
// that the term begins with. Mirrors have no search.
func (c *Client) Search(ctx context.Context, term string, limit int, auth *registry.AuthConfig) ([]registry.SearchResult, error) {
	host, query := splitTerm(term)
	insecure := c.hosts[host].Insecure
	reg, err := c.registry(host, insecure)
	if err != nil || strings.Contains(term, "://") {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "invalid search term %q: want TERM or REGISTRY/TERM, without a scheme", term)
	}
	user, err := authn.Authorization(ctx, c.credentials(host, auth))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, idle)
	defer cancel()
	client := &http.Client{Transport: c.base(transportKey{registry: reg.RegistryStr(), settings: host})}
	u := url.URL{Scheme: "https", Host: reg.RegistryStr(), Path: "/v1/search", RawQuery: url.Values{"q": {query}, "n": {strconv.Itoa(limit)}}.Encode()}
	found, err := search(ctx, client, u.String(), user)
	if _, silent := errors.AsType[*url.Error](err); silent && (insecure || loopback(u.Hostname())) {
		u.Scheme = "http"
		found, err = search(ctx, client, u.String(), user)
	}
	return found[:min(len(found), limit)], explainSearch(host, err)
}

// splitTerm returns the registry of a search term, and the rest.
func splitTerm(term string) (host, query string) {
	host, query, ok := strings.Cut(term, "/")
	switch {
	case !ok || !strings.ContainsAny(host, ".:") && host != "localhost":
		query = term
	case host != "docker.io" && host != "index.docker.io":
		return host, query
	}
	return "docker.io", strings.TrimPrefix(query, "library/")
}

func search(ctx context.Context, client *http.Client, address string, user *authn.AuthConfig) ([]registry.SearchResult, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	if user.Password != "" {
		req.SetBasicAuth(user.Username, user.Password)
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, &transport.Error{StatusCode: resp.StatusCode}
	}
	var page registry.SearchResults
	err = json.NewDecoder(io.LimitReader(resp.Body, maxManifest)).Decode(&page)
	return page.Results, err
}

func explainSearch(host string, err error) error {
	switch status, answered := errors.AsType[*transport.Error](err); {
	case err == nil:
		return nil
	case denied(err):
		return errkind.Errorf(errdefs.ErrUnauthenticated, "search access denied for %s: it may require 'docker login'", host)
	case answered && status.StatusCode == http.StatusNotFound:
		return errkind.Errorf(errdefs.ErrNotFound, "registry %s does not support search", host)
	}
	return fmt.Errorf("search %s: %w", host, err)
}

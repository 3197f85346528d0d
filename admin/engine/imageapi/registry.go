package imageapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/registry"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/store/errkind"
)

// The number of results of a search: without a limit, and at most.
const (
	searchDefault = 25
	searchMax     = 100
)

// wholeRepository returns the repository if neither a name nor tag selects one image of it.
func wholeRepository(name, tag string) (repo reference.Named, ok bool) {
	repo, err := reference.ParseNormalizedNamed(strings.TrimSuffix(name, ":"))
	return repo, err == nil && tag == "" && reference.IsNameOnly(repo)
}

// imagePull pulls an image, or without a tag all tags of a repository.
func (a *API) imagePull(w http.ResponseWriter, r *http.Request) error {
	name, tag := httpapi.Param(r, "fromImage"), httpapi.Param(r, "tag")
	ref, err := withTag(name, tag)
	if err != nil {
		return err
	}
	if strings.HasPrefix(ref, "docker.io/library/scratch:") {
		return errkind.Errorf(errdefs.ErrPermissionDenied, "'scratch' is a reserved name")
	}
	if _, err = platformParams(r, "platform"); err != nil {
		return err
	}
	auth, err := httpapi.RegistryAuth(r)
	if err != nil {
		return err
	}
	admin.NameObject(r.Context(), ref)
	refs := []string{ref}
	if repo, ok := wholeRepository(name, tag); ok {
		admin.NameObject(r.Context(), repo.Name())
		if refs, err = a.remoteTags(r.Context(), repo, auth); err != nil {
			return err
		}
	}
	p := httpapi.NewProgress(w)
	return p.Each(refs, func(ref string) error {
		return a.Images.Pull(r.Context(), ref, httpapi.Param(r, "platform"), auth, p.Send)
	})
}

// remoteTags returns the references of all tags that a repository has in its registry.
func (a *API) remoteTags(ctx context.Context, repo reference.Named, auth *registry.AuthConfig) (refs []string, _ error) {
	tags, err := a.Images.Tags(ctx, repo.Name(), auth)
	if err != nil {
		return nil, err
	}
	if len(tags) == 0 {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "repository %s has no tags", reference.FamiliarName(repo))
	}
	for _, tag := range tags {
		ref, err := reference.WithTag(repo, tag)
		if err != nil {
			return nil, httpapi.Invalid("the registry lists the invalid tag %q: %v", tag, err)
		}
		refs = append(refs, ref.String())
	}
	return refs, nil
}

// imagePush pushes an image, or without a tag all tags of a repository.
func (a *API) imagePush(w http.ResponseWriter, r *http.Request, name string) error {
	ref, err := withTag(name, httpapi.Param(r, "tag"))
	if err != nil {
		return err
	}
	if repo, ok := wholeRepository(name, httpapi.Param(r, "tag")); ok {
		ref = repo.Name()
	}
	auth, err := httpapi.RegistryAuth(r)
	if err != nil {
		return err
	}
	refs, err := a.localTags(r.Context(), ref)
	if err != nil {
		return err
	}
	if err := a.requirePlatforms(r, "platform", refs...); err != nil {
		return err
	}
	p := httpapi.NewProgress(w)
	return p.Each(refs, func(ref string) error { return a.Images.Push(r.Context(), ref, auth, p.Send) })
}

// localTags returns the references of all tags that a repository has on this node. If ref
// is not such a repository, it returns ref alone.
func (a *API) localTags(ctx context.Context, ref string) (refs []string, _ error) {
	repo, ok := wholeRepository(ref, "")
	if !ok {
		return []string{ref}, nil
	}
	list, err := a.Images.List(ctx)
	if err != nil {
		return nil, err
	}
	for _, i := range list {
		refs = append(refs, matching([]string{reference.FamiliarName(repo)}, i.RepoTags)...)
	}
	if len(refs) == 0 {
		return []string{ref}, nil
	}
	slices.Sort(refs)
	return refs, nil
}

func (a *API) imageSearch(w http.ResponseWriter, r *http.Request) error {
	limit, err := httpapi.Integer(r, "limit", 0)
	switch {
	case err != nil:
		return err
	case limit < 0 || limit > searchMax:
		return httpapi.Invalid("limit %d is outside the range of [1, %d]", limit, searchMax)
	case httpapi.Param(r, "term") == "":
		return httpapi.Invalid("nothing to search for: the parameter term is missing")
	}
	unwanted, err := searchFilter(r)
	if err != nil {
		return err
	}
	auth, err := httpapi.RegistryAuth(r)
	if err != nil {
		return err
	}
	found, err := a.Images.Search(r.Context(), httpapi.Param(r, "term"), cmp.Or(limit, searchDefault), auth)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, httpapi.Listed(slices.DeleteFunc(found, unwanted)))
}

// searchFilter returns a function that reports whether the request's filters exclude a result.
func searchFilter(r *http.Request) (func(registry.SearchResult) bool, error) {
	f, err := httpapi.FilterBy(r, "is-automated", "is-official", "stars")
	if err != nil {
		return nil, err
	}
	automated, err := f.Bool("is-automated", false) // as in Docker, no result is
	if err != nil {
		return nil, err
	}
	official, err := f.Bool("is-official", false)
	if err != nil {
		return nil, err
	}
	stars := 0
	for _, text := range f.Values("stars") {
		n, err := strconv.Atoi(text)
		if err != nil {
			return nil, httpapi.Invalid("invalid filter 'stars=%s'", text)
		}
		stars = max(stars, n)
	}
	return func(s registry.SearchResult) bool {
		return automated || s.StarCount < stars || f.Has("is-official") && s.IsOfficial != official
	}, nil
}

func (a *API) login(w http.ResponseWriter, r *http.Request) error {
	auth, err := httpapi.Decode[registry.AuthConfig](r)
	if err != nil {
		return err
	}
	answer, err := a.Images.Login(r.Context(), auth)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, answer)
}

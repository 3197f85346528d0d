package imageapi

import (
	"cmp"
	"context"
	"net/http"
	"path"
	"slices"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/image"

	"skep/admin/engine/httpapi"
)

func (a *API) imageList(w http.ResponseWriter, r *http.Request) error {
	f, err := httpapi.FilterBy(r, "before", "dangling", "label", "label!", "reference", "since", "until")
	if err != nil {
		return err
	}
	keep, err := a.imageFilter(r.Context(), f)
	if err != nil {
		return err
	}
	list, err := a.Images.List(r.Context())
	if err != nil {
		return err
	}
	selected := []image.Summary{}
	for _, each := range list {
		if s, ok := keep(each); ok {
			if httpapi.Minor(r) < 51 {
				s.Containers = -1
			}
			if !httpapi.Flag(r, "shared-size") {
				s.SharedSize = -1
			}
			if !httpapi.Flag(r, "manifests") || httpapi.Minor(r) < 47 {
				s.Manifests = nil
			}
			s.RepoTags, s.RepoDigests = httpapi.Listed(s.RepoTags), httpapi.Listed(s.RepoDigests)
			selected = append(selected, s)
		}
	}
	slices.SortStableFunc(selected, func(x, y image.Summary) int { return cmp.Compare(y.Created, x.Created) })
	return httpapi.WriteJSON(w, http.StatusOK, imagesShape(selected, httpapi.Minor(r)))
}

// imageFilter returns a function that selects an image, and of its names those
// that match.
func (a *API) imageFilter(ctx context.Context, f httpapi.Filters) (func(image.Summary) (image.Summary, bool), error) {
	dangling, err := f.Bool("dangling", false)
	if err != nil {
		return nil, err
	}
	until, err := httpapi.UntilFilter(f, time.Now())
	if err != nil {
		return nil, err
	}
	since, err := a.imageCreated(ctx, f.Values("since"))
	if err != nil {
		return nil, err
	}
	before, err := a.imageCreated(ctx, f.Values("before"))
	if err != nil {
		return nil, err
	}
	patterns := f.Values("reference")
	for _, p := range patterns {
		if _, err := path.Match(p, "image"); err != nil { // checks the syntax
			return nil, httpapi.Invalid("invalid filter 'reference=%s'", p)
		}
	}
	return func(s image.Summary) (image.Summary, bool) {
		made := a.createdAt(ctx, s, until, since, before)
		switch {
		case f.Has("dangling") && dangling != isDangling(s),
			!until.IsZero() && !made.Before(until),
			!since.IsZero() && !made.After(since),
			!before.IsZero() && !made.Before(before),
			!httpapi.MatchesLabels(f, s.Labels):
			return s, false
		}
		if len(patterns) > 0 {
			s.RepoTags, s.RepoDigests = matching(patterns, s.RepoTags), matching(patterns, s.RepoDigests)
			return s, len(s.RepoTags)+len(s.RepoDigests) > 0
		}
		return s, true
	}, nil
}

// isDangling reports whether an image has no name.
func isDangling(s image.Summary) bool {
	return !slices.ContainsFunc(s.RepoTags, func(t string) bool { return t != "<none>:<none>" })
}

// imageCreated returns when the last of the images was created.
func (a *API) imageCreated(ctx context.Context, refs []string) (t time.Time, err error) {
	for _, ref := range refs {
		i, err := a.Images.Inspect(ctx, ref)
		if err != nil {
			return t, err
		}
		if t, err = time.Parse(time.RFC3339Nano, i.Created); err != nil {
			t = time.Unix(0, 0)
		}
	}
	return t, nil
}

// createdAt returns when an image was created, precisely enough to compare it with
// the limits. The list has only seconds.
func (a *API) createdAt(ctx context.Context, s image.Summary, limits ...time.Time) time.Time {
	if slices.ContainsFunc(limits, func(t time.Time) bool { return !t.IsZero() && t.Unix() == s.Created }) {
		if exact, err := a.imageCreated(ctx, []string{s.ID}); err == nil {
			return exact
		}
	}
	return time.Unix(s.Created, 0)
}

// matching returns the names that match a pattern. Patterns are for names as
// users write them or in full, with or without the tag.
func matching(patterns, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		ref, err := reference.ParseNormalizedNamed(name)
		return err != nil || !slices.ContainsFunc(patterns, func(p string) bool {
			forms := []string{reference.FamiliarString(ref), reference.FamiliarName(ref), ref.String(), ref.Name()}
			return slices.ContainsFunc(forms, func(form string) bool {
				ok, _ := path.Match(p, form) // the syntax was checked
				return ok
			})
		})
	})
}

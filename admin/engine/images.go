package engine

import (
	"net/http"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/image"
	"github.com/opencontainers/go-digest"

	"skep/admin"
)

// Image names contain slashes, so the handlers split off the verb after the name.
func (a *API) imageRoutes() []admin.Route {
	return []admin.Route{
		a.read("GET /images/json", a.imageList),
		a.read("GET /images/search", a.imageSearch),
		a.read("GET /images/get", a.imageSave),
		a.read("GET /images/{name...}", a.imageGet),
		stream(a.write(admin.Operator, "POST /images/create", a.imageCreate)),
		stream(a.write(admin.Operator, "POST /images/load", a.imageLoad)),
		a.write(admin.Operator, "POST /images/prune", a.imagePrune),
		a.write(admin.Operator, "POST /images/{name...}", a.imagePost),
		a.write(admin.Operator, "DELETE /images/{name...}", a.imageRemove),
	}
}

func (a *API) imageGet(w http.ResponseWriter, r *http.Request) error {
	name, verb := nameAndVerb(r)
	if name == "" {
		verb = ""
	}
	switch verb {
	case "json":
		return a.imageInspect(w, r, name)
	case "history":
		return a.imageHistory(w, r, name)
	case "attestations":
		return unbuilt("attestations of images are")
	case "get":
		return a.save(w, r, []string{name})
	}
	NotFound(w, r)
	return nil
}

func (a *API) imagePost(w http.ResponseWriter, r *http.Request) error {
	name, verb := nameAndVerb(r)
	if name == "" {
		verb = ""
	}
	switch verb {
	case "tag":
		return a.imageTag(w, r, name)
	case "push":
		return a.imagePush(w, r, name)
	}
	NotFound(w, r)
	return nil
}

func (a *API) imageInspect(w http.ResponseWriter, r *http.Request, name string) error {
	if minorOf(r) >= 49 && flag(r, "manifests") && param(r, "platform") != "" {
		return invalid("conflicting options: manifests and platform options cannot both be set")
	}
	if err := a.requirePlatforms(r, "platform", name); err != nil {
		return err
	}
	i, err := a.Images.Inspect(r.Context(), name)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, imageShape(i, a.imageParent(r.Context(), i.ID), minorOf(r)))
}

func (a *API) imageHistory(w http.ResponseWriter, r *http.Request, name string) error {
	if err := a.requirePlatforms(r, "platform", name); err != nil {
		return err
	}
	history, err := a.Images.History(r.Context(), name)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, listed(history))
}

// imageCreate pulls or imports an image.
func (a *API) imageCreate(w http.ResponseWriter, r *http.Request) error {
	if param(r, "fromSrc") != "" {
		return a.imageImport(w, r)
	}
	return a.imagePull(w, r)
}

// withTag returns an image's full reference from its two parameters. tag may be a
// digest. Without a tag it is latest.
func withTag(name, tag string) (string, error) {
	// "docker pull --all-tags" may leave a colon behind.
	named, err := reference.ParseNormalizedNamed(strings.TrimSuffix(name, ":"))
	switch d, notDigest := digest.Parse(tag); {
	case err != nil:
	case tag == "":
		named = reference.TagNameOnly(named)
	case notDigest == nil:
		named, err = reference.WithDigest(reference.TrimNamed(named), d)
	default:
		named, err = reference.WithTag(reference.TrimNamed(named), tag)
	}
	if err != nil {
		return "", invalid("%v", err)
	}
	return named.String(), nil
}

func (a *API) imageTag(w http.ResponseWriter, r *http.Request, name string) error {
	target, err := withTag(param(r, "repo"), param(r, "tag"))
	if err != nil {
		return err
	}
	if strings.Contains(target, "@") {
		return invalid("refusing to create a tag with a digest reference")
	}
	if err := a.Images.Tag(r.Context(), name, target); err != nil {
		return err
	}
	w.WriteHeader(http.StatusCreated)
	return nil
}

func (a *API) imageRemove(w http.ResponseWriter, r *http.Request) error {
	if strings.TrimSpace(r.PathValue("name")) == "" {
		return invalid("image name cannot be blank")
	}
	if err := a.requirePlatforms(r, "platforms", r.PathValue("name")); err != nil {
		return err
	}
	removed, err := a.Images.Remove(r.Context(), r.PathValue("name"), flag(r, "force"), !flag(r, "noprune"))
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, listed(removed))
}

func (a *API) imagePrune(w http.ResponseWriter, r *http.Request) error {
	f, err := filterBy(r, "dangling", "label", "label!", "until")
	if err != nil {
		return err
	}
	dangling, err := f.Bool("dangling", true)
	if err != nil {
		return err
	}
	until, err := untilFilter(f, time.Now())
	if err != nil {
		return err
	}
	report, err := a.Images.Prune(r.Context(), dangling, func(i image.Summary) bool {
		return !matchesLabels(f, i.Labels) || !until.IsZero() && a.createdAt(r.Context(), i, until).After(until)
	})
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, report)
}

package imageapi

import (
	"net/http"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/image"
	"github.com/opencontainers/go-digest"

	"skep/admin"
	"skep/admin/engine/httpapi"
)

// Image names contain slashes, so the handlers split off the verb after the name.
func (a *API) imageRoutes() []admin.Route {
	return []admin.Route{
		a.Router.Read("GET /images/json", a.imageList),
		a.Router.Read("GET /images/search", a.imageSearch),
		{Pattern: "GET /images/get", Role: admin.Operator, Handler: a.Router.Serve(a.imageSave)},
		a.Router.Read("GET /images/{name...}", a.imageGet),
		httpapi.Stream(a.Router.Write(admin.Operator, "POST /images/create", a.imageCreate)),
		httpapi.Stream(a.Router.Write(admin.Operator, "POST /images/load", a.imageLoad)),
		a.Router.Write(admin.Operator, "POST /images/prune", a.imagePrune),
		a.Router.Write(admin.Operator, "POST /images/{name...}", a.imagePost),
		a.Router.Write(admin.Operator, "DELETE /images/{name...}", a.imageRemove),
		a.Router.Write(admin.Operator, "POST /auth", a.login),
	}
}

func (a *API) imageGet(w http.ResponseWriter, r *http.Request) error {
	name, verb := httpapi.NameAndVerb(r)
	if name == "" {
		verb = ""
	}
	switch verb {
	case "json":
		return a.imageInspect(w, r, name)
	case "history":
		return a.imageHistory(w, r, name)
	case "attestations":
		return httpapi.Unbuilt("attestations of images are")
	case "get":
		return a.save(w, r, []string{name})
	}
	httpapi.NotFound(w, r)
	return nil
}

func (a *API) imagePost(w http.ResponseWriter, r *http.Request) error {
	name, verb := httpapi.NameAndVerb(r)
	if name == "" {
		verb = ""
	}
	switch verb {
	case "tag":
		return a.imageTag(w, r, name)
	case "push":
		return a.imagePush(w, r, name)
	}
	httpapi.NotFound(w, r)
	return nil
}

func (a *API) imageInspect(w http.ResponseWriter, r *http.Request, name string) error {
	if httpapi.Minor(r) >= 49 && httpapi.Flag(r, "manifests") && httpapi.Param(r, "platform") != "" {
		return httpapi.Invalid("conflicting options: manifests and platform options cannot both be set")
	}
	if err := a.requirePlatforms(r, "platform", name); err != nil {
		return err
	}
	i, err := a.Images.Inspect(r.Context(), name)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, imageShape(i, a.imageParent(r.Context(), i.ID), httpapi.Minor(r)))
}

func (a *API) imageHistory(w http.ResponseWriter, r *http.Request, name string) error {
	if err := a.requirePlatforms(r, "platform", name); err != nil {
		return err
	}
	history, err := a.Images.History(r.Context(), name)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, httpapi.Listed(history))
}

// imageCreate pulls or imports an image.
func (a *API) imageCreate(w http.ResponseWriter, r *http.Request) error {
	if httpapi.Param(r, "fromSrc") != "" {
		return a.imageImport(w, r)
	}
	return a.imagePull(w, r)
}

// withTag returns an image's full reference from its two parameters. tag may be a
// digest. Without a tag it is latest.
func withTag(name, tag string) (string, error) {
	// "docker pull --all-tags" may leave a colon behind.
	named, err := reference.ParseNormalizedNamed(strings.TrimSuffix(name, ":"))
	switch d, parseErr := digest.Parse(tag); {
	case err != nil:
	case tag == "":
		named = reference.TagNameOnly(named)
	case parseErr == nil:
		named, err = reference.WithDigest(reference.TrimNamed(named), d)
	default:
		named, err = reference.WithTag(reference.TrimNamed(named), tag)
	}
	if err != nil {
		return "", httpapi.Invalid("%v", err)
	}
	return named.String(), nil
}

func (a *API) imageTag(w http.ResponseWriter, r *http.Request, name string) error {
	target, err := withTag(httpapi.Param(r, "repo"), httpapi.Param(r, "tag"))
	if err != nil {
		return err
	}
	if strings.Contains(target, "@") {
		return httpapi.Invalid("refusing to create a tag with a digest reference")
	}
	if err := a.Images.Tag(r.Context(), name, target); err != nil {
		return err
	}
	w.WriteHeader(http.StatusCreated)
	return nil
}

func (a *API) imageRemove(w http.ResponseWriter, r *http.Request) error {
	if strings.TrimSpace(r.PathValue("name")) == "" {
		return httpapi.Invalid("image name cannot be blank")
	}
	if err := a.requirePlatforms(r, "platforms", r.PathValue("name")); err != nil {
		return err
	}
	removed, err := a.Images.Remove(r.Context(), r.PathValue("name"), httpapi.Flag(r, "force"), !httpapi.Flag(r, "noprune"))
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, httpapi.Listed(removed))
}

func (a *API) imagePrune(w http.ResponseWriter, r *http.Request) error {
	f, err := httpapi.FilterBy(r, "dangling", "label", "label!", "until")
	if err != nil {
		return err
	}
	dangling, err := f.Bool("dangling", true)
	if err != nil {
		return err
	}
	until, err := httpapi.UntilFilter(f, time.Now())
	if err != nil {
		return err
	}
	report, err := a.Images.Prune(r.Context(), dangling, func(i image.Summary) bool {
		return !httpapi.MatchesLabels(f, i.Labels) || !until.IsZero() && a.createdAt(r.Context(), i, until).After(until)
	})
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, report)
}

package imageapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/build"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/jsonstream"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/exec/buildspec"
	"skep/exec/taskerr"
	"skep/store/errkind"
)

// Builder makes images on this node. Its methods that do so return the image's ID.
type Builder interface {
	// Build reads the whole request before it calls progress. The error of a command that
	// failed is a [taskerr.ExitError].
	Build(ctx context.Context, req buildspec.Build, progress func(buildspec.Event)) (string, error)
	// Sections returns the sections that the node has of a user's context.
	Sections(user, name string) []string
	Commit(ctx context.Context, req buildspec.Commit) (string, error)
	Import(ctx context.Context, req buildspec.Import) (string, error)
	CacheUsage(ctx context.Context) []build.CacheRecord
	PruneCache(ctx context.Context, p buildspec.Prune) (build.CachePruneReport, error)
}

func (a *API) buildRoutes() []admin.Route {
	return []admin.Route{
		httpapi.Stream(a.Router.Write(admin.Operator, "POST /build", a.imageBuild)),
		a.Router.Read("GET /skep/build/sections", a.contextSections),
		a.Router.Write(admin.Operator, "POST /build/prune", a.buildPrune),
		a.Router.Write(admin.Admin, "POST /commit", a.containerCommit), // an image shows the container's files
	}
}

func (a *API) contextSections(w http.ResponseWriter, r *http.Request) error {
	return httpapi.WriteJSON(w, http.StatusOK, a.Builder.Sections(admin.Caller(r.Context()).Name, httpapi.Param(r, "name")))
}

func noBuildKit(what string) error {
	return errkind.Errorf(errdefs.ErrNotImplemented, "%s is not supported by POST /build. Use version 1, or buildx, which reaches the node's builder at /grpc", what)
}

// maxQuiet is how many of its last messages a quiet build shows when it fails.
const maxQuiet = 500

func (a *API) imageBuild(w http.ResponseWriter, r *http.Request) error {
	req, err := buildRequest(r)
	if err != nil {
		return err
	}
	if err = a.Guard.AllowContainer(r.Context(), container.CreateRequest{HostConfig: &req.Host}); err != nil {
		return err
	}
	if id := httpapi.Param(r, "session"); id != "" {
		req.Session = &buildspec.Session{Client: a.SessionClient(id)}
	}
	req.User = admin.Caller(r.Context()).Name
	req.ByDeploy = httpapi.Param(r, "buildid") == buildspec.DeployID
	req.Deploy = buildspec.ParseDeploy(r.Header.Get(buildspec.DeployHeader))
	admin.NameObject(r.Context(), strings.Join(req.Tags, " "))
	p, quiet := httpapi.NewProgress(w), httpapi.Flag(r, "q")
	var unsent []jsonstream.Message
	id, err := a.Builder.Build(r.Context(), req, func(e buildspec.Event) {
		m := classicMessage(e)
		if quiet {
			unsent = append(unsent[max(len(unsent)-maxQuiet, 0):], m)
		} else {
			p.Send(m)
		}
	})
	switch {
	case err != nil:
		for _, m := range unsent {
			p.Send(m)
		}
		if exit, ok := errors.AsType[*taskerr.ExitError](err); ok { // the docker CLI exits with the code
			p.Send(jsonstream.Message{Error: &jsonstream.Error{Code: exit.Code, Message: err.Error()}})
		}
	case quiet:
		p.Send(jsonstream.Message{Stream: id + "\n"})
	default:
		reportBuilt(p, id, req.Tags, httpapi.Param(r, "version"))
	}
	return p.End(err)
}

// reportBuilt sends the messages in which clients look for the image's ID.
func reportBuilt(p *httpapi.Progress, id string, tags []string, version string) {
	result := jsonstream.Message{Aux: new(json.RawMessage(`{"ID":"` + id + `"}`))}
	if version == withBuildKit {
		result.ID = "moby.image.id"
	}
	p.Send(result)
	p.Send(jsonstream.Message{Stream: "Successfully built " + shortID(id) + "\n"})
	for _, tag := range tags {
		p.Send(jsonstream.Message{Stream: "Successfully tagged " + tag + "\n"})
	}
}

package engine

// This file has what the pool (appliance/pool) needs on a manager to pass requests to nodes.

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/common"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/errkind"
	"skep/store/object"
)

// PoolPath is the base path of the pool: on the admin listeners for clients, and on a node's
// connection for managers.
const PoolPath = "/pool"

// Handle returns a handler that replies with the error of h as the API's own routes do.
func (a *API) Handle(h func(http.ResponseWriter, *http.Request) error) http.Handler {
	return a.serve(h)
}

// Peek decodes the body of a request, and returns its text too. The body can be read again.
func Peek[T any](r *http.Request) (v T, text []byte, err error) {
	if text, err = readBody(r); err != nil {
		return v, nil, err
	}
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(text)), int64(len(text))
	v, err = parseBody[T](text)
	return v, text, err
}

// Reply replies with v in JSON.
func Reply(w http.ResponseWriter, status int, v any) error { return writeJSON(w, status, v) }

// SwarmInfo returns the part of docker info about the swarm.
func (a *API) SwarmInfo(ctx context.Context) swarm.Info { return a.swarmInfo(ctx) }

// Minor returns the API version of a request, as the minor of 1.x.
func Minor(r *http.Request) int { return minorOf(r) }

// WithMinor returns a context whose requests to nodes have this API version.
func WithMinor(ctx context.Context, minor int) context.Context {
	return context.WithValue(ctx, versionKey{}, minor)
}

// Forward passes a request to the path of a node's [API.PoolRoutes], and the reply or the
// stream back.
func (a *API) Forward(w http.ResponseWriter, r *http.Request, n *object.Node, path string) error {
	p := containerLocation{node: n, poolPath: path}
	if becomesStream(r.Pattern) {
		return a.forwardStream(w, r, p)
	}
	return a.forward(w, r, p)
}

// Send sends a request to a node's [API.PoolRoutes] for the caller in its context, and returns
// the body of the reply. An error of the node keeps its kind and text.
func (a *API) Send(r *http.Request, n *object.Node) (io.ReadCloser, error) {
	p := containerLocation{node: n, poolPath: r.URL.Path}
	resp, err := a.roundTrip(r, p)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode < http.StatusMultipleChoices {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	reply := common.ErrorResponse{Message: resp.Status}
	_ = json.NewDecoder(io.LimitReader(resp.Body, maxBody)).Decode(&reply) // else the status is the text
	for _, row := range statuses() {
		if row.status == resp.StatusCode && row.status != http.StatusInternalServerError {
			return nil, errkind.Errorf(row.kind, "%s", reply.Message)
		}
	}
	return nil, errkind.Errorf(errdefs.ErrUnknown, "%s", reply.Message)
}

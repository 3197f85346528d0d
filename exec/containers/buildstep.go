package containers

import (
	"context"

	"github.com/moby/moby/api/types/container"
)

// CreateWithSecrets is [Engine.Create] for a step of a build: the container has a random name, and
// the files and variables of [Extra].
func (e *Engine) CreateWithSecrets(ctx context.Context, req container.CreateRequest, files []File, env []string) (container.CreateResponse, error) {
	if err := checkRequest(req); err != nil {
		return container.CreateResponse{}, err
	}
	return e.CreateWith(ctx, "", req, Extra{Files: files, Env: env})
}

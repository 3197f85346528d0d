package stackcmd

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/common"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/compose"
	"skep/admin/release"
	"skep/store/object"
)

// "skep dashboard" serves the web page from the local binary, and forwards the page's requests to a node. The page
// deploys a stack as a release, which the swarm runs. A node below [api.ReleaseLevel] does not support releases, so for
// such a node this process handles the page's plan and deploy requests itself.

// maxPageRequest limits the body of a request of the dashboard. The node's own limit is lower.
const maxPageRequest = 64 << 20

// ForOlderNodes wraps the handler that forwards the dashboard's requests to a node. If that node does not support
// releases, this process runs the deploy, as it does for "stack deploy".
func ForOlderNodes(docker command.Cli, node http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", node)
	serve := func(verb string, f func(context.Context, target, string, api.StackRequest) (any, error)) {
		mux.HandleFunc("POST /{version}/skep/stacks/{name}/"+verb, func(w http.ResponseWriter, r *http.Request) {
			s, err := askServer(r.Context(), docker)
			if err != nil || s.levels.Highest >= api.ReleaseLevel {
				node.ServeHTTP(w, r)
				return
			}
			var req api.StackRequest
			var reply any
			if err = json.NewDecoder(io.LimitReader(r.Body, maxPageRequest)).Decode(&req); err == nil {
				// Closing the page must not stop a deployment halfway.
				reply, err = f(context.WithoutCancel(r.Context()), s, r.PathValue("name"), req)
			}
			writeReply(w, reply, err)
		})
	}
	serve("plan", func(ctx context.Context, s target, name string, req api.StackRequest) (any, error) {
		return s.preview(ctx, name, req)
	})
	serve("deploy", func(ctx context.Context, s target, name string, req api.StackRequest) (any, error) {
		return s.deployPreview(ctx, name, req)
	})
	return mux
}

// writeReply writes reply as JSON, or err in the form of the API's errors.
func writeReply(w http.ResponseWriter, reply any, err error) {
	status := http.StatusOK
	if err != nil {
		status, reply = http.StatusBadRequest, common.ErrorResponse{Message: err.Error()}
	}
	if refusal, isRefused := errors.AsType[*apiclient.ServerError](err); isRefused {
		status, reply = refusal.Status, common.ErrorResponse{Message: refusal.Text}
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(reply) // fails only if the page is gone
}

// preview asks an older node for its plan, and adds the digest of the steps, which such a node does not compute.
func (s target) preview(ctx context.Context, stack string, req api.StackRequest) (plan api.StackPlan, _ error) {
	err := apiclient.Post(ctx, s.docker.Client(), route(stack, "plan"), req, &plan)
	plan.Digest = api.DigestOf(plan.Steps)
	return plan, err
}

// deployPreview deploys a file to an older node. The request has the digest of the plan that the user has seen, and
// is refused if the plan is different now.
func (s target) deployPreview(ctx context.Context, stack string, req api.StackRequest) (reply api.ReleaseReply, _ error) {
	plan, err := s.preview(ctx, stack, req)
	switch {
	case err != nil:
		return reply, err
	case len(plan.Steps) == 0:
		return reply, errors.New("the request is missing files that the Compose file refers to")
	case req.Digest != plan.Digest:
		return reply, errors.New("nothing is deployed: the stack has changed since the preview")
	}
	if req.Swarm, err = s.swarmOf(ctx, stack); err != nil {
		return reply, err
	}
	req.Swarm.ImageVolumes = func(image string) ([]string, error) { return s.imageVolumes(ctx, image, false) }
	wanted, err := compose.ReadObjects(ctx, stack, req)
	if err != nil {
		return reply, err
	}
	if err = release.Upload(ctx, s.docker.Client(), stack, wanted, plan.Steps, func(string, string) {}); err != nil {
		return reply, err
	}
	request := api.ReleaseRequest{
		Services: wanted.Services, Logins: req.Logins, Prune: req.Prune, AtOnce: true, KeepImages: wanted.KeepImages, Inactive: wanted.Inactive,
	}
	if reply, err = s.planHere(ctx, stack, request); err != nil {
		return reply, err
	}
	if err = s.sendAll(ctx, reply.Run); err != nil {
		return reply, err
	}
	reply.Run = nil // it contains registry logins, which must not reach the page
	reply.Warnings = append(reply.Warnings, reply.Notes...)
	if err := storeFile(ctx, s.docker, stack, api.StackFile{Compose: req.Compose, Variables: req.Variables}, nil); err != nil {
		reply.Warnings = append(reply.Warnings, "the Compose file is not stored with the stack: "+err.Error())
	}
	return reply, nil
}

// sendAll makes the requests of a release, and neither prints them nor waits for the result.
func (s target) sendAll(ctx context.Context, r *object.Release) error {
	remote := newRemoteStack(s.docker.Client(), r.Stack)
	runner := release.Runner{
		Look: remote.look, Detach: true,
		Save: func(context.Context, *object.Release) error { return nil },
		Send: func(ctx context.Context, step *object.ReleaseStep, now release.State) error {
			_, err := remote.send(ctx, step, now) // the preview has already shown the warnings
			return err
		},
	}
	if err := runner.Run(ctx, r); err != nil || r.Error == "" {
		return err
	}
	return errors.New(r.Error)
}

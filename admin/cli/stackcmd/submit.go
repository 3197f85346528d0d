package stackcmd

import (
	"context"
	"fmt"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/release"
)

// submit asks the server to plan and store a release: a list of steps that create, update, keep or remove a service.
// checked is the result of the dry run, which says which secrets and configs need no upload.
func (s target) submit(ctx context.Context, stack string, req api.ReleaseRequest, objects api.StackObjects, checked []api.StackStep) (reply api.ReleaseReply, err error) {
	whole := req
	whole.Networks, whole.Secrets, whole.Configs = objects.Networks, objects.Secrets, objects.Configs
	err = apiclient.Post(ctx, s.docker.Client(), route(stack, "releases"), whole, &reply)
	if isTooLarge := isUnreadableRequest(err); isTooLarge {
		created := func(kind, name string) { fmt.Fprintln(s.docker.Out(), "Creating", kind, name) }
		if err = release.Upload(ctx, s.docker.Client(), stack, objects, checked, created); err != nil {
			return reply, err
		}
		if len(req.File.Compose) > api.MaxStackFile { // the server would drop it, too
			req.File.Compose = ""
			warn(s.docker, fmt.Sprintf("the Compose file is not stored with the release: it is larger than %d KiB", api.MaxStackFile>>10))
		}
		err = apiclient.Post(ctx, s.docker.Client(), route(stack, "releases"), req, &reply)
	}
	switch {
	case isUnreadableRequest(err):
		return reply, fmt.Errorf("the stack's service definitions are too large for one release, so split the stack: %w", err)
	case err == nil && reply.Number == 0: // as in a swarm of 1.2.0 below format level 5
		return reply, fmt.Errorf("the swarm has not stored the release: %s", apiclient.Printable(reply.NotStored))
	}
	return reply, err
}

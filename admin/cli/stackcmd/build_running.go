package stackcmd

import (
	"context"
	"strings"
	"time"

	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/store/object"
)

// Each node has its own build cache. A deploy through another manager would therefore build another image from the same
// files, and replace the tasks. To avoid that, the build may take its steps from the image that the service runs.

// fetchTimeout limits the wait for that image. The build works without it.
const fetchTimeout = 2 * time.Minute

// fetchRunning returns the version of an image that a service runs, once the server has it, or "".
func (d *deployer) fetchRunning(ctx context.Context, service, image string) string {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	server := d.docker.Client()
	found, err := server.ServiceInspect(ctx, service, client.ServiceInspectOptions{})
	running := object.ImageOf(&found.Service.Spec.TaskTemplate)
	isVersionOfImage := err == nil && found.Service.Spec.Labels[api.ImageLabel] == image && strings.Contains(running, "@")
	if !isVersionOfImage {
		return ""
	}
	if _, err = server.ImageInspect(ctx, running); err == nil {
		return running
	}
	pull, err := server.ImagePull(ctx, running, client.ImagePullOptions{})
	if err != nil || pull.Wait(ctx) != nil {
		return ""
	}
	return running
}

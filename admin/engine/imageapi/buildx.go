package imageapi

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"

	"skep/admin/engine/httpapi"
	"skep/exec/buildspec"
)

// What users are told whose docker build went to buildx.
const (
	ownBuilder  = "For the node's own builder, type 'export DOCKER_BUILDKIT=0' or use 'skep build'"
	buildAdvice = ownBuilder + ". " + buildspec.UseBuildKit
)

// buildxImage is what buildx pulls to run BuildKit in a container.
const buildxImage = "docker.io/moby/buildkit:buildx-stable-1"

// adviseOnPull adds the advice to a failed pull of buildx's image. buildx shows the node's errors,
// but neither its warnings nor the progress of a pull.
func adviseOnPull(ref string, err error) error {
	if err == nil || ref != buildxImage {
		return err
	}
	return fmt.Errorf("%w. buildx needs this image because the node has no BuildKit: 'docker load' it where it cannot be pulled. %s", err, ownBuilder)
}

// WithBuildxAdvice adds the advice to the refusal of buildx's container, which is privileged.
func WithBuildxAdvice(create func(http.ResponseWriter, *http.Request) error) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		err := create(w, r)
		name := strings.TrimPrefix(httpapi.Param(r, "name"), "/")
		if strings.HasPrefix(name, "buildx_buildkit_") && errdefs.IsPermissionDenied(err) {
			return fmt.Errorf("%w. %s", err, buildAdvice)
		}
		return err
	}
}

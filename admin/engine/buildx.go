package engine

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"

	"skep/appliance/base/buildspec"
)

// buildAdvice is for users whose docker build went to buildx.
const buildAdvice = "For the node's own builder, type 'export DOCKER_BUILDKIT=0' or use 'skep build'. " + buildspec.UseBuildKit

// buildxBuilder returns the name of the builder that buildx creates a container for.
func buildxBuilder(r *http.Request) (string, bool) {
	return strings.CutPrefix(strings.TrimPrefix(param(r, "name"), "/"), "buildx_buildkit_")
}

// buildxWarnings returns the warnings for the container of a builder that buildx has made by
// itself. That one has the name of the context; those of buildx create end with a number.
func buildxWarnings(r *http.Request) []string {
	if name, ok := buildxBuilder(r); !ok || strings.HasSuffix(name, "0") {
		return nil
	}
	return []string{"buildx builds in this container: it does not see the node's images, and leaves no image without --load. " + buildAdvice}
}

// withBuildxAdvice adds the advice to the refusal of buildx's container, which is privileged.
func withBuildxAdvice(create func(http.ResponseWriter, *http.Request) error) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		err := create(w, r)
		if _, ok := buildxBuilder(r); ok && errdefs.IsPermissionDenied(err) {
			return fmt.Errorf("%w. %s", err, buildAdvice)
		}
		return err
	}
}

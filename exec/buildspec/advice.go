package buildspec

import "strings"

// UseBuildKit tells a user how to get the features that the node's builder does not have.
const UseBuildKit = "To get all BuildKit features, an admin can run 'docker buildx create --name skep --driver-opt default-load=true' " +
	"and 'export BUILDX_BUILDER=skep'"

// IsDockerfileSyntax reports whether the image of a front end is Docker's own, for which the node's builder stands in.
func IsDockerfileSyntax(image string) bool { return strings.Contains("/"+image, "/docker/dockerfile") }

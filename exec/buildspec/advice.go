package buildspec

// UseBuildKit tells a user how to get the features that the node's builder does not have.
const UseBuildKit = "For all of BuildKit, an admin types 'docker buildx create --name skep --driver-opt default-load=true' " +
	"and 'export BUILDX_BUILDER=skep DOCKER_BUILDKIT=1'"

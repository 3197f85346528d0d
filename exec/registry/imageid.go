package registry

import (
	"strings"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"

	"skep/store/errkind"
)

// ErrImageID is returned in place of a request for a name that is the ID of an image.
var ErrImageID = errkind.Errorf(errdefs.ErrNotFound, "an image cannot be pulled by its ID")

// shortID is the length of the IDs that docker images prints.
const shortID = 12

// isImageID reports whether a name was written as an ID. Both sha256:HEX and HEX also parse as names of official images,
// which Docker Hub does not have.
func isImageID(named reference.Named) bool {
	text := strings.TrimSuffix(reference.FamiliarString(named), ":latest")
	hex, hasAlgorithm := strings.CutPrefix(text, "sha256:")
	isHex := strings.Trim(hex, "0123456789abcdef") == ""
	return isHex && (hasAlgorithm || len(hex) >= shortID)
}

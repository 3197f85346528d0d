package object

import (
	"strings"

	"github.com/moby/moby/api/types/swarm"
)

// PlatformMatches reports whether a node's platform is the wanted one. An empty field of
// want matches any. Names of uname and of Go are equal.
func PlatformMatches(want, have swarm.Platform) bool {
	return (want.OS == "" || strings.EqualFold(want.OS, have.OS)) &&
		(want.Architecture == "" || architecture(want.Architecture) == architecture(have.Architecture))
}

func architecture(s string) string {
	switch s = strings.ToLower(s); s {
	case "x86_64":
		return "amd64"
	case "aarch64":
		return "arm64"
	default:
		return s
	}
}

package object

import (
	"fmt"
	"slices"
	"strings"
)

// OldestVersion is the oldest version of Skep that works together with this one, as a node or as a client's server.
// The data of older ones still opens.
const OldestVersion = "1.2.0"

// IsTooOld reports whether a version is known to be older than [OldestVersion]. The format level cannot tell, because
// several releases share one. Any other version, such as "dev" or the commit of a custom build, is accepted.
func IsTooOld(version string) bool {
	// Releases before 1.0.0 are named by their commit, and packaging/scripts/released names 1.0.0 and 1.1.0 in that way.
	commits := []string{"88d7017", "00189eb", "b9e15ee", "b7c84e6", "af6d227", "9198955"}
	numbers := []string{"1.0.", "1.1."}
	return slices.ContainsFunc(append(commits, numbers...), func(prefix string) bool { return strings.HasPrefix(version, prefix) })
}

// CheckVersion returns an error if a version [IsTooOld]. who is what runs it, such as "node w1".
func CheckVersion(who, version string) error {
	if !IsTooOld(version) {
		return nil
	}
	return fmt.Errorf("%s runs Skep %s, and must be upgraded to %s or later", who, version, OldestVersion)
}

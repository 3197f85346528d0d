package problems

import (
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
)

// reunion returns a hint for a service whose task cannot start because its volumes are on different nodes, or "".
// That happens if one was moved while no service used them, or if they belonged to different services. The hint moves
// the smaller volume to the node of the larger.
func reunion(f Facts, service string) string {
	atRest := func(v *api.Volume) bool { return v.HomeUp && v.Move == nil && v.Error == "" }
	isService := func(user string) bool { return user == service || strings.HasPrefix(user, service+".") }
	for _, v := range f.Volumes {
		if !atRest(&v) || !slices.ContainsFunc(v.Users, isService) {
			continue
		}
		for _, other := range f.Volumes {
			apart := slices.Contains(v.Group, other.Name) && other.HomeID != v.HomeID
			if apart && atRest(&other) && other.Size <= v.Size {
				return fmt.Sprintf("skep volume move %s %s  # a task needs its volumes on one node; a move loses nothing", other.Name, quoted(v.Home))
			}
		}
	}
	return ""
}

// waitsForVolume reports whether all reasons why a service's tasks do not run are volumes that are problems of their own.
func waitsForVolume(f Facts, reasons []string) bool {
	other := func(reason string) bool {
		return !strings.HasPrefix(reason, string(swarm.TaskStatePending)) || !slices.ContainsFunc(f.checked, func(p Problem) bool {
			return p.Blocks && strings.Contains(reason, "volume "+p.Subject.Name+" ")
		})
	}
	return len(reasons) > 0 && !slices.ContainsFunc(reasons, other)
}

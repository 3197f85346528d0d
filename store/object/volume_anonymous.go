package object

// The API, the leader and a task's node must agree on which anonymous volumes are kept.

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/datapath"
	"skep/store/labelspec"
)

// AnonymousTargets returns the paths at which a container of spec gets an anonymous volume that may hold data. declared are
// the VOLUMEs of its image.
func AnonymousTargets(spec *swarm.TaskSpec, declared []string) []string {
	isAnonymous := map[string]bool{}
	for _, target := range declared {
		isAnonymous[path.Clean(target)] = true
	}
	for _, m := range MountsOf(spec) {
		isAnonymous[path.Clean(m.Target)] = IsAnonymous(m)
	}
	var options container.HostConfig
	if c := spec.ContainerSpec; c != nil {
		_ = labelspec.Apply(labelspec.Options(c.Labels), &container.Config{}, &options) // the API refuses a wrong label
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(isAnonymous)), func(target string) bool {
		_, inMemory := options.Tmpfs[target]
		holdsData := datapath.InContainer(target) && !inMemory && !strings.Contains(target, "{{")
		return !isAnonymous[target] || !holdsData
	})
}

// IsGivenUp reports whether a value of [labelspec.Anywhere] lists an anonymous volume, by its path or its name.
func IsGivenUp(service, anywhere, target string) bool {
	isListed := labelspec.DataAnywhere(map[string]string{labelspec.Anywhere: anywhere})
	return isListed(target) || isListed(AnonymousName(service, target))
}

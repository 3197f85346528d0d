package compose

import (
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/cli/cli/compose/types"
)

// The build of one service can use the image of another, through additional_contexts or simply in FROM. That image
// must be built first. This file sorts a project's builds accordingly.

const (
	contextFlag   = "--build-context="
	imageScheme   = "docker-image://"
	serviceScheme = "service:"
)

// order returns the builds. A build must come after the builds that it names as contexts, and a cycle among those is
// refused. Where possible, it also comes after the services in its depends_on, whose images it may use in FROM.
func (r *builds) order(services map[string]*types.ServiceConfig, dependsOn map[string][]string) []Build {
	needs := map[string][]string{} // by service, the services whose images its build has as contexts
	for i := range r.list {
		b := &r.list[i]
		needs[b.Service] = r.resolveContexts(b, services)
	}
	var ordered []Build
	// This is a depth-first search. done has no entry for a service before its visit, false during it,
	// and true afterwards. So an entry that is still false when visit returns means a cycle.
	done := map[string]bool{}
	var visit func(name string)
	visit = func(name string) {
		if _, seen := done[name]; seen {
			return
		}
		done[name] = false
		for _, other := range needs[name] {
			visit(other)
			if !done[other] {
				r.rejectInProject(keyPath{"services", name, "build"}, "the images of "+name+" and "+other+" would be built from each other")
			}
		}
		// depends_on orders starts, not builds, so it is skipped where it would form a cycle with the contexts.
		for _, other := range dependsOn[name] {
			if !reachesOpen(other, needs, done, map[string]bool{}) {
				visit(other)
			}
		}
		done[name] = true
		if i := slices.IndexFunc(r.list, func(b Build) bool { return b.Service == name }); i >= 0 {
			ordered = append(ordered, r.list[i])
		}
	}
	// Builds without the cache come first. The others then get the stages that those have just renewed.
	for _, b := range r.list {
		if slices.ContainsFunc(b.Args, func(arg string) bool { return strings.EqualFold(arg, "--no-cache=true") }) {
			visit(b.Service)
		}
	}
	for _, b := range r.list {
		visit(b.Service)
	}
	return ordered
}

// reachesOpen reports whether following the build contexts from a service leads to one whose visit is still in
// progress. Visiting the service now would then look like a cycle. seen has the services that this search has
// passed.
func reachesOpen(name string, needs map[string][]string, done, seen map[string]bool) bool {
	if finished, begun := done[name]; begun || seen[name] {
		return begun && !finished
	}
	seen[name] = true
	return slices.ContainsFunc(needs[name], func(other string) bool { return reachesOpen(other, needs, done, seen) })
}

// resolveContexts returns the other services whose images a build has as contexts. It also rewrites each context
// "service:NAME" in b.Args to that service's image.
func (r *builds) resolveContexts(b *Build, services map[string]*types.ServiceConfig) (needs []string) {
	for i, arg := range b.Args {
		pair, isContext := strings.CutPrefix(arg, contextFlag)
		if !isContext {
			continue
		}
		name, value, _ := strings.Cut(pair, "=")
		other, namesService := strings.CutPrefix(value, serviceScheme)
		image, namesImage := strings.CutPrefix(value, imageScheme)
		switch {
		case namesService && services[other] == nil:
			r.rejectInProject(keyPath{"services", b.Service, "build", "additional_contexts", name}, "the stack has no service "+other+", or its profile is not active")
		case namesService:
			b.Args[i] = contextFlag + name + "=" + imageScheme + services[other].Image
			needs = append(needs, other)
		case namesImage:
			j := slices.IndexFunc(r.list, func(o Build) bool { return sameImage(o.Image, image) })
			isOwnImage := sameImage(b.Image, image) // a build may use its own previous image, which is no cycle
			if j >= 0 && !isOwnImage {
				needs = append(needs, r.list[j].Service)
			}
		}
	}
	return needs
}

func sameImage(a, b string) bool {
	one, oneErr := reference.ParseDockerRef(a)
	other, otherErr := reference.ParseDockerRef(b)
	return oneErr == nil && otherErr == nil && one.String() == other.String()
}

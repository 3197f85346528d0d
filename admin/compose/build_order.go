package compose

import (
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/cli/cli/compose/types"
)

const (
	contextFlag   = "--build-context="
	imageScheme   = "docker-image://"
	serviceScheme = "service:"
)

// builds is the part of a reader that relates the builds to each other.
type builds struct{ *reader }

// order puts each build after those whose images it may use: the images that it names as contexts,
// and those of the services that its own depends on. It gives contexts that name a service its image.
func (r builds) order(services map[string]*types.ServiceConfig) {
	needs := map[string][]string{}
	for i := range r.out.Builds {
		b := &r.out.Builds[i]
		needs[b.service] = r.resolveContexts(b, services)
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
				r.refuse(keyPath{"services", name, "build"}, "the images of "+name+" and "+other+" would be built from each other")
			}
		}
		// depends_on orders starts, not builds, so it is skipped where it would form a cycle with the contexts.
		for _, other := range r.out.dependsOn[name] {
			if !reachesOpen(other, needs, done, map[string]bool{}) {
				visit(other)
			}
		}
		done[name] = true
		if i := slices.IndexFunc(r.out.Builds, func(b Build) bool { return b.service == name }); i >= 0 {
			ordered = append(ordered, r.out.Builds[i])
		}
	}
	for _, b := range r.out.Builds {
		visit(b.service)
	}
	r.out.Builds = ordered
}

// reachesOpen reports whether the contexts of a service's build lead to a service that is being looked at.
func reachesOpen(name string, needs map[string][]string, done, seen map[string]bool) bool {
	if finished, begun := done[name]; begun || seen[name] {
		return begun && !finished
	}
	seen[name] = true
	return slices.ContainsFunc(needs[name], func(other string) bool { return reachesOpen(other, needs, done, seen) })
}

// resolveContexts returns the other services whose images a build has as contexts.
func (r builds) resolveContexts(b *Build, services map[string]*types.ServiceConfig) (needs []string) {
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
			r.refuse(keyPath{"services", b.service, "build", "additional_contexts", name}, "the stack has no service "+other+", or its profile is not active")
		case namesService:
			b.Args[i] = contextFlag + name + "=" + imageScheme + services[other].Image
			needs = append(needs, other)
		case namesImage:
			// A build may begin with the last image of its own name.
			if j := slices.IndexFunc(r.out.Builds, func(o Build) bool { return sameImage(o.Image, image) }); j >= 0 && !sameImage(b.Image, image) {
				needs = append(needs, r.out.Builds[j].service)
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

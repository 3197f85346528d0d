package compose

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"

	"github.com/docker/cli/cli/compose/types"

	"skep/store/warning"
)

// Compose accepts names of services and networks that a swarm refuses. In a swarm, the name with the stack's prefix
// must be one DNS label: no dots, and at most 63 characters. This file renames such services and networks, with a
// warning, and updates the references to them.

var notInLabel = regexp.MustCompile(`[^\w-]`)

// fitted returns name in a form that makes prefix+name a valid DNS label. Other characters become hyphens, and a
// name that is too long is cut and gets a hash. A valid name is returned unchanged.
func fitted(prefix, name string) string {
	const longest, hashed = 63, len("-01234567")
	fit := strings.TrimRight(notInLabel.ReplaceAllString(name, "-"), "-_")
	if room := longest - len(prefix); len(fit) > room && room > hashed {
		fit = fmt.Sprintf("%s-%.4x", fit[:room-hashed], sha256.Sum256([]byte(name)))
	}
	return cmp.Or(fit, name)
}

const (
	renamedText  = "it is renamed to %s, because names in a swarm must have no dots and at most 63 characters"
	collidesText = "names in a swarm cannot have dots, so it would be renamed to %s, which is already used: rename one of the two"
)

// ServiceName returns the name that a service of a file has in the swarm.
func ServiceName(stack, service string) string { return stack + "_" + fitted(stack+"_", service) }

// fitNetworks renames the networks that a swarm would refuse. External networks keep their names.
func fitNetworks(r *report, networks map[string]types.NetworkConfig, prefix string) {
	taken := map[string]bool{}
	for key, n := range networks {
		taken[cmp.Or(n.Name, prefix+key)] = true
	}
	for _, key := range sortedKeys(networks) {
		n, at := networks[key], keyPath{"networks", key}
		fit := prefix + fitted(prefix, key)
		if n.Name != "" {
			fit = fitted("", n.Name)
		}
		switch {
		case n.External.External, fit == cmp.Or(n.Name, prefix+key):
		case taken[fit]:
			r.fail(at, collidesText, fit)
		default:
			r.warn(at, warning.Renamed, renamedText, fit)
			taken[fit] = true
			n.Name = fit
			networks[key] = n
		}
	}
}

// fitServices renames the services that a swarm would refuse, before they are translated. It returns a map from
// each new name to the name in the file.
func fitServices(r *report, services types.Services, prefix string) (written map[string]string) {
	written = map[string]string{}
	taken := map[string]bool{}
	for _, s := range services {
		taken[s.Name] = true
	}
	for i := range services {
		s := &services[i]
		fit := fitted(prefix, s.Name)
		at := keyPath{"services", s.Name}
		switch {
		case fit == s.Name:
		case taken[fit]:
			r.fail(at, collidesText, prefix+fit)
		default:
			r.warn(at, warning.Renamed, renamedText, prefix+fit)
			// Later messages look the position up by the new name.
			r.places.find(at[:1]).add(fit, r.places.find(at))
			taken[fit] = true
			written[fit] = s.Name
			s.Name = fit
		}
	}
	return written
}

// rename applies the renames of [fitServices]. written is its result.
func (e extras) rename(written map[string]string) {
	if len(written) == 0 {
		return
	}
	renamed := map[string]string{}
	for fit, name := range written {
		renamed[name] = fit
		e[fit] = e[name]
		delete(e, name)
	}
	for _, keys := range e {
		renameDependencies(keys, renamed)
	}
}

// renameDependencies puts the new names into the keys depends_on and links of one service. A link keeps the former
// name as its alias.
func renameDependencies(extras map[string]any, renamed map[string]string) {
	if all, ok := pairs(extras["depends_on"]); ok && len(all) > 0 {
		after := map[string]any{}
		for name, condition := range all {
			after[cmp.Or(renamed[name], name)] = condition
		}
		extras["depends_on"] = after
	}
	var links []any
	for _, link := range items(extras["links"]) {
		if name, alias, _ := strings.Cut(text(link), ":"); renamed[name] != "" {
			link = renamed[name] + ":" + cmp.Or(alias, name)
		}
		links = append(links, link)
	}
	if links != nil {
		extras["links"] = links
	}
}

// keepName gives a renamed service its name in the file as a network alias, so that other services still find it.
func keepName(s *types.ServiceConfig, written map[string]string) {
	if name := written[s.Name]; name != "" {
		addAlias(s, name)
	}
}

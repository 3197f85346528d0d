package compose

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"

	"github.com/docker/cli/cli/compose/types"
)

var notInLabel = regexp.MustCompile(`[^\w-]`)

// fitted returns a name that a swarm takes for a service or a network after a prefix: one label of DNS.
// Compose takes dots and any length. A name that fits stays as it is.
func fitted(prefix, name string) string {
	const longest, hashed = 63, len("-01234567")
	fit := strings.TrimRight(notInLabel.ReplaceAllString(name, "-"), "-_")
	if room := longest - len(prefix); len(fit) > room && room > hashed {
		fit = fmt.Sprintf("%s-%.4x", fit[:room-hashed], sha256.Sum256([]byte(name)))
	}
	return cmp.Or(fit, name)
}

const (
	renamedText  = "it is called %s: a swarm takes only names without dots, of at most 63 characters"
	collidesText = "it would be called %s, as another one is, because a swarm takes no dots in a name: rename one of them"
)

// fitNetworks gives another name to each network of the stack's own that a swarm would refuse.
func (r *reader) fitNetworks() {
	networks, prefix := r.out.Config.Networks, r.out.Name+"_"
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
			r.warn(at, renamedText, fit)
			n.Name, taken[fit] = fit, true
			networks[key] = n
		}
	}
}

// fitServices renames the services that a swarm would refuse, before they are translated. It returns
// the file's name for each new one.
func (r *reader) fitServices() (written map[string]string) {
	written, prefix := map[string]string{}, r.out.Name+"_"
	services, taken, renamed := r.out.Config.Services, map[string]bool{}, map[string]string{}
	for _, s := range services {
		taken[s.Name] = true
	}
	for i := range services {
		s := &services[i]
		switch fit, at := fitted(prefix, s.Name), (keyPath{"services", s.Name}); {
		case fit == s.Name:
		case taken[fit]:
			r.fail(at, collidesText, prefix+fit)
		default:
			r.warn(at, renamedText, prefix+fit)
			r.places.find(at[:1]).add(fit, r.places.find(at))
			r.extras[fit], r.addresses[fit] = r.extras[s.Name], r.addresses[s.Name]
			taken[fit], renamed[s.Name], written[fit] = true, fit, s.Name
			s.Name = fit
		}
	}
	if len(renamed) > 0 {
		for _, s := range services {
			renameDependencies(r.extras[s.Name], renamed)
		}
	}
	return written
}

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

// keepName lets the other services find a renamed one by its name in the file.
func keepName(s *types.ServiceConfig, written map[string]string) {
	if name := written[s.Name]; name != "" {
		addAlias(s, name)
	}
}

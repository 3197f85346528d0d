package volumehost

import (
	"iter"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// UsedNames is a worker's request, and a manager's reply.
type UsedNames struct{ Volumes []string }

// NamedByServices returns those of the volumes that a service mounts, or would mount after a rollback.
// For a name with a template it errs towards a match, because a volume that is in use is not removed.
func NamedByServices(services iter.Seq[*object.Service], volumes []string) []string {
	plain := map[string]bool{}
	var patterns []*regexp.Regexp
	for s := range services {
		for _, source := range slices.Concat(sources(&s.Spec), sources(s.PreviousSpec)) {
			if strings.Contains(source, "{{") {
				patterns = append(patterns, pattern(s, source))
			} else {
				plain[source] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(volumes), func(name string) bool {
		return !plain[name] && !slices.ContainsFunc(patterns, func(p *regexp.Regexp) bool { return p.MatchString(name) })
	})
}

// sources returns the names of a spec's volumes, which may be templates.
func sources(spec *swarm.ServiceSpec) (names []string) {
	if spec == nil || spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		if m.Type == mount.TypeVolume && m.Source != "" {
			names = append(names, m.Source)
		}
	}
	return names
}

// pattern matches every name that a template gives for any task of a service. It may match
// more: from the first action that is not a plain field on, it matches anything.
func pattern(s *object.Service, template string) *regexp.Regexp {
	name := regexp.QuoteMeta(s.Spec.Name)
	fields := map[string]string{
		".Service.Name": name, ".Service.ID": regexp.QuoteMeta(s.ID),
		".Task.Name": name + `\..+`, ".Task.Slot": "[0-9a-z]*", ".Task.ID": "[0-9a-z]+",
		".Node.ID": "[0-9a-z]+", ".Node.Hostname": ".*",
	}
	expr := "^"
	for {
		text, rest, found := strings.Cut(template, "{{")
		if !found {
			return regexp.MustCompile(expr + quote(text) + "$")
		}
		action, after, _ := strings.Cut(rest, "}}")
		field, known := fields[strings.TrimSpace(action)]
		if !known {
			return regexp.MustCompile(expr + quote(strings.TrimSpace(text)))
		}
		expr += quote(text) + field
		template = after
	}
}

func quote(text string) string { return regexp.QuoteMeta(strings.ToValidUTF8(text, "?")) }

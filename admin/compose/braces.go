package compose

import (
	"maps"
	"regexp"
	"strings"

	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/cli/cli/compose/types"

	"skep/store/object"
)

// A swarm expands environment variables, host names and mounts as Go templates, as in {{.Task.Slot}}. Compose does
// not, so a Compose file may have braces that are meant for the application, such as a log format. The swarm would
// refuse or change such a value. This file escapes the braces in every value that is not a valid template of the
// swarm.

var (
	// swarmField matches the fields that a template of the swarm can use.
	swarmField = regexp.MustCompile(`\.(Service|Node|Task)\b(\.\w+)*`)
	// quotedBraces matches a template that has already escaped its braces, as in {{"{{"}}.
	quotedBraces = regexp.MustCompile("{{-?\\s*[\"`][^\"`]*{")
)

// protectBraces escapes the braces in all fields that the swarm expands.
func protectBraces(c *types.Config) {
	volumeLabels := map[string]string{} // of all services, because any may mount a volume
	for i := range c.Services {
		s := &c.Services[i]
		maps.Copy(volumeLabels, s.Deploy.Labels)
		scope := sampleScope(s.Deploy.Labels)
		for name, value := range s.Environment {
			if value != nil {
				s.Environment[name] = new(literal(*value, scope))
			}
		}
		s.Hostname = literal(s.Hostname, scope)
		for j := range s.Volumes {
			m := &s.Volumes[j]
			m.Target = literal(m.Target, scope)
			if m.Type == "bind" {
				m.Source = literal(m.Source, scope)
			}
		}
	}
	scope := sampleScope(volumeLabels)
	for _, v := range c.Volumes {
		for _, values := range []map[string]string{v.Labels, v.DriverOpts} {
			for key, value := range values {
				values[key] = literal(value, scope)
			}
		}
	}
}

// sampleScope returns made-up values for the fields of a task whose service has these labels. Templates are tried on
// them.
func sampleScope(labels types.Labels) (s object.Scope) {
	long := strings.Repeat("x", 64) // a template may cut a part out of a value
	s.Service.ID, s.Service.Name, s.Node.ID, s.Node.Hostname = long, long, long, long
	s.Task.ID, s.Task.Name, s.Task.Slot = long, long, long
	s.Node.Platform.Architecture, s.Node.Platform.OS = long, long
	s.Service.Labels = map[string]string{convert.LabelNamespace: long, convert.LabelImage: long}
	maps.Copy(s.Service.Labels, labels)
	return s
}

// literal returns a template that expands to value. If value is a template of the swarm, it is returned unchanged.
func literal(value string, scope object.Scope) string {
	if !strings.Contains(value, "{{") || isSwarmTemplate(value, scope) {
		return value
	}
	return strings.ReplaceAll(value, "{{", `{{"{{"}}`)
}

// isSwarmTemplate reports whether value is meant for the swarm: it uses the swarm's fields or escaped braces, and
// can be expanded.
func isSwarmTemplate(value string, scope object.Scope) bool {
	fields := swarmField.FindAllString(value, -1)
	if len(fields) == 0 && !quotedBraces.MatchString(value) {
		return false
	}
	_, err := scope.ExpandFields(value)
	if err == nil || !strings.Contains(err.Error(), "does more than name fields") {
		return err == nil
	}
	// The template has loops or functions. This code also runs on managers, which must not execute those, so the
	// template counts as the swarm's if each of its fields exists.
	for _, field := range fields {
		if _, err = scope.ExpandFields("{{" + field + "}}"); err != nil {
			return false
		}
	}
	return true
}

package compose

import (
	"maps"
	"regexp"
	"strings"

	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/cli/cli/compose/types"

	"skep/store/object"
)

var (
	// swarmField matches what a template of the swarm can name.
	swarmField = regexp.MustCompile(`\.(Service|Node|Task)\b(\.\w+)*`)
	// quotedBraces matches a template that writes braces itself.
	quotedBraces = regexp.MustCompile("{{-?\\s*[\"`][^\"`]*{")
)

// protectBraces makes braces reach the container as they are written. The swarm reads some fields
// as templates, and Compose does not. A value that is a template of the swarm stays one.
func (r *reader) protectBraces() {
	c := r.out.Config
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
			if m.Target = literal(m.Target, scope); m.Type == "bind" {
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

// sampleScope returns values like those of a task whose service has these labels.
func sampleScope(labels types.Labels) (s object.Scope) {
	long := strings.Repeat("x", 64) // a template may cut a part out of a value
	s.Service.ID, s.Service.Name, s.Node.ID, s.Node.Hostname = long, long, long, long
	s.Task.ID, s.Task.Name, s.Task.Slot = long, long, long
	s.Node.Platform.Architecture, s.Node.Platform.OS = long, long
	s.Service.Labels = map[string]string{convert.LabelNamespace: long, convert.LabelImage: long}
	maps.Copy(s.Service.Labels, labels)
	return s
}

// literal returns a template that gives value, unless value is a template of the swarm.
func literal(value string, scope object.Scope) string {
	if !strings.Contains(value, "{{") || isSwarmTemplate(value, scope) {
		return value
	}
	return strings.ReplaceAll(value, "{{", `{{"{{"}}`)
}

func isSwarmTemplate(value string, scope object.Scope) bool {
	fields := swarmField.FindAllString(value, -1)
	if len(fields) == 0 && !quotedBraces.MatchString(value) {
		return false
	}
	_, err := scope.ExpandFields(value)
	if err == nil || !strings.Contains(err.Error(), "does more than name fields") {
		return err == nil
	}
	// It has loops or functions, which a manager must not run. So its fields decide.
	for _, field := range fields {
		if _, err = scope.ExpandFields("{{" + field + "}}"); err != nil {
			return false
		}
	}
	return true
}

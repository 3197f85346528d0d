package volumehost_test

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/volumehost"
	"skep/store/object"
)

func spec(kind mount.Type, source string) swarm.ServiceSpec {
	return swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: "db"},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: kind, Source: source}}}},
	}
}

func TestNamed_FindsEveryNameThatAServiceCanMount(t *testing.T) {
	volumes := []string{"data", "data-1", "data-22", "db-3", "db.1.abc", "old", "web-3"}
	for name, c := range map[string]struct {
		kind             mount.Type
		source, previous string
		want             []string
	}{
		"plain":         {kind: mount.TypeVolume, source: "data", want: []string{"data"}},
		"anonymous":     {kind: mount.TypeVolume},
		"bind":          {kind: mount.TypeBind, source: "data"},
		"rollback":      {kind: mount.TypeVolume, source: "data", previous: "old", want: []string{"data", "old"}},
		"slot":          {kind: mount.TypeVolume, source: "data-{{.Task.Slot}}", want: []string{"data-1", "data-22"}},
		"service":       {kind: mount.TypeVolume, source: "{{ .Service.Name }}-{{.Task.Slot}}", want: []string{"db-3"}},
		"task":          {kind: mount.TypeVolume, source: "{{.Task.Name}}", want: []string{"db.1.abc"}},
		"other actions": {kind: mount.TypeVolume, source: `data{{if .Task.Slot}}-1{{else}}x{{end}}`, want: []string{"data", "data-1", "data-22"}},
	} {
		s := &object.Service{Service: swarm.Service{Spec: spec(c.kind, c.source)}}
		if c.previous != "" {
			s.PreviousSpec = new(spec(c.kind, c.previous))
		}
		if got := volumehost.NamedByServices(slices.Values([]*object.Service{s}), volumes); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q; want %q", name, got, c.want)
		}
	}
}

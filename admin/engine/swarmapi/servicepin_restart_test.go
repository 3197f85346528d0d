package swarmapi

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
	"github.com/opencontainers/go-digest"

	"skep/admin/engine/pipeline"
	"skep/exec/imagetag"
	"skep/store"
	"skep/store/object"
)

func specWithVersion(version string) swarm.ServiceSpec {
	image := "app:1@" + digest.FromString(version).String()
	return swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "s_app"}, TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}}
}

// The service has run the version "old" since the second 100, and the tag has meant "new" since builtAt.
func TestRule15_ARestartTakesOnlyALaterBuild(t *testing.T) {
	unsent := &object.Release{ID: "s/2", Stack: "s", Role: "admin", Steps: []object.ReleaseStep{{Name: "s_app", Spec: new(specWithVersion("new"))}}}
	for name, tt := range map[string]struct {
		builtAt int64
		release *object.Release
		want    string
	}{
		"built since":                {builtAt: 200, want: "new"},
		"built before a rollback":    {builtAt: 50, want: "old"},
		"built for a failed release": {builtAt: 200, release: unsent, want: "old"},
	} {
		s := store.New()
		tx := store.Begin(s.Snapshot())
		tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat})
		id := store.CreateService(tx, specWithVersion("old"), nil).ID
		if tt.release != nil {
			tx.Create(tt.release)
		}
		command, err := tx.Encode(time.Unix(100, 0))
		if err = errors.Join(err, s.Apply(1, command)); err != nil {
			t.Fatal(err)
		}
		a := &API{ResolveImage: func(context.Context, string, *registry.AuthConfig) (imagetag.Resolution, error) {
			found := imagetag.Resolution{Source: imagetag.Made, At: time.Unix(tt.builtAt, 0)}
			found.Descriptor.Digest = digest.FromString("new")
			return found, nil
		}}
		old, _ := s.Snapshot().Services.Get(id)
		spec := specWithVersion("old")
		spec.TaskTemplate.ForceUpdate++
		a.pinner(s.Snapshot(), old, &spec, nil).settle(t.Context(), pipeline.ImageLookup{})
		if got := SplitImage(&spec).Digest; got != digest.FromString(tt.want) {
			t.Errorf("%s: got %s, want the version %s", name, got, tt.want)
		}
	}
}

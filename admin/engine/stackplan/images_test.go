package stackplan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
	"github.com/opencontainers/go-digest"

	"skep/admin/api"
	"skep/admin/engine/swarmapi"
	"skep/exec/imagetag"
	"skep/store"
	"skep/store/object"
)

// pinned returns the image app:1 in some version.
func pinned(version string) string { return "app:1@" + digest.FromString(version).String() }

func appSpec(image string) swarm.ServiceSpec {
	spec := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}}
	spec.Name, spec.Labels = "s_app", map[string]string{api.ImageLabel: "app:1"}
	return spec
}

// movedSwarm returns a planner for a swarm whose service runs the version "old". The tag has moved to "new" since.
func movedSwarm(t *testing.T) *planner {
	t.Helper()
	s := store.New()
	tx := store.Begin(s.Snapshot())
	tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat})
	store.CreateService(tx, appSpec(pinned("old")), nil)
	command, err := tx.Encode(time.Unix(100, 0))
	if err = errors.Join(err, s.Apply(1, command)); err != nil {
		t.Fatal(err)
	}
	resolve := func(_ context.Context, ref string, _ *registry.AuthConfig) (imagetag.Resolution, error) {
		_, id, _ := strings.Cut(ref, "@")
		found := imagetag.Resolution{Source: imagetag.Made, At: time.Unix(200, 0)}
		found.Descriptor.Digest = digest.FromString(cmp.Or(id, "new"))
		return found, nil
	}
	return &planner{api: &API{Services: &swarmapi.API{ResolveImage: resolve}}, state: s.Snapshot()}
}

func expectPin(t *testing.T, req api.ReleaseRequest, version string, isNamed bool) {
	t.Helper()
	p, specs := movedSwarm(t), []swarm.ServiceSpec{appSpec("docker.io/library/app:1")}
	err := p.pinAll(t.Context(), specs, req)
	if got := specs[0].TaskTemplate.ContainerSpec.Image; err != nil || got != pinned(version) || strings.Contains(fmt.Sprint(p.Notes), "the tag app:1 has moved") != isNamed {
		t.Errorf("got %s, %q, %v; want the version %s", got, p.Notes, err, version)
	}
}

func TestRule7_ImagesBelongToTheirReleaseByID(t *testing.T) {
	expectPin(t, api.ReleaseRequest{Built: []string{"app:1"}, BuiltIDs: map[string]string{"app:1": "own"}}, "own", false)
}

func TestRule12_ATagThatHasMovedIsNamed(t *testing.T) {
	expectPin(t, api.ReleaseRequest{}, "new", true)
	expectPin(t, api.ReleaseRequest{KeepImages: []string{"s_app"}}, "old", false)
}

func TestRule7_ATagThatItsRegistryDoesNotResolveIsWithheld(t *testing.T) {
	for name, tt := range map[string]struct {
		found        imagetag.Resolution
		err          error
		req          api.ReleaseRequest
		wantWithheld bool
	}{
		"resolved":              {},
		"refused":               {found: imagetag.Resolution{Source: imagetag.Stale}, wantWithheld: true},
		"unknown":               {err: errors.New("not found"), wantWithheld: true},
		"built in the swarm":    {found: imagetag.Resolution{Source: imagetag.Made, Unchecked: true}},
		"--resolve-image never": {err: errors.New("not found"), req: api.ReleaseRequest{ResolveImage: api.ResolveNever}},
		"pull_policy: missing":  {err: errors.New("not found"), req: api.ReleaseRequest{KeepImages: []string{"s_app"}}},
	} {
		p := movedSwarm(t)
		tt.found.Descriptor.Digest = digest.FromString("old")
		p.api.Services.ResolveImage = func(context.Context, string, *registry.AuthConfig) (imagetag.Resolution, error) {
			return tt.found, tt.err
		}
		err := p.pinAll(t.Context(), []swarm.ServiceSpec{appSpec("app:1")}, tt.req)
		if err != nil || len(p.Withheld) > 0 != tt.wantWithheld {
			t.Errorf("%s: got %q, %v", name, p.Withheld, err)
		}
	}
}

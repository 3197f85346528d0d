package stackplan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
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
func movedSwarm(t *testing.T, mounts ...mount.Mount) *planner {
	t.Helper()
	s := store.New()
	tx := store.Begin(s.Snapshot())
	tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat})
	spec := appSpec(pinned("old"))
	spec.TaskTemplate.ContainerSpec.Mounts = mounts
	tx.Create(&object.Task{ID: "t", ServiceID: store.CreateService(tx, spec, nil).ID, Slot: 1, RunningSince: 1})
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
	expectPin(t, api.ReleaseRequest{Services: make([]swarm.ServiceSpec, 1), Built: []string{"app:1"}, BuiltIDs: map[string]string{"app:1": "own"}}, "own", false)
}

func TestRule12_ATagThatHasMovedIsNamed(t *testing.T) {
	expectPin(t, api.ReleaseRequest{}, "new", true)
	expectPin(t, api.ReleaseRequest{KeepImages: []string{"s_app"}}, "old", false)
}

func TestRule12_ADataStoreWithDataKeepsItsImage(t *testing.T) {
	volume := mount.Mount{Type: mount.TypeVolume, Source: "pg", Target: "/rows"}
	config := mount.Mount{Type: mount.TypeBind, Source: "/srv/pg.conf", Target: "/pg.conf", ReadOnly: true}
	for name, tt := range map[string]struct {
		mount        mount.Mount
		port, image  string
		req          api.ReleaseRequest
		registryDown bool
		want         string
		wantWarning  bool
	}{
		"a database":           {mount: volume, port: "5432/tcp", want: pinned("old"), wantWarning: true},
		"without its registry": {mount: volume, port: "5432/tcp", registryDown: true, want: pinned("old")},
		"without data":         {mount: config, port: "5432/tcp", want: pinned("new")},
		"an application":       {mount: volume, port: "8080/tcp", want: pinned("new")},
		"pull_policy: always":  {mount: volume, port: "5432/tcp", req: api.ReleaseRequest{PullImages: []string{"s_app"}}, want: pinned("new")},
		"built":                {mount: volume, port: "5432/tcp", req: api.ReleaseRequest{Built: []string{"app:1"}, Services: make([]swarm.ServiceSpec, 1)}, want: pinned("new")},
		"another tag":          {mount: volume, port: "5432/tcp", image: "app:2", want: strings.Replace(pinned("new"), ":1", ":2", 1)},
		"a digest":             {mount: volume, port: "5432/tcp", image: pinned("named"), want: pinned("named")},
	} {
		p := movedSwarm(t, tt.mount)
		p.api.Services.ExposedPorts = func(context.Context, string, *registry.AuthConfig) ([]string, error) { return []string{tt.port}, nil }
		if tt.registryDown {
			p.api.Services.ResolveImage = func(context.Context, string, *registry.AuthConfig) (imagetag.Resolution, error) {
				return imagetag.Resolution{}, errors.New("unreachable")
			}
		}
		specs := []swarm.ServiceSpec{appSpec(cmp.Or(tt.image, "app:1"))}
		err := p.pinAll(t.Context(), specs, tt.req)
		got, hasWarning := specs[0].TaskTemplate.ContainerSpec.Image, strings.Contains(fmt.Sprint(p.Warnings), "keeps its image")
		if err != nil || got != tt.want || hasWarning != tt.wantWarning || len(p.Withheld) > 0 {
			t.Errorf("%s: got %s, %q, %q, %v", name, got, p.Warnings, p.Withheld, err)
		}
	}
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

func TestRule7_AMountedImageBelongsToTheRelease(t *testing.T) {
	for want, req := range map[string]api.ReleaseRequest{"new": {}, "old": {KeepImages: []string{"s_app"}}} {
		p := movedSwarm(t, mount.Mount{Type: mount.TypeImage, Source: pinned("old"), Target: "/m"})
		specs := []swarm.ServiceSpec{appSpec("app:1")}
		specs[0].TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeImage, Source: "app:1", Target: "/m"}}
		err := p.pinAll(t.Context(), specs, req)
		if got := object.MountedImages(&specs[0].TaskTemplate); err != nil || got[0] != pinned(want) {
			t.Errorf("got %s, %v, want the %s image", got, err, want)
		}
	}
}

func TestPreview_DoesNotLookUpAnImageThatWouldBeBuilt(t *testing.T) {
	for service, want := range map[string]string{"s_app": pinned("old"), "s_new": "app:1"} {
		p := movedSwarm(t)
		p.api.Services.ResolveImage = func(context.Context, string, *registry.AuthConfig) (imagetag.Resolution, error) {
			return imagetag.Resolution{}, errors.New("looked up")
		}
		specs := []swarm.ServiceSpec{appSpec("app:1")}
		specs[0].Name = service
		err := p.pinAll(t.Context(), specs, api.ReleaseRequest{Built: []string{"app:1"}})
		if got := specs[0].TaskTemplate.ContainerSpec.Image; err != nil || got != want || len(p.Warnings)+len(p.Withheld) > 0 {
			t.Errorf("%s: got %s, %q, %q, %v", service, got, p.Warnings, p.Withheld, err)
		}
	}
}

package swarmapi

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
	"github.com/opencontainers/go-digest"

	"skep/exec/imagetag"
	"skep/store"
	"skep/store/object"
)

// TestPinner_FollowsTheManual is the second table of docs/image-tags.md.
func TestPinner_FollowsTheManual(t *testing.T) {
	deployed := time.Now()
	running, other := "app:1@"+digest.FromString("running").String(), "app:1@"+digest.FromString("other").String()
	found := func(source imagetag.Source, since time.Duration) *imagetag.Resolution {
		r := &imagetag.Resolution{Source: source, At: deployed.Add(since)}
		if r.Descriptor.Digest = digest.FromString("other"); source == imagetag.Stale {
			r.Warning = "no answer"
		}
		return r
	}
	unchecked := func(since time.Duration, runsPulled bool) *imagetag.Resolution {
		r := found(imagetag.Made, since)
		r.Unchecked, r.Pulled = true, runsPulled
		return r
	}
	const client29 = "rollback=none"
	for _, tt := range []struct {
		name, was, sent, query string
		found                  *imagetag.Resolution // nil is an error
		lookedUp, forced       bool
		want, warning          string
	}{
		{name: "the registry answers", was: running, sent: other, found: found(imagetag.Registry, 0), lookedUp: true, want: other},
		{name: "stale for a new service", sent: other, found: found(imagetag.Stale, -1), lookedUp: true, want: other, warning: "no answer"},
		{name: "stale", was: running, sent: other, found: found(imagetag.Stale, -1), lookedUp: true, want: running, warning: "keeps the image"},
		{name: "pushed since", was: running, sent: other, found: found(imagetag.Stale, 1), lookedUp: true, want: other, warning: "no answer"},
		{name: "an old build and no registry", was: running, sent: other, found: unchecked(-1, true), lookedUp: true, want: running, warning: "keeps the image"},
		{name: "a new build and no registry", was: running, sent: other, found: unchecked(1, true), lookedUp: true, want: other},
		{name: "only builds and no registry", was: running, sent: other, found: unchecked(0, false), lookedUp: true, want: other},
		{name: "the user's digest", was: running, sent: other, found: found(imagetag.Stale, -1), want: other},
		{name: "the client found nothing", was: running, sent: "app:1", want: running, warning: "keeps the image"},
		{name: "no digest is wanted", was: running, sent: "app:1", found: found(imagetag.Registry, 0), want: "app:1"},
		{name: "built earlier", was: running, sent: other, found: found(imagetag.Made, -1), lookedUp: true, want: other, warning: "is older"},
		{name: "forced after a build", was: running, sent: running, found: found(imagetag.Made, 1), forced: true, want: other},
		{name: "forced with an earlier build", was: running, sent: running, found: found(imagetag.Made, -1), forced: true, want: running},
		{name: "forced after a push", was: running, sent: running, found: found(imagetag.Registry, 0), forced: true, want: running, warning: "--image app:1"},
		{name: "scaled after a build", was: running, sent: running, query: client29, found: found(imagetag.Made, 1), want: running},
		{name: "client 29", was: running, sent: "app:1", query: client29, found: found(imagetag.Registry, 0), want: other},
		{name: "client 29, stale", was: running, sent: "app:1", query: client29, found: found(imagetag.Stale, -1), want: running, warning: "keeps the image"},
		{name: "client 29, unknown tag", was: running, sent: "app:2", query: client29, want: "app:2", warning: "unable to pin"},
		{name: "client 29, not pinned", was: "app:1", sent: "app:1", query: client29, want: "app:1", warning: "nothing has changed"},
	} {
		a := &API{
			TaggedAt: func(context.Context, string) time.Time { return deployed },
			ResolveImage: func(context.Context, string, *registry.AuthConfig) (imagetag.Resolution, error) {
				if tt.found == nil {
					return imagetag.Resolution{}, errors.New("not found")
				}
				return *tt.found, nil
			},
		}
		var old *object.Service
		if tt.was != "" {
			old = &object.Service{}
			old.UpdatedAt, old.Spec.TaskTemplate.ContainerSpec = deployed, &swarm.ContainerSpec{Image: tt.was}
		}
		spec := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: tt.sent}}}
		if tt.forced {
			spec.TaskTemplate.ForceUpdate++
		}
		if tt.lookedUp {
			a.lookups.add("docker.io/library/app:1", *tt.found)
		}
		warning := strings.Join(a.pinner(store.New().Snapshot(), old, &spec, nil).settle(t.Context(), imageLookup(httptest.NewRequest(http.MethodPost, "/?"+tt.query, nil))).Texts(), "\n")
		if got := spec.TaskTemplate.ContainerSpec.Image; got != tt.want || (warning == "") != (tt.warning == "") || !strings.Contains(warning, tt.warning) {
			t.Errorf("%s: %s, %q; want %s, %q", tt.name, got, warning, tt.want, tt.warning)
		}
	}
}

func TestDistribution_PassesOnARefusalAndTheNextRequestIsStillPinned(t *testing.T) {
	old, pushed := digest.FromString("old"), digest.FromString("pushed")
	refusal := errors.New("pull access denied")
	a := &API{ResolveImage: func(_ context.Context, _ string, auth *registry.AuthConfig) (r imagetag.Resolution, _ error) {
		r.Descriptor.Digest = pushed
		if auth == nil || auth.Password == "" {
			r = imagetag.Resolution{Source: imagetag.Stale, Refusal: refusal, Warning: "denied"}
			r.Descriptor.Digest = old
		}
		return r, nil
	}}
	for _, tt := range []struct {
		login *registry.AuthConfig
		want  digest.Digest
	}{{login: nil, want: old}, {login: &registry.AuthConfig{Password: "p"}, want: pushed}} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.SetPathValue("name", "app:1/json")
		if err := a.distribution(httptest.NewRecorder(), r); !errors.Is(err, refusal) {
			t.Errorf("the lookup returned %v", err)
		}
		spec := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "app:1"}}}
		a.pinner(store.New().Snapshot(), nil, &spec, tt.login).settle(t.Context(), imageLookup(httptest.NewRequest(http.MethodPost, "/", nil))).Texts()
		if got := spec.TaskTemplate.ContainerSpec.Image; got != "app:1@"+tt.want.String() {
			t.Errorf("with the login %v: got %s", tt.login, got)
		}
	}
}

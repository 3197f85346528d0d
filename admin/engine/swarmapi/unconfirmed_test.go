package swarmapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"
	"github.com/opencontainers/go-digest"

	"skep/admin/problems"
	"skep/exec/imagetag"
	"skep/store"
	"skep/store/object"
)

func TestUnconfirmedImage_IsAProblemUntilTheRegistryAnswers(t *testing.T) {
	var found imagetag.Resolution
	a := &API{ResolveImage: func(context.Context, string, *registry.AuthConfig) (imagetag.Resolution, error) { return found, nil }}
	var old *object.Service
	for _, tt := range []struct {
		name, means, sent string
		source            imagetag.Source
		lookedUp, want    bool
	}{
		{"created from a copy", "a", "a", imagetag.Stale, true, true},
		{"deployed without a lookup", "a", "a", imagetag.Stale, false, true},
		{"the registry has a newer one", "b", "a", imagetag.Registry, false, true},
		{"the registry confirms it", "a", "a", imagetag.Registry, true, false},
		{"the registry is away again", "a", "a", imagetag.Stale, true, false},
		{"built", "c", "c", imagetag.Made, true, false},
	} {
		found = imagetag.Resolution{Source: tt.source, Warning: "no answer"}
		found.Descriptor.Digest = digest.FromString(tt.means)
		if tt.lookedUp {
			a.lookups.add("app:1", found)
		}
		s := swarm.Service{ServiceStatus: &swarm.ServiceStatus{RunningTasks: 1}}
		s.Spec.Labels = map[string]string{}
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "app:1@" + digest.FromString(tt.sent).String()}
		a.pinner(store.New().Snapshot(), old, &s.Spec, nil).settle(t.Context(), imageLookup(httptest.NewRequest(http.MethodPost, "/", nil)))
		all := problems.Find(problems.Facts{Services: []swarm.Service{s}})
		if got := slices.ContainsFunc(all, func(p problems.Problem) bool {
			return strings.Contains(p.Hint, "--image app:1 ") && slices.Contains(p.Details, "no answer")
		}); got != tt.want {
			t.Errorf("%s: the problems are %v", tt.name, all)
		}
		old = &object.Service{Service: s}
	}
}

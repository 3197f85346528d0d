package engine_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/exec/containers"
	"skep/exec/tasks"
	"skep/store"
	"skep/store/needs"
	"skep/store/object"
	"skep/store/object/fieldtest"
)

const ordinaryService = `{"TaskTemplate":{"ContainerSpec":{"Image":"nginx@sha256:0000000000000000000000000000000000000000000000000000000000000000"}}}`

// Everything that a service's spec can say reaches its containers or the managers
// that run it, or is refused by name: of a new service, and when one is changed.
// What containers make of their part is shown in exec/containers.
func TestFields_Service(t *testing.T) {
	needs.Slow(t)
	m := initialised(t)
	m.store.Write(t, func(tx *store.Tx) {
		secret, config, front := new(object.Secret), new(object.Config), new(object.Network)
		secret.ID, secret.Spec.Name, secret.Spec.Data = "secret1", "key", []byte("x")
		config.ID, config.Spec.Name, config.Spec.Data = "config1", "conf", []byte("x")
		front.ID, front.Spec.Name = "front1", "front"
		tx.Create(secret)
		tx.Create(config)
		tx.Create(front)
	})
	name := number()
	for _, updates := range []bool{false, true} {
		t.Run(map[bool]string{false: "new", true: "changed"}[updates], func(t *testing.T) {
			s := &serviceWorld{manager: m, name: name, updates: updates}
			m.store.Write(t, func(tx *store.Tx) { // names and ports are free again
				for old := range m.store.Snapshot().Services.All() {
					tx.Delete(old)
				}
			})
			everyField[swarm.ServiceSpec](t, "fieldsservice…_test.go", slices.Concat(serviceFields(s), taskFields(s), containerFields(s), mountFields(s)))
		})
	}
}

type serviceWorld struct {
	*manager
	name func() string
	// updates says that a row's request is not for a new service, but changes one.
	updates bool
}

// ask sends a row's request, for a service of a name of its own, and returns where
// the service is to be found.
func (s *serviceWorld) ask(t *testing.T, f field) (id string, status int, answer string) {
	t.Helper()
	given := merged(t, `{"Name":"`+s.name()+`"}`, merged(t, ordinaryService, f.set))
	if !s.updates {
		status, _, answer = s.call(t, http.MethodPost, "/services/create", given)
		var made swarm.ServiceCreateResponse
		if err := json.Unmarshal([]byte(answer), &made); err != nil {
			t.Fatal(err)
		}
		return made.ID, status, answer
	}
	var spec struct {
		Name string
		Mode json.RawMessage `json:",omitempty"`
	}
	if err := json.Unmarshal([]byte(given), &spec); err != nil {
		t.Fatal(err)
	}
	before, err := json.Marshal(spec) // neither can be changed
	if err != nil {
		t.Fatal(err)
	}
	var made swarm.ServiceCreateResponse
	s.ok(t, http.MethodPost, "/services/create", merged(t, ordinaryService, string(before)), &made)
	var old swarm.Service
	s.ok(t, http.MethodGet, "/services/"+made.ID, "", &old)
	status, _, answer = s.call(t, http.MethodPost, fmt.Sprintf("/services/%s/update?version=%d", made.ID, old.Version.Index), given)
	return made.ID, status, answer
}

// has is the service that a row asks for.
func (s *serviceWorld) has(t *testing.T, f field) *object.Service {
	t.Helper()
	id, status, answer := s.ask(t, f)
	if status >= 300 {
		t.Fatalf("got %d %s", status, answer)
	}
	service, ok := s.store.Snapshot().Services.Get(id)
	if !ok {
		t.Fatal("there is no service")
	}
	return service
}

func (s *serviceWorld) refused(text string) outcome {
	return func(t *testing.T, f field) {
		t.Helper()
		_, status, answer := s.ask(t, f)
		wantRefusal(t, status, answer, text)
	}
}

// told is for what is the client's own affair: it can read it again.
func (s *serviceWorld) told(string) outcome { return s.keeps }

// manages is for what managers do: the value is where they read it, and a test of
// theirs, which says the word, shows what they make of it.
func (s *serviceWorld) manages(file, word string) outcome {
	return func(t *testing.T, f field) {
		t.Helper()
		s.keeps(t, f)
		shownIn(file, word)(t, f)
	}
}

func (s *serviceWorld) keeps(t *testing.T, f field) {
	t.Helper()
	b, err := json.Marshal(s.has(t, f).Spec)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := fieldtest.Values(t, b, f.path), fieldtest.Values(t, []byte(f.set), f.path); !reflect.DeepEqual(got, want) {
		t.Errorf("service has %v, want %v", got, want)
	}
}

// runs looks at the container that a node makes for a task.
func (s *serviceWorld) runs(parts ...string) outcome {
	return func(t *testing.T, f field) {
		t.Helper()
		service, snap := s.has(t, f), s.store.Snapshot()
		revision, ok := snap.Revisions.Get(object.RevisionKey(service.ID, service.SpecVersion))
		if !ok {
			t.Fatal("there is no revision")
		}
		a := &object.Assignment{
			Task: &object.Task{ID: "task1", ServiceID: service.ID, Slot: 1, NodeID: "n1"}, Revision: revision,
			Secrets: slices.Collect(snap.Secrets.All()), Configs: slices.Collect(snap.Configs.All()),
		}
		made := new(madeContainer)
		c, err := (&tasks.Executor{Containers: made, Images: hereImages{}, Logger: slog.New(slog.DiscardHandler)}).Controller(a)
		if err == nil {
			err = c.Prepare(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		says(t, made, parts...)
	}
}

// madeContainer is a node's containers: it notes what it is to make.
type madeContainer struct {
	tasks.Containers `json:"-"`
	Request          container.CreateRequest
	Extra            containers.Extra
}

func (m *madeContainer) CreateWith(_ context.Context, _ string, req container.CreateRequest, x containers.Extra) (container.CreateResponse, error) {
	m.Request, m.Extra = req, x
	return container.CreateResponse{}, nil
}

func (*madeContainer) Inspect(context.Context, string, bool) (container.InspectResponse, error) {
	return container.InspectResponse{}, errdefs.ErrNotFound
}

// hereImages has every image.
type hereImages struct{ tasks.Images }

func (hereImages) Complete(string) bool { return true }

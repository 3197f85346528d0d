package pool

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/api/types/volume"

	"skep/admin"
	"skep/admin/engine"
	"skep/admin/engine/eventlog"
	"skep/admin/engine/hostapi"
	"skep/admin/engine/imageapi"
	"skep/admin/engine/networkapi"
	"skep/admin/engine/poolapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmapi"
	"skep/store"
)

// The backends of a node with one container, box. A call of any other method panics.
type (
	member struct {
		swarmapi.Swarm
		state store.Proposer
	}
	oneContainer struct{ hostapi.Containers }
	noImages     struct{ imageapi.Images }
	noVolumes    struct{ hostapi.Volumes }
	noNetworks   struct{ networkapi.Networks }
	machine      struct{ hostapi.Host }
	taskLogs     = hostapi.TaskLogs
	noLogs       struct{ taskLogs }
	unsealed     struct{ admin.Sealer }
)

func (member) Info(context.Context) swarm.Info                        { return swarm.Info{NodeID: "a"} }
func (m member) Store(context.Context) (store.Proposer, error)        { return m.state, nil }
func (m member) Replica() (*store.Snapshot, error)                    { return m.state.Snapshot(), nil }
func (noImages) List(context.Context) ([]image.Summary, error)        { return nil, nil }
func (noVolumes) List(context.Context, bool) ([]volume.Volume, error) { return nil, nil }
func (noNetworks) List(context.Context) ([]network.Inspect, error)    { return nil, nil }
func (machine) Info(context.Context) (system.Info, error)             { return system.Info{}, nil }
func (unsealed) Seal(_ string, b []byte) []byte                       { return b }
func (unsealed) Open(_ string, b []byte) ([]byte, error)              { return b, nil }
func (oneContainer) Kill(context.Context, string, string) error       { return nil }

func (oneContainer) List(context.Context, bool, bool) ([]container.Summary, error) {
	return []container.Summary{{ID: "1234", Names: []string{"/box"}}}, nil
}

func (oneContainer) Inspect(context.Context, string, bool) (container.InspectResponse, error) {
	return container.InspectResponse{ID: "1234", Name: "/box", HostConfig: &container.HostConfig{}}, nil
}

func (oneContainer) Create(context.Context, string, container.CreateRequest) (container.CreateResponse, error) {
	return container.CreateResponse{ID: "5678"}, nil
}

// newPool returns a pool of one node, and the directory of its audit log. option is a key of the
// node file that is true.
func newPool(t *testing.T, option string, changes ...func(*engine.Config)) (*Pool, string) {
	t.Helper()
	dir, logger, server := t.TempDir(), slog.New(slog.DiscardHandler), httptest.NewUnstartedServer(nil)
	c := engine.Config{
		Swarm: member{state: swarmOf(t, "a")}, Containers: oneContainer{}, Images: noImages{}, Volumes: noVolumes{}, Networks: noNetworks{},
		TaskLogs: noLogs{}, Host: machine{}, Events: eventlog.NewJournal(), Logger: logger, LocalExecOnly: option == "local_exec_only",
		Connect: func(context.Context, string) (net.Conn, error) {
			return net.Dial("tcp", server.Listener.Addr().String())
		},
	}
	for _, change := range changes {
		change(&c)
	}
	api := must(engine.New(c))
	audit := must(admin.OpenAudit(dir, unsealed{}))
	t.Cleanup(func() { _ = audit.Close() })
	p := must(New(Config{API: api, Audit: audit, Exclude: option == "exclude", Logger: logger}))
	server.Config.Handler = http.StripPrefix(remote.PoolPath, p.ForManagers)
	server.Start()
	t.Cleanup(server.Close)
	return p, dir
}

// ask sends "METHOD PATH BODY" and returns "STATUS BODY".
func ask(ctx context.Context, p *Pool, role admin.Role, line string) string {
	words, w := append(strings.Fields(line), ""), httptest.NewRecorder()
	r := httptest.NewRequestWithContext(admin.WithPrincipal(ctx, admin.Principal{Name: "ada", Role: role}), words[0], words[1], strings.NewReader(words[2]))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Skep-Role", "admin") // a client's own claim counts for nothing
	p.ForClients.ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", w.Body)
}

const hostMount = `{"Image":"i","HostConfig":{"Binds":["/srv:/srv"]}}`

func TestPool_KeepsRolesAndTheRulesOfNodes(t *testing.T) {
	for _, tt := range []struct {
		option        string
		role          admin.Role
		request, want string
	}{
		{"", admin.Viewer, "GET /containers/json", `"/a/box"`},
		{"", admin.Nobody, "GET /containers/json", "403 "},
		{"", admin.Viewer, "POST /containers/box/kill", "403 "},
		{"", admin.Operator, "POST /v1.40/containers/a/box/kill", "204 "},
		{"", admin.Operator, `POST /containers/box/exec {"Cmd":["sh"]}`, "403 "},
		{"", admin.Operator, "POST /containers/create " + hostMount, "gives access to the host"},
		{"", admin.Operator, "DELETE /containers/a/box?link=1", "501 "},
		{"", admin.Admin, "POST /containers/create " + hostMount, "201 "},
		{"", admin.Operator, `POST /volumes/create {"Name":"a/v","DriverOpts":{"o":"bind"}}`, "gives access to the host"},
		{"local_exec_only", admin.Admin, `POST /containers/box/exec {"Cmd":["sh"]}`, "local_exec_only"},
		{"local_exec_only", admin.Admin, "PUT /containers/box/archive?path=/", "local_exec_only"},
		{"local_exec_only", admin.Admin, "GET /containers/box/export", "local_exec_only"},
		{"local_exec_only", admin.Admin, "POST /commit?container=box", "local_exec_only"},
		{"local_exec_only", admin.Admin, `POST /containers/create {"Image":"i","HostConfig":{"PidMode":"container:box"}}`, "local_exec_only"},
		{"local_exec_only", admin.Operator, `POST /containers/create {"Image":"i"}`, "201 "},
		{"", admin.Operator, "POST /containers/create " + `{"Image":"i","HostConfig":{"NetworkMode":"container:box"}}`, "gives access to the host"},
		{"", admin.Operator, "POST /containers/box/resize?h=1&w=1", "403 "},
		{"exclude", admin.Admin, "GET /containers/json", "pool.exclude"},
		{"exclude", admin.Admin, "POST /containers/box/kill", "pool.exclude"},
	} {
		p, _ := newPool(t, tt.option)
		if got := ask(t.Context(), p, tt.role, tt.request); !strings.Contains(got, tt.want) {
			t.Errorf("%+v: %s", tt, got)
		}
	}
}

func TestPool_ManagerAndNodeRecordTheClient(t *testing.T) {
	p, dir := newPool(t, "")
	ask(t.Context(), p, admin.Operator, "POST /containers/box/kill")
	var got []string
	must(0, admin.ReadAudit(dir, unsealed{}, func(r admin.Record) error {
		got = append(got, fmt.Sprintf("%s|%s|%s|%s|%d", r.Principal, r.Detail, r.Role, r.Object, r.Status))
		return nil
	}))
	if want := "[manager a|ada (operator)|operator|1234|204 ada||operator|box|204]"; fmt.Sprint(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPool_ReschedulesWithTheRoleOfTheCreator(t *testing.T) {
	for role, allowed := range map[string]bool{"admin": true, "operator": false} {
		p, _ := newPool(t, "")
		ctx := asRescheduler(t.Context(), admin.Operator)
		rec := &poolapi.Record{ID: "id", Name: "moved", Request: []byte(hostMount), Minor: 44, Role: role, Current: at("gone", "x")}
		err := p.apply(ctx, nil, rec, step{replace: true}, func() (poolapi.View, error) { return p.nodes.Survey(ctx, nil) })
		if (err == nil) != allowed || (rec.Current == at("a", "5678")) != allowed {
			t.Errorf("%s: %v, %+v", role, err, rec.Current)
		}
	}
}

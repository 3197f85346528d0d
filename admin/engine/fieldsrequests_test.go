package engine_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"gopkg.in/yaml.v3"

	"skep/store/object"
	"skep/store/object/fieldtest"
)

// requests are those by which clients make and change things, with all that each
// can say, as the newest version of the API describes them: "POST /x/create name".
// A body is one thing here.
func requests(t *testing.T) []string {
	t.Helper()
	dir, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{.Dir}}", "github.com/moby/moby/api").Output()
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), "swagger.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var api struct {
		Paths map[string]map[string]struct {
			Parameters []struct{ Name, In string }
		}
	}
	if err := yaml.Unmarshal(text, &api); err != nil {
		t.Fatal(err)
	}
	ours := regexp.MustCompile(`^/(containers|services|networks|volumes|secrets|configs|nodes|swarm)/.*(create|update|connect|init|join|exec)$|^/volumes/{name}$`)
	var all []string
	for path, methods := range api.Paths {
		for method, op := range methods {
			if !ours.MatchString(path) || method != "post" && method != "put" {
				continue
			}
			for _, p := range op.Parameters {
				switch p.In {
				case "body":
					all = append(all, strings.ToUpper(method)+" "+path+" body")
				case "query", "header":
					all = append(all, strings.ToUpper(method)+" "+path+" "+p.Name)
				}
			}
		}
	}
	return all
}

// Everything that the requests can say in other places than their bodies has its
// effect, too; and each body has a table.
func TestFields_Requests(t *testing.T) {
	const (
		specs   = "admin/engine/fieldsspec_test.go"
		swarms  = "admin/engine/fieldsinit_test.go"
		service = "admin/engine/fieldsservice_test.go"
		node    = "exec/containers/fieldsendpoint_test.go"
	)
	table := map[string]func(t *testing.T){
		"POST /containers/create body":                table("exec/containers/fields_test.go", "container.CreateRequest"),
		"POST /containers/create name":                namedContainer,
		"POST /containers/create platform":            TestCreate_RefusesAnImageOfAnotherPlatform,
		"POST /containers/{id}/exec body":             table("exec/containers/fieldsexec_test.go", "container.ExecCreateRequest"),
		"POST /containers/{id}/update body":           table("exec/runspec/update_test.go", "container.UpdateConfig"),
		"PUT /volumes/{name} body":                    unbuilt("PUT /volumes/x", "updating volumes is not supported"),
		"PUT /volumes/{name} version":                 unbuilt("PUT /volumes/x?version=1", "updating volumes is not supported"),
		"POST /volumes/create body":                   volumeBody,
		"POST /networks/create body":                  table("admin/engine/fieldsnetwork_test.go", "network.CreateRequest"),
		"POST /networks/{id}/connect body":            table(node, "network.ConnectRequest"),
		"POST /networks/{id}/disconnect body":         table("admin/engine/dockernetwork_test.go", "network disconnect"),
		"POST /secrets/create body":                   table(specs, "swarm.SecretSpec"),
		"POST /secrets/{id}/update body":              table(specs, "swarm.SecretSpec"),
		"POST /secrets/{id}/update version":           sequence("secrets"),
		"POST /configs/create body":                   table(specs, "swarm.ConfigSpec"),
		"POST /configs/{id}/update body":              table(specs, "swarm.ConfigSpec"),
		"POST /configs/{id}/update version":           sequence("configs"),
		"POST /nodes/{id}/update body":                table(specs, "swarm.NodeSpec"),
		"POST /nodes/{id}/update version":             sequence("nodes"),
		"POST /swarm/init body":                       table(swarms, "swarm.InitRequest"),
		"POST /swarm/join body":                       table(swarms, "swarm.JoinRequest"),
		"POST /swarm/update body":                     table(swarms, "swarm.Spec"),
		"POST /swarm/update version":                  sequence("swarm"),
		"POST /swarm/update rotateWorkerToken":        rotates("&rotateWorkerToken=true", func(c *object.Cluster) string { return c.JoinTokens.Worker }),
		"POST /swarm/update rotateManagerToken":       rotates("&rotateManagerToken=true", func(c *object.Cluster) string { return c.JoinTokens.Manager }),
		"POST /swarm/update rotateManagerUnlockKey":   TestUnlockKey_FollowsTheSpec,
		"POST /services/create body":                  table(service, "swarm.ServiceSpec"),
		"POST /services/create X-Registry-Auth":       serviceCredentials,
		"POST /services/{id}/update body":             table(service, "swarm.ServiceSpec"),
		"POST /services/{id}/update version":          sequence("services"),
		"POST /services/{id}/update X-Registry-Auth":  serviceCredentials,
		"POST /services/{id}/update registryAuthFrom": serviceCredentials,
		"POST /services/{id}/update rollback":         rolledBack,
	}
	all := requests(t)
	for _, r := range all {
		if table[r] == nil {
			t.Errorf("%s has no row: implement it or refuse it by name, and add a row to admin/engine/fieldsrequests_test.go", r)
		}
	}
	for r, becomes := range table {
		if !slices.Contains(all, r) {
			t.Errorf("there is a row for %s, which the API does not have", r)
		}
		t.Run(r, becomes)
	}
}

// table is for bodies: a test goes through their fields.
func table(file, kind string) func(t *testing.T) {
	return func(t *testing.T) {
		t.Helper()
		shownIn(file, kind)(t, field{})
	}
}

func unbuilt(request, text string) func(t *testing.T) {
	return func(t *testing.T) {
		t.Helper()
		if status, answer := newNode(t).call(t, request, `{}`); status != http.StatusNotImplemented || !strings.Contains(answer, text) {
			t.Errorf("got %d %s", status, answer)
		}
	}
}

// volumeBody refuses swarm volumes; a node's have a table.
func volumeBody(t *testing.T) {
	t.Helper()
	table("exec/containers/fieldsendpoint_test.go", "volume.CreateRequest")(t)
	status, answer := newNode(t).call(t, "POST /volumes/create", `{"Name":"x","ClusterVolumeSpec":{"Group":"x"}}`)
	wantRefusal(t, status, answer, "cluster volumes are not supported")
}

func namedContainer(t *testing.T) {
	t.Helper()
	n := newNode(t)
	if status, answer := n.call(t, "POST /containers/create?name=box", `{"Image":"base"}`); status != http.StatusCreated {
		t.Fatal(answer)
	}
	if n.all[0].name != "box" {
		t.Errorf("container is called %s", n.all[0].name)
	}
}

// sequence wants a change of something that has changed since to be refused.
func sequence(kind string) func(t *testing.T) {
	return func(t *testing.T) {
		t.Helper()
		m := initialised(t)
		m.addNode(t, "w", "worker")
		body, path := `{"Name":"x","Data":"eA==","Role":"worker","Availability":"active"}`, "/"+kind+"/id-w"
		switch kind {
		case "swarm":
			body, path = `{"Name":"default"}`, "/swarm"
		case "services":
			body = merged(t, ordinaryService, `{"Name":"x"}`)
			fallthrough
		case "secrets", "configs":
			var made struct{ ID string }
			m.ok(t, http.MethodPost, "/"+kind+"/create", body, &made)
			path = "/" + kind + "/" + made.ID
		}
		for version, want := range map[string]string{"?version=99999": "update out of sequence", "": "version ''"} {
			if status, _, answer := m.call(t, http.MethodPost, path+"/update"+version, body); status < 400 || !strings.Contains(answer, want) {
				t.Errorf("%s: got %d %s, want %q", version, status, answer, want)
			}
		}
	}
}

func rotates(query string, token func(*object.Cluster) string) func(t *testing.T) {
	return func(t *testing.T) {
		t.Helper()
		m := initialised(t)
		old := m.store.Snapshot().Cluster()
		m.ok(t, http.MethodPost, fmt.Sprintf("/swarm/update?version=%d%s", old.Version.Index, query), `{"Name":"default"}`, nil)
		if now := token(m.store.Snapshot().Cluster()); now == token(old) {
			t.Errorf("the token is %s as before", now)
		}
	}
}

// serviceCredentials are the newest that were sent, or those before them if that is
// asked for.
func serviceCredentials(t *testing.T) {
	t.Helper()
	m := initialised(t)
	c := m.client(t)
	spec := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "base"}}}
	spec.Name = "web"
	as := func(user string) string {
		return base64.URLEncoding.EncodeToString([]byte(`{"username":"` + user + `"}`))
	}
	made, err := c.ServiceCreate(t.Context(), client.ServiceCreateOptions{Spec: spec, EncodedRegistryAuth: as("ann")})
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		auth string
		from swarm.RegistryAuthSource
		want string
	}{
		{"", "", "ann"}, {as("bob"), "", "bob"}, {"", swarm.RegistryAuthFromPreviousSpec, "ann"}, {"", swarm.RegistryAuthFromSpec, "ann"},
	} {
		o, _ := m.store.Snapshot().Services.Get(made.ID)
		_, err := c.ServiceUpdate(t.Context(), made.ID, client.ServiceUpdateOptions{
			Version: o.Version, Spec: spec, EncodedRegistryAuth: tt.auth, RegistryAuthFrom: tt.from,
		})
		if err != nil {
			t.Fatal(err)
		}
		if o, _ = m.store.Snapshot().Services.Get(made.ID); o.Auth.Username != tt.want {
			t.Errorf("%+v: the service has the credentials of %q", tt, o.Auth.Username)
		}
	}
}

func rolledBack(t *testing.T) {
	t.Helper()
	m := initialised(t)
	update := func(query, body string) swarm.ServiceSpec {
		t.Helper()
		var s swarm.Service
		if body != "" {
			m.ok(t, http.MethodGet, "/services/web", "", &s)
			m.ok(t, http.MethodPost, fmt.Sprintf("/services/web/update?version=%d%s", s.Version.Index, query), merged(t, ordinaryService, body), nil)
		}
		m.ok(t, http.MethodGet, "/services/web", "", &s)
		return s.Spec
	}
	m.ok(t, http.MethodPost, "/services/create", merged(t, ordinaryService, `{"Name":"web","Labels":{"a":"first"}}`), nil)
	update("", `{"Name":"web","Labels":{"a":"second"}}`)
	if got := update("&rollback=previous", `{"Name":"web","Labels":{"a":"third"}}`).Labels["a"]; got != "first" {
		t.Errorf("the service is back at its %s spec", got)
	}
}

// What the docker command line sends to say that nothing was chosen is taken as that.
func TestFields_ThatNobodyChose(t *testing.T) {
	m := newManager(t)
	for _, r := range []struct{ path, body string }{
		{"/swarm/init", `{"ListenAddr":"0.0.0.0:2377","AdvertiseAddr":"","DataPathAddr":"","DataPathPort":0,"ForceNewCluster":false,"AutoLockManagers":false,"Availability":"",
			"Spec":{"Labels":null,"Orchestration":{},"Raft":{"ElectionTick":0,"HeartbeatTick":0},"Dispatcher":{},"CAConfig":{},"TaskDefaults":{},"EncryptionConfig":{"AutoLockManagers":false}},
			"DefaultAddrPool":[],"SubnetSize":24}`},
		{"/networks/create", `{"Name":"front","Driver":"overlay","Scope":"","IPAM":{"Driver":"default","Options":{},"Config":[]},"Internal":false,"Attachable":false,"Ingress":false,
			"ConfigOnly":false,"ConfigFrom":null,"Options":{},"Labels":{}}`},
		{"/networks/create", `{"Name":"back","Driver":"overlay","EnableIPv4":true,"EnableIPv6":false,"Scope":"swarm","ConfigFrom":{"Network":""}}`},
		{"/secrets/create", `{"Name":"key","Labels":{},"Data":"eAo=","Driver":null,"Templating":null}`},
		{"/configs/create", `{"Name":"conf","Labels":{},"Data":"eAo=","Templating":null}`},
		{"/services/create", `{"Labels":{},"TaskTemplate":{"ContainerSpec":{"Image":"busybox:latest","Init":false,"DNSConfig":{}},"Resources":{"Limits":{},"Reservations":{}},
			"Placement":{},"ForceUpdate":0},"Mode":{"Replicated":{}},"EndpointSpec":{"Mode":"vip"}}`},
		{"/services/create", `{"Name":"stack_web","TaskTemplate":{"ContainerSpec":{"Image":"busybox","Isolation":"default","Privileges":{"CredentialSpec":null,"SELinuxContext":null,"NoNewPrivileges":false},
			"Mounts":[{"Type":"volume","Source":"d","Target":"/d","VolumeOptions":{"Labels":{},"DriverConfig":{}}}],"Healthcheck":null,"Hosts":[],"Secrets":[],"Configs":null,"Sysctls":{}},
			"Resources":{},"RestartPolicy":null,"Placement":{"Constraints":[],"Preferences":null},"Networks":[{"Target":"front","Aliases":["web"],"DriverOpts":{}}],
			"LogDriver":{"Name":"json-file","Options":{}},"Runtime":"container"},"Mode":{"Replicated":{"Replicas":1}},"UpdateConfig":null,"EndpointSpec":{"Ports":[]}}`},
		{"/services/create", string(emptyService(t))},
	} {
		var answer struct{ Warnings []string }
		status, _, text := m.call(t, http.MethodPost, r.path, r.body)
		if status >= 300 {
			t.Errorf("%s: got %d %s for %s", r.path, status, text, r.body)
		}
		if r.path != "/swarm/init" && json.Unmarshal([]byte(text), &answer) != nil {
			t.Errorf("%s: got %s", r.path, text)
		}
		for _, w := range answer.Warnings {
			if !strings.Contains(w, "unable to pin image") { // there is no registry here
				t.Errorf("%s: warned of %s", r.path, w)
			}
		}
	}
}

// emptyService chooses nothing but an image, field by field.
func emptyService(t *testing.T) []byte {
	t.Helper()
	task := fieldtest.Nothing(reflect.TypeFor[swarm.TaskSpec]()).(map[string]any)
	what := fieldtest.Nothing(reflect.TypeFor[swarm.ContainerSpec]()).(map[string]any)
	what["Image"], task["ContainerSpec"] = "busybox", what
	all := fieldtest.Nothing(reflect.TypeFor[swarm.ServiceSpec]()).(map[string]any)
	all["TaskTemplate"] = task
	b, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

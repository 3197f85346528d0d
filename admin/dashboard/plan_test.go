package dashboard_test

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/store"
	"skep/store/object"
)

func TestPlan_SaysWhatWouldHappenAndReadsNothingOfTheNode(t *testing.T) {
	onNode := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(onNode, []byte("A=canary"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("OF_NODE", "canary")
	m := newManager(t)
	m.role.Store(int64(admin.Operator))
	m.addService(t, newSpec("s_foreign", "other"))
	m.state.Write(t, func(tx *store.Tx) {
		spec := newSpec("s_old", "s")
		spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{PublishedPort: 80, TargetPort: 80}}}
		store.CreateService(tx, spec, nil).Endpoint.Ports = spec.EndpointSpec.Ports
		tx.Create(&object.Secret{Secret: swarm.Secret{ID: "id", Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: "s_key"}, Data: []byte("canary")}}})
	})
	index := m.state.Snapshot().Index
	files := map[string][]byte{"one": []byte("\ufeffA=1\r\nB=1\r\nC=1\r\nOF_NODE\r\n"), "two": []byte("\xff\xfeB\x00=\x002\x00")}
	const web = "services: {web: {image: web, "
	for _, tt := range []struct {
		compose string
		prune   bool
		want    string
	}{
		{web + "env_file: " + onNode + "}}", false, `file":false},"Warnings":null,"Steps":null`},
		{"x-a: &a {env_file: [" + onNode + "]}\n" + web + "<<: *a}}", false, `file":false`},
		{web + "Env_File: " + onNode + "}}", false, "Env_File"},
		{web + "}}\nconfigs: {c: {file: " + onNode + "}}", false, `file":false`},
		{web + "}}\nsecrets: {c: {file: " + onNode + "}}", false, `file":false`},
		{web + "environment: [OF_NODE, A=$OF_NODE]}}", false, "variable OF_NODE is not set"},
		{web + "env_file: [./one, two], environment: [C=3]}}", false, `"Env":["A=1","B=2","C=3"]`},
		{"\ufeffservices:\r\n  web:\r\n    image: web:${TAG:-3}\r\n", false, `"Image":"web:3"`},
		{web + "restart: always}}", false, `"Condition":"any"`},
		{web + "mem_limit: 1g}}", false, `"MemoryBytes":1073741824`},
		{web + "label_file: " + onNode + "}}", false, `file":false`},
		{web + "extends: {service: a, file: " + onNode + "}}}", false, `file":false`},
		{"include: [" + onNode + "]", false, `file":false`},
		{"services: {web: {build: .}}", false, "skep stack deploy --build -c FILE s"},
		{web + "volumes: ['./data:/data']}}", false, "is a relative path"},
		{web + "volumes: ['/data:/data']}}", false, "admin"},
		{web + "deploy: {placement: {constraints: [nonsense]}}}}", false, `"message":"service s_web: `},
		{web + "networks: [no-such]}}\nnetworks: {no-such: {external: true}}", false, "network no-such not found"},
		{web + "}}\nnetworks: {default: {driver: macvlan}}", false, "services need the driver overlay"},
		{web + "secrets: [k]}}\nsecrets: {k: {external: true}}", false, "secret not found: k"},
		{web + "}}\nsecrets: {key: {file: one}}", false, "secret s_key: it already exists with different data"},
		{web + "ports: ['80:80']}}", false, "already in use by service 's_old'"},
		{web + "ports: ['80:80']}}", true, `"Name":"s_old","Action":"remove"`},
		{web + "}}", false, "s_old is not in the Compose file and keeps running"},
		{"services: {old: {image: new}}", false, `{"Field":"TaskTemplate.ContainerSpec.Image","From":"s_old:1","To":"new:latest"}`},
		{"services: {old: {image: new, deploy: {mode: global}}}", false, "mode change is not allowed"},
		{"services: {foreign: {image: web}}", false, "not part of stack s"},
		{"services: {web: {}}", false, "line 1: services.web: it has no image"},
		{"services: {web: }", false, "services.web"},
		{"services: {}", true, "it has no services"},
		{"services:\n\tweb:", false, "line 2"},
	} {
		body := must(json.Marshal(api.StackRequest{Compose: tt.compose, Prune: tt.prune, Files: files}))
		resp, err := m.Client().Post(m.URL+"/skep/stacks/s/plan", "application/json", bytes.NewReader(body))
		if err != nil {
			t.Fatalf("%s: %v", tt.compose, err)
		}
		got := string(must(io.ReadAll(resp.Body)))
		resp.Body.Close()
		if !strings.Contains(got, tt.want) || strings.Contains(got, "canary") {
			t.Errorf("%s\n got %s\nwant %s", tt.compose, got, tt.want)
		}
	}
	if m.state.Snapshot().Index != index {
		t.Error("a plan changed the swarm")
	}
}

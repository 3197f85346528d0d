package poolapi

import (
	"fmt"
	"net/url"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store/object"
)

func TestInventory_HasOnlyTheTasksThatMatter(t *testing.T) {
	task := container.Summary{ID: "abcde", Names: []string{"/web.1.x"}, Labels: map[string]string{remote.TaskLabel: "x"}}
	for _, tt := range []struct {
		name, body string
		want       bool
	}{
		{"", `{"Image":"i"}`, false},
		{"other", `{"Env":["affinity:image==redis"]}`, false},
		{"web.1.x", `{"Image":"i"}`, true},
		{"", `{"Env":["affinity:tier==web","affinity:image==redis"]}`, true},
		{"", `{"Image":"i","HostConfig":{"NetworkMode":"container:abcd"}}`, true},
		{"", `{"Image":"i","HostConfig":{"VolumesFrom":["web.1.x:ro"]}}`, true},
	} {
		query := must(url.ParseQuery(must(ParseSpec([]byte(tt.body), "id", tt.name, "")).inventoryQuery().Encode()))
		if got, standalone := selects(query, task), selects(query, container.Summary{ID: "d"}); got != tt.want || !standalone {
			t.Errorf("%+v: the task %v, a standalone container %v", tt, got, standalone)
		}
		lost := []*Record{{Name: tt.name, Request: []byte(tt.body)}, {Name: "plain", Request: []byte(`{"Image":"i"}`)}}
		if got := selects(ReplacementQuery(lost), task); got != tt.want {
			t.Errorf("%+v: the task %v for a replacement", tt, got)
		}
	}
}

func TestLastSeen_ListsTheContainersOfANodeThatIsDown(t *testing.T) {
	var seen lastSeen
	n := &object.Node{Node: swarm.Node{ID: "down", Status: swarm.NodeStatus{State: swarm.NodeStateDown}}}
	seen.note("down", false, container.Summary{ID: "0", Names: []string{"/earlier"}})
	seen.noteInventory(Host{Node: n, Value: Inventory{Containers: []ContainerInfo{
		{ID: "1", Name: "plain", Labels: map[string]string{"a": "b"}},
		{ID: "2", Name: "task", Labels: map[string]string{remote.TaskLabel: "t"}},
		{ID: "3", Name: "moved"},
		{ID: "4", Name: "removed"},
	}}})
	seen.forget("down", "4")
	list := seen.on(n, []*object.PoolContainer{
		{Name: "moved", Current: at("a", "9"), Replaced: []object.Instance{at("down", "3")}},
		{Name: "waits", Current: at("down", "5"), Request: []byte(`{"Image":"i"}`)},
	})
	for query, want := range map[string]string{
		"": "[/plain /waits]", `{"label":["a=b"]}`: "[/plain]", `{"name":["^wa"]}`: "[/waits]", `{"status":["running"]}`: "[]", `{"volume":["v"]}`: "[]",
	} {
		var names []string
		for _, c := range list {
			if selectsUnknown(must(httpapi.ParseFilters(query)), c) {
				names = slices.Concat(names, c.Names)
			}
		}
		if fmt.Sprint(names) != want {
			t.Errorf("%s: got %s, want %s", query, names, want)
		}
	}
}

func TestBuild_TakesExpressionsFromItsArguments(t *testing.T) {
	expressions, others := takeExpressions(`{"A":"1","B":null,"affinity:image!":"redis","constraint:node":"=a"}`)
	if got := fmt.Sprint(expressions, others); got != `[affinity:image!=redis constraint:node==a]{"A":"1","B":null}` {
		t.Errorf("got %s", got)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func at(node, container string) object.Instance {
	return object.Instance{Node: node, Container: container}
}

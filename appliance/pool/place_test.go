package pool

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/poolapi"
	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// swarmOf returns a store with nodes whose IDs are their names. Each has 1000 bytes of memory.
func swarmOf(t *testing.T, names ...string) *storetest.Local {
	t.Helper()
	s := storetest.New(t)
	s.Write(t, func(tx *store.Tx) {
		for _, name := range names {
			n := &object.Node{Node: swarm.Node{ID: name}}
			n.Description.Hostname, n.Description.Resources = name, swarm.Resources{NanoCPUs: 2e9, MemoryBytes: 1000}
			n.Description.Platform = swarm.Platform{OS: "linux", Architecture: "x86_64"}
			n.Spec.Labels = map[string]string{"zone": "eu-" + name}
			n.Status.State, n.Spec.Availability = swarm.NodeStateReady, swarm.NodeAvailabilityActive
			switch name {
			case "down":
				n.Status.State = swarm.NodeStateDown
			case "drained":
				n.Spec.Availability = swarm.NodeAvailabilityDrain
			}
			tx.Create(n)
		}
	})
	return s
}

func exampleView(t *testing.T) view {
	t.Helper()
	v := view{began: time.Now()}
	v.state, v.tasks = new(scheduler.Loads).Of(swarmOf(t, "a", "b", "c", "drained", "silent"))
	for _, n := range poolapi.NodesOf(v.state) {
		v.hosts = append(v.hosts, poolapi.Host{Node: n})
	}
	v.hosts[0].Value.Containers = []poolapi.ContainerInfo{{Name: "ended", State: container.StateExited, Use: poolapi.Use{Memory: 1000}}}
	v.hosts[1].Value.Containers = []poolapi.ContainerInfo{{Name: "front", Labels: map[string]string{"tier": "web"}, Use: poolapi.Use{Memory: 600}}}
	v.hosts[2].Value = poolapi.Inventory{Images: []poolapi.ImageInfo{{ID: "sha256:0123456789abcdef", Names: []string{"redis:7"}}}, Volumes: []string{"data"}, Networks: []string{"own"}}
	v.hosts[4].Err = errors.New("no answer")
	return v
}

func TestPlace_ChoosesOrExplains(t *testing.T) {
	v := exampleView(t)
	for _, tt := range []struct{ env, host, strategy, platform, want string }{
		{want: "on a"},
		{strategy: "binpack", want: "on b"},
		{strategy: "binpack", host: `"Memory":500`, want: "on a"},
		{strategy: "random", want: "on c"},
		{env: "constraint:node!=a", want: "on c"},
		{env: "constraint:zone==EU-b", want: "on b"},
		{env: "constraint:zone==*-b", want: "on b"},
		{env: "constraint:node!=/^[ac]$/", want: "on b"},
		{env: "constraint:node.labels.zone==eu-b", want: "on b"},
		{env: "constraint:gpu==*", want: "constraint:gpu==* not satisfied on 4 nodes"},
		{env: "constraint:gpu==~yes constraint:node==~b", want: "on b"},
		{env: "constraint:node==~b constraint:node==c", want: "on c"},
		{env: "constraint:node==~b", host: `"Memory":500`, want: "on a"},
		{env: "constraint:node==b", host: `"Memory":500`, want: "insufficient resources on 1 node"},
		{env: "constraint:node==drained", want: "1 node not available"},
		{env: "constraint:node==silent", want: "the health filter not satisfied on 1 node"},
		{env: "affinity:container==front", want: "on b"},
		{env: "affinity:container!=fr*", strategy: "binpack", want: "on a"},
		{env: "affinity:tier==web", want: "on b"},
		{env: "affinity:image==redis", want: "on c"},
		{env: "affinity:image==0123456789ab", want: "on c"},
		{env: "affinity:image==~redis:6", want: "on a"},
		{host: `"VolumesFrom":["front:ro"]`, want: "on b"},
		{host: `"NetworkMode":"container:front"`, want: "on b"},
		{host: `"NetworkMode":"own"`, want: "on c"},
		{host: `"Binds":["data:/d"]`, want: "on c"},
		{platform: "linux/amd64", want: "on a"},
		{platform: "linux/arm64", want: "unsupported platform on 3 nodes"},
		{env: "constraint:zone=a", want: "invalid constraint:zone=a: expected KEY==VALUE"},
		{env: "affinity:image==/(/", want: "invalid affinity:image==/(/: error parsing regexp"},
		{env: "reschedule:always", want: "want on-node-failure or off"},
	} {
		body := fmt.Appendf(nil, `{"env":%s,"HostConfig":{%s}}`, must(json.Marshal(strings.Fields(tt.env))), tt.host)
		var n *object.Node
		s, err := poolapi.ParseSpec(body, "id", "", tt.platform)
		if err == nil { // a second time, as for rescheduling
			n, err = place(v.tasks, v.hosts, must(poolapi.ParseSpec(s.Body, "id", "", tt.platform)), cmp.Or(tt.strategy, "spread"), 5)
		}
		got := fmt.Sprint(err)
		if err == nil {
			got = "on " + n.ID
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%+v: %s", tt, got)
		}
	}
}

func TestClaim_CountsUntilInventoriesHaveTheContainer(t *testing.T) {
	p, v := &placer{}, exampleView(t)
	claim := func(id, name string) (*claim, error) {
		return p.claim(v, must(poolapi.ParseSpec([]byte(`{"Image":"i","HostConfig":{"Memory":700}}`), id, name, "")))
	}
	first := must(claim("1", "one"))
	p.settle(first, true)
	if _, err := claim("2", "one"); err == nil {
		t.Error("a name is given twice")
	}
	second := must(claim("3", ""))
	if c, err := claim("4", ""); err == nil {
		t.Errorf("the memory of %s is given twice", c.Node.ID)
	}
	p.settle(second, false)
	must(claim("5", ""))
	v.began = time.Now().Add(time.Second) // a later inventory without the first: it was removed
	must(claim("6", "one"))
}

func TestRecord_PlansTheNextStep(t *testing.T) {
	state := swarmOf(t, "a", "down", "silent").Snapshot()
	seen := map[string]poolapi.Inventory{"a": {Containers: []poolapi.ContainerInfo{
		{ID: "runs", State: container.StateRunning}, {ID: "new", State: container.StateCreated}, {ID: "ended", State: container.StateExited},
	}}}
	ran := func(node, id string) poolapi.Record { return poolapi.Record{Current: at(node, id), Running: true} }
	starting := func(id string) poolapi.Record {
		return poolapi.Record{Current: at("a", id), Running: true, Starting: true}
	}
	for name, tt := range map[string]struct {
		before, after poolapi.Record
		want          step
	}{
		"node is down":     {ran("down", "x"), ran("down", "x"), step{replace: true}},
		"node was removed": {ran("removed", "x"), ran("removed", "x"), step{replace: true}},
		"node is slow":     {ran("silent", "x"), ran("silent", "x"), step{}},
		"ended":            {ran("a", "ended"), poolapi.Record{Current: at("a", "ended")}, step{}},
		"removed":          {ran("a", "x"), poolapi.Record{}, step{}},
		"replaced":         {starting("new"), starting("new"), step{start: true}},
		"started":          {starting("runs"), ran("a", "runs"), step{}},
		"old containers": {
			poolapi.Record{Replaced: []object.Instance{at("a", "runs"), at("a", "x"), at("down", "x"), at("removed", "x")}},
			poolapi.Record{Replaced: []object.Instance{at("a", "runs"), at("down", "x")}},
			step{remove: []object.Instance{at("a", "runs")}},
		},
	} {
		if got := plan(&tt.before, state, seen); !reflect.DeepEqual(got, tt.want) || !reflect.DeepEqual(tt.before, tt.after) {
			t.Errorf("%s: %+v, %+v", name, got, tt.before)
		}
	}
}

func TestRecord_CannotComeFromAClient(t *testing.T) {
	spec := swarm.ConfigSpec{Annotations: swarm.Annotations{Name: object.PoolPrefix + "a"}, Data: []byte("{}")}
	if object.ValidateConfig(spec) == nil {
		t.Error("an operator can make a record with the role admin")
	}
}

func TestLoads_FollowTheStoreAndLeaveEarlierViewsAlone(t *testing.T) {
	s, loads := swarmOf(t, "a"), new(scheduler.Loads)
	_, before := loads.Of(s)
	s.Write(t, func(tx *store.Tx) {
		const running = swarm.TaskStateRunning
		tx.Create(&object.Task{ID: "t", NodeID: "a", DesiredState: running, Status: swarm.TaskStatus{State: running}})
	})
	_, after := loads.Of(s)
	_, other := loads.Of(swarmOf(t, "a"))
	if got := fmt.Sprint(before["a"].Count(), after["a"].With(scheduler.Use{}).Count(), after["a"].Count(), other["a"].Count()); got != "0 2 1 0" {
		t.Errorf("before, with a container, without, and in another swarm: %s", got)
	}
}

package dispatcher_test

import (
	"bytes"
	"log/slog"
	"math"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/swarm"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/appliance/imagehost"
	"skep/appliance/manager/dispatcher"
	"skep/appliance/wire"
	"skep/store/object"
	"skep/store/storetest"
)

// wrong is a message of a node that is whole and says what cannot be.
type wrong struct {
	what    string
	message wire.Message
	told    string // a part of what the manager's log says; empty if there is nothing to tell
}

// wrongs are by the fields of [wire.Message].
func wrongs() map[string][]wrong {
	only := func(m wire.Message) []wrong {
		return []wrong{{"for nodes", m, "unexpected message type for a manager"}}
	}
	say := func(what, told string, s ...wire.TaskStatus) wrong {
		return wrong{what, wire.Message{Statuses: &wire.Statuses{Sequence: 1, Tasks: s}}, told}
	}
	at := func(id string, s swarm.TaskStatus) wire.TaskStatus { return wire.TaskStatus{ID: id, Status: s} }
	var nodes []wrong
	for _, d := range []struct {
		what, told string
		wire.Describe
	}{
		{"at length", "left out of the description", wire.Describe{Description: swarm.NodeDescription{Hostname: strings.Repeat("x", 1<<17)}}},
		{"less than nothing", "", wire.Describe{Description: swarm.NodeDescription{Resources: swarm.Resources{
			NanoCPUs: -1, MemoryBytes: math.MinInt64, GenericResources: []swarm.GenericResource{{}, {DiscreteResourceSpec: &swarm.DiscreteGenericResource{Value: -1}}},
		}}}},
		{"a manager that is nowhere", `manager \"r1\" cannot be reached at \"moon\"`, wire.Describe{Replica: &wire.Replica{RaftID: "r1", Addr: "moon"}}},
		{"a manager without a name", "cannot be reached", wire.Describe{Replica: &wire.Replica{Addr: "10.0.0.1:2377"}}},
		{"another manager", "Raft ID r2, which belongs to another node", wire.Describe{Replica: &wire.Replica{RaftID: "r2", Addr: "10.0.0.1:2377"}}},
		{"a data path to everybody", `data path address \"224.0.0.1\"`, wire.Describe{DataPath: "224.0.0.1"}},
		{"a long boot", "", wire.Describe{Boot: strings.Repeat("b", 1<<17)}},
	} {
		nodes = append(nodes, wrong{d.what, wire.Message{Describe: &d.Describe}, d.told})
	}
	return map[string][]wrong{
		"Welcome":     only(wire.Message{Welcome: &wire.Welcome{}}),
		"Error":       only(wire.Message{Error: &wire.Error{}}),
		"Assignments": only(wire.Message{Assignments: &wire.Assignments{}}),
		"Swarm":       only(wire.Message{Swarm: &wire.Swarm{}}),
		"OpenStream":  only(wire.Message{OpenStream: &wire.OpenStream{}}),
		"Nodes":       only(wire.Message{Nodes: &wire.Nodes{}}),
		"Networks":    only(wire.Message{Networks: &wire.Networks{}}),
		"IPsecKeys":   only(wire.Message{IPsecKeys: &wire.IPsecKeys{}}),
		"Drained":     only(wire.Message{Drained: &wire.Drained{}}),
		"Hello":       nodes, // and a second one is not expected
		"Describe":    nodes,
		"Heartbeat":   {{"impossible", wire.Message{Heartbeat: &wire.Heartbeat{Period: -1, Keys: math.MaxUint64}}, ""}},
		"Acknowledge": {{"of what was not said", wire.Message{Acknowledge: &wire.Acknowledge{ResultsIn: "x", Statuses: 1 << 60}}, ""}},
		"NetworksApplied": {{"what was not said", wire.Message{NetworksApplied: &wire.NetworksApplied{
			Networks: math.MaxUint64, IPsecKeys: math.MaxUint64, Leaving: []string{"", "t2", "t2", "none"},
		}}, ""}},
		"Statuses": {
			say("of others and of nothing", "", at("t2", swarm.TaskStatus{State: swarm.TaskStateFailed}), at("none", swarm.TaskStatus{State: swarm.TaskStateFailed}), at("", swarm.TaskStatus{State: swarm.TaskStateRunning})),
			say("in no known state", `task \"t1\" is in state \"odd\"`, at("t1", swarm.TaskStatus{State: "odd"})),
			say("at length", "", at("t1", swarm.TaskStatus{State: swarm.TaskStateRunning, Err: strings.Repeat("x", 1<<19)})),
			say("less than nothing", "", at("t1", swarm.TaskStatus{State: swarm.TaskStateRunning, ContainerStatus: &swarm.ContainerStatus{PID: -1, ExitCode: math.MinInt}})),
		},
		"ImageInventory": {{"no image", wire.Message{ImageInventory: &wire.ImageInventory{
			Images: []wire.Image{{}, {Descriptor: ocispec.Descriptor{Digest: "moon", Size: -1}, Names: []string{"/:"}}}, Gone: []digest.Digest{"", "moon"},
		}}, "ignored images that a node reported"}},
		"Leave": {{"", wire.Message{}, ""}}, // says nothing that could be wrong
	}
}

// What a node says that cannot be costs itself only: its session and other nodes go
// on, managers keep nothing of it that burdens them, and the operator is told. A type
// of messages that is new fails until somebody decides.
func TestServe_AWrongMessageCostsItself(t *testing.T) {
	all := wrongs()
	for f := range reflect.TypeFor[wire.Message]().Fields() {
		if len(all[f.Name]) == 0 {
			t.Errorf("%s: decide what a manager does with a wrong one", f.Name)
		}
		for _, w := range all[f.Name] {
			if w.message == (wire.Message{}) {
				continue
			}
			t.Run(f.Name+" "+w.what, func(t *testing.T) { w.try(t, f.Name == "Hello") })
		}
	}
}

func (w *wrong) try(t *testing.T, first bool) {
	t.Helper()
	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, nil))
	images := imagehost.NewIndex(imagehost.IndexConfig{Manager: func(string) bool { return false }, Nodes: func() int { return 2 }, Logger: logger})
	made := func(s *storetest.Local) *dispatcher.Dispatcher {
		return dispatcher.New(dispatcher.Config{Store: s, Logger: logger, ImageInventory: images.Set})
	}
	runAs(t, made, func(t *testing.T, all *world) { //nolint:thelper // the body of the test
		for _, id := range []string{"n1", "n2"} {
			all.editNode(id, func(n *object.Node) { n.Spec.Role, n.RaftID = swarm.NodeRoleManager, "r"+id[1:] })
		}
		all.task("t1", "n1", "k1")
		all.task("t2", "n2", "k2")
		before, _ := all.store.Snapshot().Tasks.Get("t2")
		hello := &wire.Hello{Protocol: wire.Protocol}
		if d := w.message.Describe; first {
			hello.Description, hello.Replica, hello.DataPath, hello.Boot = d.Description, d.Replica, d.DataPath, d.Boot
		}
		a, welcome := all.hello(hello)
		if welcome.Welcome == nil {
			t.Fatalf("not welcome: %+v", welcome)
		}
		for range 2 { // it may come again
			if !first {
				a.send(&w.message)
			}
		}
		synctest.Wait()
		if task, _ := all.store.Snapshot().Tasks.Get("t1"); len(task.Status.Err) > 4096 {
			t.Errorf("keeps a text of %d bytes", len(task.Status.Err))
		}
		a.send(&wire.Message{Statuses: &wire.Statuses{Sequence: 9, Tasks: []wire.TaskStatus{{ID: "t1", Status: swarm.TaskStatus{State: swarm.TaskStateRunning, Err: "well"}}}}})
		synctest.Wait()
		if ended, err := a.ended(); ended {
			t.Fatalf("the session ended: %v", err)
		}
		after := all.store.Snapshot()
		if now, _ := after.Tasks.Get("t1"); now.Status.Err != "well" {
			t.Errorf("what the node says next is not heard: %+v", now.Status)
		}
		if now, _ := after.Tasks.Get("t2"); !cmp.Equal(before, now) {
			t.Errorf("another node's task changed:\n%s", cmp.Diff(before, now))
		}
		kept, err := object.Encode(all.node("n1"))
		if n := all.node("n1"); err != nil || len(kept) > 8<<10 || n.RaftID != "r1" || n.DataPath != "" || n.Status.State != swarm.NodeStateReady {
			t.Errorf("the node has %d bytes, is manager %q, its data path is %q, it is %s, %v", len(kept), n.RaftID, n.DataPath, n.Status.State, err)
		}
		if said := log.String(); strings.Count(said, w.told) != 1 && w.told != "" && w.message.ImageInventory == nil || !strings.Contains(said, w.told) ||
			w.told == "" && strings.Contains(said, "level=ERROR") {
			t.Errorf("told %q, want %q, once", said, w.told)
		}
	})
}

func TestServe_RefusesAnotherProtocolInWords(t *testing.T) {
	run(t, func(t *testing.T, w *world) { //nolint:thelper // the body of the test
		if _, m := w.hello(&wire.Hello{Protocol: 99}); m.Error == nil || !strings.Contains(m.Error.Text, "speaks protocol 99") {
			t.Errorf("got %+v", m)
		}
	})
}

package agent_test

import (
	"bytes"
	"context"
	"log/slog"
	"net/netip"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/agent"
	"skep/appliance/wire"
	"skep/store/object"
)

// wrong is a message that is whole and says what cannot be.
type wrong struct {
	what string
	// make is the message, n a number that is higher each time.
	make func(n uint64) wire.Message
	// told is a part of what the node's log says, or a task's status; empty if there is
	// nothing to tell.
	told string
	// ends: the session begins anew, and then all is well.
	ends bool
}

const unexpected = "unexpected message"

// wrongs are by the fields of [wire.Message].
func wrongs(t *testing.T) map[string][]wrong {
	t.Helper()
	is := func(m wire.Message) func(uint64) wire.Message { return func(uint64) wire.Message { return m } }
	only := func(m wire.Message) []wrong { return []wrong{{"for managers", is(m), unexpected, false}} }
	assign := func(what, told string, items ...wire.Item) wrong {
		return wrong{what, func(n uint64) wire.Message {
			return wire.Message{Assignments: &wire.Assignments{Complete: true, ResultsIn: strconv.FormatUint(n, 10), Items: append(complete(t).Assignments.Items, items...)}}
		}, told, false}
	}
	other := func(id string, change func(*object.Task)) wire.Item {
		o := &object.Task{ID: id, ServiceID: "s", SpecVersion: swarm.Version{Index: 7}, NodeID: "n1", DesiredState: swarm.TaskStateRunning}
		o.Status.State = swarm.TaskStateAssigned
		change(o)
		return pack(t, o)
	}
	named := other("elsewhere", func(*object.Task) {})
	named.Key = "named"
	connect := func(what, told string, item wire.NetworkItem) wrong {
		return wrong{what, func(n uint64) wire.Message {
			m := networks(n, "t1")
			m.Networks.Items = append([]wire.NetworkItem{item}, m.Networks.Items...)
			return *m
		}, told, false}
	}
	about := func(what, told string, s wire.Swarm) wrong {
		return wrong{what, is(wire.Message{Swarm: &s}), told, false}
	}
	keys := func(what, told string, p wire.IPsecPair) wrong {
		return wrong{what, is(wire.Message{IPsecKeys: &wire.IPsecKeys{Version: 1, Pairs: []wire.IPsecPair{p}}}), told, false}
	}
	there := netip.MustParseAddr("192.0.2.2")
	return map[string][]wrong{
		"Hello":           only(wire.Message{Hello: &wire.Hello{}}),
		"Statuses":        only(wire.Message{Statuses: &wire.Statuses{}}),
		"Describe":        only(wire.Message{Describe: &wire.Describe{}}),
		"ImageInventory":  only(wire.Message{ImageInventory: &wire.ImageInventory{}}),
		"Leave":           only(wire.Message{Leave: &wire.Leave{}}),
		"NetworksApplied": only(wire.Message{NetworksApplied: &wire.NetworksApplied{}}),
		"Welcome":         {{"a second one", is(wire.Message{Welcome: &wire.Welcome{}}), unexpected, false}},
		"Error":           {{"of an unknown kind", is(wire.Message{Error: &wire.Error{Kind: "moon", Text: "it is full"}}), "it is full", true}},
		"Heartbeat": {
			{"in the past", is(wire.Message{Heartbeat: &wire.Heartbeat{Period: -time.Hour}}), "", false},
			{"in a century", is(wire.Message{Heartbeat: &wire.Heartbeat{Period: 1 << 62}}), "", false},
		},
		"Acknowledge": {{"of what was not said", is(wire.Message{Acknowledge: &wire.Acknowledge{ResultsIn: "x", Statuses: 1 << 60}}), "", false}},
		"Drained":     {{"of unknown tasks", is(wire.Message{Drained: &wire.Drained{Tasks: []string{"", "none"}}}), "", false}},
		"OpenStream":  {{"to nothing", is(wire.Message{OpenStream: &wire.OpenStream{}}), "", false}},
		"Assignments": {
			assign("an unknown kind", `kind \"gadget\" is not known`, wire.Item{Kind: "gadget", Key: "g", Data: []byte{0xa0}}),
			assign("a task twice", "", complete(t).Assignments.Items[0]),
			assign("another task than it says", "this node cannot read the task", named),
			assign("a task in no known state", "this node cannot read the task", other("odd", func(o *object.Task) { o.Status.State = "odd" })),
			assign("a task that is to be nothing known", "this node cannot read the task", other("aim", func(o *object.Task) { o.DesiredState = "odd" })),
			assign("a task of no revision", "no revision", other("lone", func(o *object.Task) { o.ServiceID = "none" })),
			{"of another state", is(wire.Message{Assignments: &wire.Assignments{AppliesTo: "x", ResultsIn: "y"}}), `assignments apply to \"x\"`, true},
		},
		"Swarm": {
			about("no certificates", "root certificates", wire.Swarm{Roots: []byte("none")}),
			about("managers that are nowhere", `manager \"m\" cannot be reached at \"here\"`, wire.Swarm{Managers: []wire.Peer{{NodeID: "m", Addr: "here"}}}),
			about("an unknown role", `role \"queen\"`, wire.Swarm{Role: "queen"}),
			about("an impossible port", "data path port 65536", wire.Swarm{DataPathPort: 1 << 16}),
			about("a key of no use", "a gossip key has the invalid length of 3 bytes", wire.Swarm{GossipKeys: [][]byte{{1, 2, 3}}}),
		},
		"Nodes": {
			{"nowhere", is(wire.Message{Nodes: &wire.Nodes{Complete: true, Items: []wire.Peer{{NodeID: "n9", Addr: "moon"}}}}), `node \"n9\" has the invalid address \"moon\"`, false},
			{"unknown ones that are gone", is(wire.Message{Nodes: &wire.Nodes{Gone: []string{"", "n10"}}}), "", false},
		},
		"Networks": {
			connect("no number", `network \"b\": VNI 0`, wire.NetworkItem{Network: &wire.Network{ID: "b"}}),
			connect("an impossible subnet", `network \"b\": invalid subnet`, wire.NetworkItem{Network: &wire.Network{ID: "b", VNI: 5, Subnets: []wire.Subnet{{}}}}),
			connect("on a network that is not there", `network \"b\" is not known`, wire.NetworkItem{Service: &wire.NetworkService{Network: "b", ID: "s"}}),
			connect("nothing", "does not have exactly one part", wire.NetworkItem{}),
			{"of another state", is(wire.Message{Networks: &wire.Networks{Version: 1}}), "network update 1 is out of order", true},
		},
		"IPsecKeys": {
			keys("a short key", `a key for node \"n2\" has 1 bytes`, wire.IPsecPair{Node: "n2", Address: there, Out: &wire.IPsecKey{SPI: 256, Key: []byte{1}}}),
			keys("a reserved number", "SPI 0x1", wire.IPsecPair{Node: "n2", Address: there, In: []wire.IPsecKey{{SPI: 1, Key: make([]byte, 20)}}}),
			keys("to nowhere", `keys for node \"n2\" at`, wire.IPsecPair{Node: "n2"}),
		},
	}
}

// What a manager says that cannot be costs itself only: the session, the tasks and
// the networks go on, and the operator is told. A type of messages that is new fails
// until somebody decides.
func TestAgent_AWrongMessageCostsItself(t *testing.T) {
	all := wrongs(t)
	for f := range reflect.TypeFor[wire.Message]().Fields() {
		if len(all[f.Name]) == 0 {
			t.Errorf("%s: decide what a node does with a wrong one", f.Name)
		}
		for _, w := range all[f.Name] {
			t.Run(f.Name+" "+w.what, func(t *testing.T) { synctest.Test(t, w.try) })
		}
	}
}

func (w *wrong) try(t *testing.T) {
	var log, statuses bytes.Buffer // read when all others wait
	v, r := &views{}, &runtime{}
	v.keys = func(k *wire.IPsecKeys) {
		if len(k.Pairs) > 0 {
			t.Errorf("took keys: %+v", k.Pairs)
		}
	}
	m, _, stop := startWith(t, filepath.Join(t.TempDir(), "tasks"), r, func(c *agent.Config) {
		c.DataPlane, c.Logger = v, slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		c.OpenStream = func(context.Context, string) {}
	})
	defer stop()
	n := uint64(10)
	begin := func() *wire.Conn {
		c := m.welcome()
		go func() { // ends with the session
			for {
				told, err := c.Receive(time.Hour)
				if err != nil {
					return
				}
				if told.Statuses == nil {
					continue
				}
				for _, s := range told.Statuses.Tasks {
					statuses.WriteString(s.Status.Err + "\n")
				}
				if c.Send(&wire.Message{Acknowledge: &wire.Acknowledge{Statuses: told.Statuses.Sequence}}, time.Minute) != nil {
					return
				}
			}
		}()
		m.send(c, networks(n, "t1"))
		m.send(c, complete(t))
		synctest.Wait()
		return c
	}
	c := begin()
	expect(t, r, "retain(t1) t1@host+canary prepare start wait")
	for range 2 { // it may come again
		n++
		bad := w.make(n)
		m.send(c, &bad)
		synctest.Wait()
		if w.ends {
			c = begin()
		}
	}
	n++
	m.send(c, networks(n, "t1", "t2"))
	if now := v.last(); now == nil || now.Version != n || len(now.Networks["a"].Endpoints) != 2 {
		t.Errorf("the networks do not go on: %+v", now)
	}
	expect(t, r, "")
	if said := log.String() + statuses.String(); !strings.Contains(said, w.told) || w.told == "" && strings.Contains(said, "level=ERROR") {
		t.Errorf("told %q, want %q", said, w.told)
	}
}

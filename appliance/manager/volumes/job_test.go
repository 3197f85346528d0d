package volumes

import (
	"context"
	"errors"
	"testing"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
)

// changedHome is a swarm whose home has another inventory than the one that a step was decided on.
type changedHome struct {
	volumerpc.Nodes
	has     []volumerpc.Held
	err     error
	dropped bool
}

func (n *changedHome) List(context.Context, string, ...string) (volumerpc.Inventory, error) {
	return volumerpc.Inventory{Held: n.has}, n.err
}

func (n *changedHome) Drop(context.Context, string, volumerpc.Ref, volumerpc.Role) error {
	n.dropped = true
	return nil
}

func TestDrop_AsksTheHomeOnceMore(t *testing.T) {
	r, v := backedUp(t, func(*object.Volume) {})
	home := volumerpc.Held{Ref: refOf(v), Role: volumerpc.Home}
	for name, c := range map[string]struct {
		nodes *changedHome
		want  bool
	}{
		"it is as it was":       {&changedHome{has: []volumerpc.Held{home}}, true},
		"it has restarted":      {&changedHome{has: []volumerpc.Held{with(home, func(h *volumerpc.Held) { h.Unconfirmed = true })}}, false},
		"it is only a copy now": {&changedHome{has: []volumerpc.Held{with(home, func(h *volumerpc.Held) { h.Role = volumerpc.Copy })}}, false},
		"it has another epoch":  {&changedHome{has: []volumerpc.Held{inEpoch(v.Epoch-1, home)}}, false},
		"it has nothing":        {&changedHome{}, false},
		"it does not answer":    {&changedHome{err: errors.New("no route")}, false},
	} {
		s := cleanupStep(drop, v, &dir{Held: volumerpc.Held{Ref: refOf(v), Role: volumerpc.Copy, Taken: 1}, node: "b"})
		_, err := (&job{step: s, nodes: c.nodes, snap: r.snap, v: v}).perform(t.Context())
		if c.nodes.dropped != c.want || (err == nil) != c.want {
			t.Errorf("%s: the copy is deleted: %t, with the error %v", name, c.nodes.dropped, err)
		}
	}
}

package volumes

import (
	"context"
	"testing"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/object"
)

// refusing is a target of an earlier version, whose copy refuses to lose most of its files.
type refusing struct {
	volumerpc.Nodes
	held                  volumerpc.Held
	setAside, overwritten bool
}

func (n *refusing) Copy(_ context.Context, r volumerpc.Round, _ volumerpc.Progress) (volumerpc.Result, error) {
	if !n.setAside && !r.MayShrink {
		n.held.Shrinks = true
		return volumerpc.Result{}, errdefs.ErrFailedPrecondition
	}
	n.overwritten = !n.setAside
	return volumerpc.Result{Taken: 9}, nil
}

func (n *refusing) List(context.Context, string, ...string) (volumerpc.Inventory, error) {
	return volumerpc.Inventory{Held: []volumerpc.Held{n.held}}, nil
}

func (n *refusing) SetAside(_ context.Context, _ string, ref volumerpc.Ref, role volumerpc.Role, _ bool) error {
	n.setAside = ref == n.held.Ref && role == n.held.Role
	return nil
}

func TestSyncForMove_AMoveGoesOnAndAnEarlierVersionKeepsItsWholeCopy(t *testing.T) {
	for _, taken := range []int64{0, 5} {
		target := &refusing{held: volumerpc.Held{Ref: volumerpc.Ref{ID: "id", Epoch: 1}, Role: volumerpc.Copy, Taken: taken}}
		j := &job{step: step{ref: volumerpc.Ref{ID: "id", Epoch: 2}, node: "b", move: "m"}, snap: store.New().Snapshot(), nodes: target}
		if sent, err := j.syncForMove(t.Context(), volumerpc.Round{Mode: volumerpc.Final}); err != nil || sent.Taken == 0 {
			t.Errorf("to a copy of the instant %d: %+v, %v", taken, sent, err)
		}
		if whole := taken != 0; target.overwritten == whole {
			t.Errorf("the copy of the instant %d is overwritten: %t", taken, target.overwritten)
		}
	}
}

// preparing is a target that needs some rounds to get ready.
type preparing struct {
	volumerpc.Nodes
	left int
}

func (n *preparing) Copy(context.Context, volumerpc.Round, volumerpc.Progress) (volumerpc.Result, error) {
	n.left--
	return volumerpc.Result{Preparing: n.left > 0}, nil
}

func TestPrecopy_GoesOnWhileTheTargetPrepares(t *testing.T) {
	target := &preparing{left: 2 * maxPrecopySyncs}
	j := &job{step: step{node: "b", move: "m"}, nodes: target, snap: store.New().Snapshot(), v: &object.Volume{Move: &object.VolumeMove{}}}
	if _, err := j.precopy(t.Context()); err != nil || target.left != 0 {
		t.Errorf("the tasks would stop %d rounds too early: %v", target.left, err)
	}
}

package volumes

import (
	"context"
	"testing"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/object"
)

// preparing is a target that needs some syncs to get ready.
type preparing struct {
	volumerpc.Nodes
	left int
}

func (n *preparing) Copy(context.Context, volumerpc.SyncRequest, volumerpc.Progress) (volumerpc.Result, error) {
	n.left--
	return volumerpc.Result{Preparing: n.left > 0}, nil
}

func TestPrecopy_GoesOnWhileTheTargetPrepares(t *testing.T) {
	target := &preparing{left: 2 * maxPrecopySyncs}
	j := &job{step: step{node: "b", move: "m"}, nodes: target, snap: store.New().Snapshot(), v: &object.Volume{Move: &object.VolumeMove{}}}
	if _, err := j.precopy(t.Context()); err != nil || target.left != 0 {
		t.Errorf("the tasks would stop %d syncs too early: %v", target.left, err)
	}
}

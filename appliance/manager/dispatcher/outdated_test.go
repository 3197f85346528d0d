package dispatcher_test

import (
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/store/object"
)

func TestServe_NodeThatIsTooOldIsAwayWhileItTries(t *testing.T) {
	run(t, func(t *testing.T, w *world) { //nolint:thelper // the body of the test
		hello := func(version string) *wire.Message {
			_, m := w.hello(&wire.Hello{Protocol: wire.Protocol, Description: swarm.NodeDescription{Engine: swarm.EngineDescription{EngineVersion: version}}})
			return m
		}
		for range 2 { // the second time, the node is down at first
			for range 20 {
				if m := hello("1.1.0"); m.Error == nil || !strings.Contains(m.Error.Text, "runs Skep 1.1.0, and must be upgraded") {
					t.Fatalf("the node gets %+v", m)
				}
				w.wantAfter(8*time.Second, swarm.NodeStateDisconnected)
			}
			if n := w.node("n1"); n.Description.Engine.EngineVersion != "1.1.0" || object.NodeReasonOf(n.Status) != object.NodeAway {
				t.Errorf("the node has version %q and the status %+v", n.Description.Engine.EngineVersion, n.Status)
			}
			w.wantAfter(time.Minute, swarm.NodeStateDown)
		}
		if m := hello("1.2.0"); m.Welcome == nil {
			t.Errorf("after its upgrade the node gets %+v", m)
		}
		w.wantAfter(time.Second, swarm.NodeStateReady)
	})
}

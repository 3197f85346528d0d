package dispatcher_test

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/store/labelspec"
)

func TestServe_SendsNothingAboveTheNodesLevel(t *testing.T) {
	for level, want := range map[string]string{"5": ">1", "6": ">1 +s-t1/1 +word +t1"} {
		run(t, func(t *testing.T, w *world) {
			t.Helper()
			w.task("t1", "n1", "word")
			engine := swarm.EngineDescription{Labels: map[string]string{labelspec.Format: level}}
			a, _ := w.hello(&wire.Hello{Protocol: wire.Protocol, Description: swarm.NodeDescription{Engine: engine}})
			if got := a.assignments(); got != want {
				t.Errorf("level %s: got %q, want %q", level, got, want)
			}
		})
	}
}

package volumehost_test

import (
	"testing"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/exec/volumes"
)

func TestShutdown_TheLastSyncCountsAlthoughTheClockWasSetBack(t *testing.T) {
	client, a, _ := pair(t)
	_, err := a.HandOut(volumes.Ref(at(1)), time.Now().Add(time.Hour).UnixNano())
	must(t, err)
	a.host.BeginShutdown()
	stopped := a.host.Shutdown().Stopped[at(1).ID]
	sent, err := client.Copy(t.Context(), syncRequest(1, "a", "b", volumerpc.Instant), nil)
	must(t, err)
	if stopped == 0 || sent.Taken < stopped {
		t.Errorf("the sync of %d does not count as the last after %d", sent.Taken, stopped)
	}
}

func TestEndShutdown_LeavesTheShutdownOfTheMachineInForce(t *testing.T) {
	_, a, _ := pair(t)
	a.host.BeginShutdown()
	a.host.BeginShutdown()
	for _, want := range []bool{true, false} {
		if a.host.EndShutdown(); a.host.ShutsDown() != want {
			t.Errorf("it shuts down: %t, want %t", !want, want)
		}
	}
}

package appliance

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestStopHolds_DelayTheStopUntilTheirRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		holds := newStopHolds()
		signalled, signal := context.WithCancel(t.Context())
		running, cancel := holds.outlast(signalled)
		defer cancel()
		release := holds.hold()
		signal()
		if synctest.Wait(); running.Err() != nil {
			t.Error("the node has stopped while it was held")
		}
		release()
		if synctest.Wait(); running.Err() == nil {
			t.Error("the node still runs")
		}
	})
}

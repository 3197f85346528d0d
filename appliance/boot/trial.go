package boot

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// After an OS update, the new version is "on trial": the boot loader starts it a few times at most, and then falls
// back to the old one unless the node has declared it healthy (package upgrade). That works only if a bad version
// reboots instead of hanging, which this file ensures.

const (
	// completeMarker is the last file in the initramfs. If it is missing, the archive was truncated, and the kernel
	// booted without the rest.
	completeMarker = "/.complete"
	// healthyMarker is the file that the node writes once it has been healthy for long enough.
	healthyMarker = "/run/skep/healthy"
	// trialTimeout is how long a new version has to write healthyMarker.
	trialTimeout = 5 * time.Minute
)

var errIncomplete = errors.New("the OS image was not loaded completely: it is damaged, or the machine has too little memory")

// watchTrial reboots a machine that is on trial if its initramfs is incomplete, or if the node does not become
// healthy in time. If the machine is not on trial, it only reports an incomplete initramfs.
func (m *machine) watchTrial(ctx context.Context) error {
	_, err := os.Stat(completeMarker)
	if err != nil {
		err = errIncomplete
	}
	if _, on := m.args["skep.try"]; !on {
		return err
	}
	if err != nil {
		m.journal.log("trial: %v", err)
		m.shutdown.restart(2 * time.Second)
	}
	after(ctx, trialTimeout, func() {
		if _, err := os.Stat(healthyMarker); err != nil {
			m.journal.log("trial: the node is not healthy %v after booting the update; rebooting", trialTimeout)
			requestShutdown(unix.SIGTERM)
		}
	})
	return nil
}

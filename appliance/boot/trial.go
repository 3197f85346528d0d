package boot

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// complete is the last file of the initramfs. If it is missing, the archive was cut
	// off, and the kernel went on without the rest.
	complete = "/.complete"
	// healthy is the file that the node writes when it has been healthy for long enough.
	healthy = "/run/skep/healthy"
	// trial is how long a new version of the system may take until then.
	trial = 5 * time.Minute
)

var errIncomplete = errors.New("the OS image was not loaded completely: it is damaged, or the machine has too little memory")

// watchTrial restarts a machine that has a new version of the system on trial, if the
// initramfs is not complete or the node does not become healthy in time. The boot loader
// counts the tries, and returns to the old version.
func (m *machine) watchTrial(ctx context.Context) error {
	_, err := os.Stat(complete)
	if err != nil {
		err = errIncomplete
	}
	if _, on := m.args["skep.try"]; !on {
		return err
	}
	if err != nil {
		m.journal.log("trial: %v", err)
		m.ending.restart(2 * time.Second)
	}
	after(ctx, trial, func() {
		if _, err := os.Stat(healthy); err != nil {
			m.journal.log("trial: the node is not healthy %v after booting the update; rebooting", trial)
			requestEnd(unix.SIGTERM)
		}
	})
	return nil
}

package procs

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// sessionRounds bounds the search for processes that were forked while others were killed.
const sessionRounds = 50

// KillSession kills a process that was executed in a container, together with its descendants. Each such process leads a
// Unix session, which its children inherit, so we kill the container's processes in the session of the PID leader.
func (t *Table) KillSession(id string, leader int) error {
	if leader <= 0 {
		return nil // the process has not started
	}
	for range sessionRounds {
		pids, err := t.List(id)
		if err != nil {
			return err
		}
		found := false
		for _, pid := range pids {
			if session, _ := unix.Getsid(pid); session != leader && pid != leader {
				continue
			}
			found = true
			if err = t.Signal(id, pid, unix.SIGKILL); err != nil && !errors.Is(err, os.ErrProcessDone) {
				return err
			}
		}
		if !found {
			return nil
		}
		<-time.After(killPoll)
	}
	return fmt.Errorf("the processes of session %d have not exited", leader)
}

package walktest

import (
	"errors"
	"slices"
	"strings"
	"time"
)

// These steps of the random test are an operator's routine work: draining a node, giving up a dead machine,
// maintenance, restarting a container, and restoring the swarm. drainHome and bury first repair all faults (mend), so
// that they can demand a definite outcome.
//
// A writer is a stack's task, which reports each record that it writes, and the stack's home is the machine on which
// it last ran. w.desk is the manager at which commands are typed.

const (
	drainsEnd     = "a drain empties its node"
	deadStaysDead = "the hints also work while the dead machine stays dead"
)

// volumeStatus is what the operator reads of a volume.
type volumeStatus struct {
	State  string
	Backup struct {
		Asked, Answered uint64
		Last            struct{ ID string }
	}
	Copies []struct {
		Up    bool
		Taken time.Time
	}
}

func (w *walk) statusOf(volume string) volumeStatus {
	v, _ := get[volumeStatus](w, w.desk, "/skep/volumes/"+volume) // one that cannot be read has nothing
	return v
}

// writesElsewhere reports whether a task on another machine than the given one has written to a volume since a mark.
func (w *walk) writesElsewhere(volume, machine string, since mark) bool {
	return slices.ContainsFunc(w.ledger.active(volume, since, 1), func(x *writer) bool { return x.machine != machine })
}

func upToDate(w *walk, args []string) bool { return deployed(w, args) && len(w.outdated()) == 0 }

// drainHome drains the machine of a stack's task, which must then run elsewhere.
func drainHome(w *walk, args []string) error {
	if err := mend(w, nil); err != nil {
		return err
	}
	volume, home, since := volumeOf(args[0]), w.home(args[0]), w.ledger.mark()
	w.run(w.desk, "node", "update", "--availability", "drain", home)
	return w.await(patience, func() error {
		if !w.writesElsewhere(volume, home, since) {
			return violated(drainsEnd, "%s has not left %s", volume, home)
		}
		return nil
	})
}

// survives reports whether the swarm keeps a leader without a machine.
func (w *walk) survives(name string) bool { return !isManager(name) || len(aManager(w.names)) >= 3 }

func isCopied(w *walk, args []string) bool { return upToDate(w, args) && w.copies[args[0]] != "1" }

func mayBury(w *walk, args []string) bool {
	return isCopied(w, args) && w.survives(w.home(args[0]))
}

// bury switches a stack's home off once its volume has a copy, and leaves it off. Following the hints of skep status
// must bring the task back elsewhere.
func bury(w *walk, args []string) error {
	if err := mend(w, nil); err != nil {
		return err
	}
	stack, volume, home := args[0], volumeOf(args[0]), w.home(args[0])
	if !w.survives(home) || w.awaitCopy(volume) != nil {
		return nil //nolint:nilerr // the volume has moved, or a new swarm has deployed it with other options
	}
	w.powerOff(home)
	if err := w.checkForecast(); err != nil {
		return err
	}
	since, tried := w.ledger.mark(), time.Time{}
	return w.await(2*patience, func() error {
		if w.writesElsewhere(volume, home, since) {
			return nil
		}
		if atDesk(w, nil) && time.Since(tried) > retryTime {
			w.followHintsOf(stack)
			tried = time.Now()
		}
		return violated(deadStaysDead, "%s has no writer without %s", volume, home)
	})
}

// awaitCopy waits for a copy that is newer than the call.
func (w *walk) awaitCopy(volume string) error {
	now := time.Now()
	return w.await(returnTime, func() error {
		for _, c := range w.statusOf(volume).Copies {
			if c.Up && c.Taken.After(now) {
				return nil
			}
		}
		return errors.New("no copy")
	})
}

// maintain puts a machine in maintenance, until the next mend.
func maintain(w *walk, args []string) error {
	clear(w.episode.serving)
	w.run(w.desk, "node", "update", "--label-add", maintenanceLabel+"=active", "--availability", "drain", args[0])
	return nil
}

const maintenanceLabel = "skep.maintenance"

// restart runs "docker restart" on the container of a stack's task, as tools for containers let a user do.
func restart(w *walk, args []string) error {
	x := w.ledger.latest(volumeOf(args[0]))
	w.run(x.machine, "restart", "--timeout", "2", strings.Join([]string{serviceOf(args[0]), "1", x.task}, "."))
	return nil
}

// restoreSwarm backs the swarm up, gives it up, and brings it back from the target.
func restoreSwarm(w *walk, _ []string) error {
	if _, ok := w.run(w.desk, "swarm", "backup", "now", "offsite"); !ok {
		return nil
	}
	for _, name := range w.names {
		if w.reachable(name) {
			w.leave(name)
		}
	}
	w.run(w.desk, "restore", "--from", w.path("offsite.env"))
	return nil
}

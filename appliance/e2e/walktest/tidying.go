package walktest

import (
	"errors"
	"fmt"
	"os"
	"slices"
)

// After faults, "skep status" may go on showing warnings although the swarm works again, for example about data that
// Skep has kept for the user. These steps of the random test clear them as an operator would: they discard such data,
// or acknowledge the warning. Each first calls mend, which repairs all faults. w.desk is the manager at which commands
// are typed.

const (
	discardedIsGone     = "discarded data is gone, and nothing else"
	clonesAreWhole      = "kept data becomes a new volume, and the task keeps running"
	copiesAreWhole      = "a copy of a stack has its data, and the task keeps running"
	acknowledgedIsQuiet = "an acknowledged warning is no problem"
)

// dataDir is a line of skep volume ls --all.
type dataDir struct {
	ID, Volume, Kind string
	Whole            bool
}

func (w *walk) dirs() ([]dataDir, error) {
	reply, err := get[struct{ Pieces []dataDir }](w, w.desk, "/skep/volume-data")
	return reply.Pieces, err
}

// discard deletes one directory that Skep has kept of a stack's volumes. After mend the running task has all records
// that must not be lost, so the test records no consent to a loss: if the command deletes any of them, the oracles
// fail.
func discard(w *walk, args []string) error {
	if err := mend(w, nil); err != nil {
		return err
	}
	all, _ := w.dirs() // without a list there is nothing to choose
	i := slices.IndexFunc(all, func(p dataDir) bool {
		ofStack := p.Volume == volumeOf(args[0]) || p.Volume == spoolOf(args[0])
		return ofStack && (p.Kind == "set aside" || p.Kind == "before a loss")
	})
	if i < 0 {
		return nil
	}
	p := all[i]
	if _, ok := w.run(w.desk, "volume", "discard", p.Volume, p.ID, "--yes"); !ok {
		return nil
	}
	return w.await(returnTime, func() error {
		left, err := w.dirs()
		if slices.Contains(left, p) {
			return violated(discardedIsGone, "%s of %s is still listed", p.ID, p.Volume)
		}
		return err
	})
}

// clone makes a new volume of data that Skep has kept of a stack's volume, checks it, and removes it.
func clone(w *walk, args []string) error {
	if err := mend(w, nil); err != nil {
		return err
	}
	volume := volumeOf(args[0])
	all, _ := w.dirs() // without a list there is nothing to choose
	all = slices.DeleteFunc(all, func(p dataDir) bool {
		return p.Volume != volume || !p.Whole || !slices.Contains([]string{"earlier", "set aside", "before a loss"}, p.Kind)
	})
	if len(all) == 0 {
		return nil
	}
	w.checked++
	p, name, serving := all[len(w.done)%len(all)], fmt.Sprint("check", w.checked), w.ledger.latest(volume)
	if out, ok := w.runWithin(patience, w.desk, "volume", "clone", volume, p.ID, name); !ok {
		if left, _ := w.dirs(); !slices.Contains(left, p) {
			return nil // earlier states are thinned out all the time
		}
		return violated(clonesAreWhole, "%s of %s: %s", p.ID, volume, out)
	}
	if last, whole := w.readVolume(name); !whole {
		return violated(clonesAreWhole, "the clone of %s (%s) is damaged after %v", p.ID, p.Kind, last)
	}
	if w.listen(); w.ledger.latest(volume) != serving {
		return violated(clonesAreWhole, "the task of %s has started again", volume)
	}
	return w.removeChecked(name)
}

// copyFile has the volumes of [stackFile], and no task that would change them.
const copyFile = `services:
  db: {image: busybox, volumes: ["data:/data", "spool:/spool"], deploy: {replicas: 0}}
volumes: {data: {driver: skep}, spool: {driver: skep}}
`

// mayCopyStack is false in the simulated world, which has only Docker's "stack deploy".
func mayCopyStack(w *walk, args []string) bool {
	_, isReal := w.world.(RealDisks)
	return isReal && upToDate(w, args) && !w.upgrading
}

// copyStack makes a new stack from the live volumes of one that runs, checks its data, and removes it.
func copyStack(w *walk, args []string) error {
	if err := errors.Join(mend(w, nil), os.WriteFile(w.path("copy.yml"), []byte(copyFile), 0o600)); err != nil {
		return err
	}
	volume := volumeOf(args[0])
	w.checked++
	name, serving := fmt.Sprint("check", w.checked), w.ledger.latest(volume)
	out, ok := w.runWithin(patience, w.desk, "stack", "deploy", "--detach", "--resolve-image", "never", "-c", w.path("copy.yml"), "--from", args[0], "--allow-same-variables", name)
	if !ok {
		return violated(copiesAreWhole, "%s: %s", args[0], out)
	}
	if last, whole := w.readVolume(volumeOf(name)); !whole || len(w.filesOf(volumeOf(name))) == 0 {
		return violated(copiesAreWhole, "the copy of %s is missing, or damaged after %v", volume, last)
	}
	if w.listen(); w.ledger.latest(volume) != serving {
		return violated(copiesAreWhole, "the task of %s has started again", volume)
	}
	if err := w.await(patience, func() error { // until the release has created the service
		_, err := get[struct{}](w, w.desk, "/services/"+serviceOf(name))
		return err
	}); err != nil {
		return err
	}
	w.run(w.desk, "stack", "rm", name)
	return errors.Join(w.removeChecked(spoolOf(name)), w.removeChecked(volumeOf(name)))
}

// mayAcknowledge is false in the simulated world, whose API cannot acknowledge problems.
func mayAcknowledge(w *walk, _ []string) bool {
	if !atDesk(w, nil) || len(w.outdated()) > 0 {
		return false
	}
	_, err := get[any](w, w.desk, "/skep/problems/accepted")
	return err == nil
}

// acknowledge runs "skep status ack" for a warning, and takes that back, since the other oracles need to see every
// problem.
func acknowledge(w *walk, _ []string) error {
	if err := mend(w, nil); err != nil {
		return err
	}
	all, _ := w.problems() // without a list there is nothing to choose
	i := slices.IndexFunc(all, func(p problem) bool { return p.Severity == "warning" })
	if i < 0 {
		return nil
	}
	id := all[i].ID
	if _, ok := w.run(w.desk, "status", "ack", "--for", "1h", id); !ok {
		return nil
	}
	err := w.await(returnTime, func() error {
		now, listErr := w.problems()
		if slices.ContainsFunc(now, func(p problem) bool { return p.ID == id }) {
			return violated(acknowledgedIsQuiet, "status still has %v", all[i])
		}
		return listErr
	})
	return errors.Join(err, w.await(returnTime, func() error {
		if out, ok := w.run(w.desk, "status", "unack", id); !ok {
			return errors.New("status unack: " + out)
		}
		return nil
	}))
}

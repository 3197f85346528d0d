package walktest

import (
	"errors"
	"slices"
	"time"
)

// These steps of the random test turn on the automatic failover of a volume, and take away its home, the machine on
// which its task writes. A failover may lose the latest records. The test accepts a loss only with a consent
// (consent.go), so standingConsent makes one from the option max_loss. A failover from a machine that was never off
// or cut off gets none, and fails the test, as does one that loses more than max_loss.

// The promises for a volume that fails over by itself.
const (
	oneHome    = "no two homes acknowledge writes at one time"
	readyMeans = "a volume that is ready to fail over does so"
)

const maxLoss = 30 * time.Second

func mayFailOver(w *walk, args []string) bool {
	return upToDate(w, args) && len(aManager(w.names)) >= 3
}

// failOver lets a volume fail over by itself from now on.
func failOver(w *walk, args []string) error {
	w.copies[args[0]] = max(w.copies[args[0]], "2")
	w.failsOver[volumeOf(args[0])] = true
	w.run(w.desk, "volume", "update", volumeOf(args[0]),
		"-o", "copies="+w.copies[args[0]], "-o", "every=2s", "-o", "failover=auto", "-o", "max_loss="+maxLoss.String())
	return nil
}

// pullPlug repairs all machines, waits until the volume is ready to fail over, and then switches its home off or cuts
// it off. The task must start elsewhere without any command.
func pullPlug(w *walk, args []string) error {
	if err := errors.Join(mend(w, nil), failOver(w, args)); err != nil {
		return err
	}
	volume, r := volumeOf(args[0]), w.newRescue(args[0])
	err := w.await(patience, func() error {
		state := w.statusOf(volume).State
		if state == "in doubt" { // a machine that has just joined again has brought other data, and that needs a choice
			_ = r.act() // follow the hints of status; the next pass shows whether that has helped
		}
		if state != "ready to fail over" {
			return violated(readyMeans, "all is well, and %s is %s", volume, state)
		}
		return nil
	})
	home := w.home(args[0])
	fault, _ := stepNamed(args[1])
	if err = errors.Join(err, fault.do(w, []string{home})); err != nil {
		return err
	}
	since := w.ledger.mark()
	return w.await(patience, func() error {
		if !w.writesElsewhere(volume, home, since) {
			return violated(readyMeans, "%s has no writer without %s", volume, home)
		}
		return nil
	})
}

// noteAbsence records that a machine is switched or cut off now.
func (w *walk) noteAbsence(name string) {
	w.episode.absences = append(w.episode.absences, absence{name, time.Now()})
}

type absence struct {
	machine string
	since   time.Time
}

// standingConsent returns the consent for the records that the new writer x may lack because of a failover, or nil if
// no failover can explain its start.
func (w *walk) standingConsent(x *writer) *consent {
	previous := w.ledger.latest(x.volume)
	if !w.failsOver[x.volume] || previous == nil || previous.machine == x.machine {
		return nil
	}
	i := slices.IndexFunc(w.episode.absences, func(a absence) bool { return a.machine == previous.machine })
	if i < 0 {
		return nil
	}
	c := &consent{volume: x.volume, prompt: "max_loss: " + maxLoss.String()}
	if !w.ledger.wentBack() { // an older disk loses more by itself
		c.asOf = w.episode.absences[i].since.Add(-maxLoss)
		previous.deposedBy = x
	}
	return c
}

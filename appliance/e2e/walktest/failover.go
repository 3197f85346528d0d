package walktest

import (
	"errors"
	"slices"
	"time"
)

// These steps of the random test turn on the automatic failover of a volume, and take away its home, the machine on
// which its task writes. A failover may lose the latest records. The test accepts a loss only with a consent
// (consent.go), so standingConsent makes one from the option max_loss. A failover from a machine that never lost its power,
// network or disk gets none, and fails the test, as does one that loses more than max_loss.

// The promises for a volume that fails over by itself.
const (
	oneHome    = "no two homes acknowledge writes at one time"
	readyMeans = "a volume that is ready to fail over does so"
	waitsFirst = "a failover waits for failover_after"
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

// awaitReady repairs all machines, and waits until the volume of a stack is ready to fail over.
func awaitReady(w *walk, args []string) error {
	if err := errors.Join(mend(w, nil), failOver(w, args)); err != nil {
		return err
	}
	volume, r := volumeOf(args[0]), w.newRescue(args[0])
	return w.await(patience, func() error {
		state := w.statusOf(volume).State
		if state == "in doubt" { // a machine that has just joined again has brought other data, and that needs a choice
			_ = r.act() // follow the hints of status; the next pass shows whether that has helped
		}
		if state != "ready to fail over" {
			return violated(readyMeans, "all is well, and %s is %s", volume, state)
		}
		return nil
	})
}

// pullPlug gives the home of a volume that is ready to fail over a fault. The task must start elsewhere without any command.
func pullPlug(w *walk, args []string) error {
	if err := awaitReady(w, args); err != nil {
		return err
	}
	home := w.home(args[0])
	fault, _ := stepNamed(args[1])
	return errors.Join(fault.do(w, []string{home}), w.awaitFailover(volumeOf(args[0]), home), w.checkForecast())
}

func mayKillDisk(w *walk, args []string) bool {
	_, can := w.world.(RealDisks)
	return can && mayFailOver(w, args)
}

// killDisk is pullPlug with a disk that dies while its machine runs on. The oracles read all disks, so this one
// works again after the step.
func killDisk(w *walk, args []string) error {
	if err := awaitReady(w, args); err != nil {
		return err
	}
	home := w.home(args[0])
	w.noteAbsence(home)
	revive := w.world.(RealDisks).KillDisk(home)
	err := w.awaitFailover(volumeOf(args[0]), home)
	w.powerOff(home)
	revive()
	return err
}

// handOver is pullPlug with an orderly poweroff, after which the new task must have every record.
func handOver(w *walk, args []string) error {
	if err := awaitReady(w, args); err != nil {
		return err
	}
	volume, home := volumeOf(args[0]), w.home(args[0])
	if err := errors.Join(shutDown(w, []string{home, "poweroff"}), w.awaitFailover(volume, home)); err != nil {
		return err
	}
	if missed := w.ledger.missed(w.ledger.latest(volume)); len(missed) > 0 {
		return violated(shutdownsKeep, "%s has left %s without %v", volume, home, missed[0])
	}
	return nil
}

// failOverLate is pullPlug with the option failover_after, which it takes back afterwards.
func failOverLate(w *walk, args []string) error {
	// The wait is well above the time of a failover. It may count from the last message of the home.
	const wait, slack = 55 * time.Second, 5 * time.Second
	if err := awaitReady(w, args); err != nil {
		return err
	}
	volume, home := volumeOf(args[0]), w.home(args[0])
	if out, ok := w.run(w.desk, "volume", "update", volume, "-o", "failover_after="+wait.String()); !ok {
		return violated(waitsFirst, "%s", out)
	}
	began := time.Now()
	w.powerOff(home)
	if err := w.awaitFailover(volume, home); err != nil {
		return err
	}
	if took := time.Since(began); took < wait-slack {
		return violated(waitsFirst, "%s has left %s after %v, and not %v", volume, home, took, wait)
	}
	w.findDesk()
	w.run(w.desk, "volume", "update", volume, "--rm", "failover_after")
	return w.checkForecast()
}

func (w *walk) awaitFailover(volume, home string) error {
	since := w.ledger.mark()
	return w.await(patience, func() error {
		if !w.writesElsewhere(volume, home, since) {
			return violated(readyMeans, "%s has no writer without %s", volume, home)
		}
		return nil
	})
}

// noteAbsence records that a machine is switched or cut off now, or that its disk fails.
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

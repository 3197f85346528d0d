package walktest

import (
	"slices"
	"time"
)

// An oracle checks one promise of Skep during the random test. Those here are about volumes. Each stack has one task,
// a writer, which appends numbered records to its volume, and the ledger knows which records were acknowledged
// (ledger.go). The oracles compare that with the machines' disks, with the writers that are active, and with what
// "skep status" says. The step mend repairs all faults, and ends an episode of the test.

// moment is when an oracle is asked.
type moment int

const (
	// afterStep is for oracles that do not wait, so that the next step meets work that is under way.
	afterStep moment = iota
	// atLook is with the faults in place, in the step look and at the beginning of mend.
	atLook
	// atMend is after all machines have been repaired, and are in one swarm.
	atMend
)

// The promises that the oracles check.
const (
	keptRecords   = "an acknowledged record is gone only if its last disk was destroyed or a prompt said so"
	servedOrNamed = "a task serves the newest records, or status names the volume"
	oneInstant    = "a task finds every block of its volume as it was at one instant"
	movesEnd      = "a move ends with the task running"
	hintsLead     = "following the hints ends with one writer on the newest data"
	goodBackups   = "a backup that is shown as good restores"
)

// oracle checks a promise for the volume of one stack.
type oracle struct {
	at    moment
	check func(w *walk, stack string) error
	// ofSites is set if it is asked for each site instead.
	ofSites bool
}

func oracles() []oracle {
	return []oracle{
		{at: afterStep, check: checkKept},
		{at: atLook, check: func(w *walk, _ string) error { return w.checkForecast() }},
		{at: atLook, check: checkServed},
		{at: atLook, check: checkMoved},
		{at: afterStep, check: checkOwnAnswers, ofSites: true},
		{at: atLook, check: checkNamed, ofSites: true},
		{at: atMend, check: checkHints},
		{at: atMend, check: checkBackups},
	}
}

// judge runs the oracles of a moment for every stack or site, and returns the first violation.
func (w *walk) judge(now moment) error {
	if w.project != nil {
		return w.project.askOracles()
	}
	for _, o := range oracles() {
		subjects := w.stacks()
		if o.ofSites {
			subjects = w.sites
		}
		for _, stack := range subjects {
			if o.at != now {
				continue
			}
			if err := o.check(w, stack); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkKept looks for every record on all disks. It looks again before it fails, because the data
// may be on its way from a disk that is read later to one that was read before.
func checkKept(w *walk, stack string) error {
	return w.await(2*time.Second, func() error {
		for _, r := range w.ledger.lacking(volumeOf(stack), w.heldAnywhere()) {
			if !slices.ContainsFunc(w.ledger.consents, func(c *consent) bool { return c.announced(r) }) {
				return violated(keptRecords, "no disk has %v of %s", r, volumeOf(stack))
			}
		}
		return nil
	})
}

// checkServed checks that a stack has a writer with all records, or else that status names its volume. It does not
// blame the swarm for machines that it cannot reach: neither for their writers, nor for their records. Those count at
// the next mend.
func checkServed(w *walk, stack string) error {
	volume, since := volumeOf(stack), w.ledger.mark()
	verdict := violated(servedOrNamed, "%s has no writer, and status does not say so", volume)
	return w.await(patience, func() error {
		nodes, ok := w.findDesk()
		if wanted, err := w.wanted(stack); !ok || err == nil && !wanted {
			return nil
		}
		active := w.ledger.active(volume, since, 1)
		if len(active) == 0 {
			// A task also waits for reasons that are not its volume's, as when all nodes are drained.
			if len(w.naming(volume, serviceOf(stack))) > 0 {
				return nil
			}
			return verdict
		}
		since = w.ledger.mark()
		inTouch := slices.DeleteFunc(slices.Clone(w.names), func(name string) bool {
			return !w.reachable(name) || !listsReady(nodes, name)
		})
		held := w.heldBy(inTouch...)
		for _, x := range active {
			missed := w.ledger.missed(x)
			if i := slices.IndexFunc(missed, held.has); i >= 0 && slices.Contains(inTouch, x.machine) && len(w.naming(volume)) == 0 {
				verdict = violated(servedOrNamed, "the task of %s on %s lacks %v, and status does not name the volume", volume, x.machine, missed[i])
				return verdict
			}
		}
		return nil
	})
}

// checkMoved checks that a stack has a writer, without help from the operator, if nothing but drains and moves can
// have stopped it. A fault of a move's target is no excuse, unless the target had all records: then the volume may
// have moved there already.
func checkMoved(w *walk, stack string) error {
	volume, since := volumeOf(stack), w.ledger.mark()
	if !w.episode.serving[volume] || slices.ContainsFunc(w.episode.harmed, isManager) {
		return nil
	}
	return w.await(patience, func() error {
		x := w.ledger.latest(volume)
		if len(w.ledger.active(volume, since, 1)) > 0 || w.heldBy(w.episode.harmed...).has(x.last()) {
			return nil
		}
		return violated(movesEnd, "%s has no writer, although %s has its data and is well", volume, x.machine)
	})
}

// checkHints follows the hints of status about a volume until it has exactly one writer, on the newest data.
func checkHints(w *walk, stack string) error {
	volume, since, r := volumeOf(stack), w.ledger.mark(), w.newRescue(stack)
	verdict := violated(hintsLead, "%s has no writer", volume)
	return w.await(patience, func() error {
		if len(w.ledger.active(volume, since, 2)) > 0 {
			// One writer has written twice, so any other has had the time to write once.
			verdict = w.soleWriter(w.ledger.active(volume, since, 1))
			since = w.ledger.mark()
		}
		if verdict == nil {
			return nil
		}
		if err := r.act(); err != nil {
			return violated(hintsLead, "%v", err)
		}
		return verdict
	})
}

// soleWriter settles the ledger if there is one writer, which has the newest data and is to stay.
func (w *walk) soleWriter(active []*writer) error {
	x := active[len(active)-1]
	if len(active) > 1 {
		return violated(hintsLead, "%s has writers on %s and %s", x.volume, active[0].machine, x.machine)
	}
	if missed := w.ledger.missed(x); len(missed) > 0 {
		return violated(hintsLead, "the task of %s on %s lacks %v", x.volume, x.machine, missed[0])
	}
	if !w.atRest(x) {
		return violated(hintsLead, "%s does not come to rest with its writer on %s", x.volume, x.machine)
	}
	w.ledger.settle(x)
	return nil
}

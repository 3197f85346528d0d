package walktest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// The random test runs in episodes: a series of commands and faults, and then the step mend. That repairs all
// machines, puts the swarm together again, and has the operator follow the hints of "skep status" until each stack's
// task, the writer, runs again on the newest data. This file has that step, and the operator's strategy for one stack
// (rescue). The oracle checkHints drives the latter.

const (
	// readingTime is how long a hint has to stand before the operator follows it. Status needs a
	// moment to take in the nodes that have just returned.
	readingTime = 4 * time.Second
	// retryTime is the least time between two tries of one command.
	retryTime = 15 * time.Second
)

// stacks returns those that were ever deployed.
func (w *walk) stacks() []string {
	return slices.DeleteFunc(stacks(), func(stack string) bool { return w.copies[stack] == "" })
}

// look is the step that runs the oracles while the faults are still in place.
func look(w *walk, _ []string) error { return w.judge(atLook) }

// mend ends an episode. It runs the oracles once more with the faults in place, ends all faults, and recovers.
func mend(w *walk, _ []string) error {
	for _, name := range w.outdated() {
		w.upgrade(name) // the oracles hold this version to its promises, and not the previous one
	}
	if err := w.judge(atLook); err != nil {
		return err
	}
	w.world.Isolate(nil)
	for _, name := range w.names {
		m := w.machines[name]
		m.cut = false
		if m.full {
			m.full = false
			w.world.Fill(name, false)
		}
		w.setBroken(name, false)
		w.start(name)
	}
	for _, name := range w.episode.readers {
		w.run(name, "rm", "--force", "reader")
	}
	if err := w.recover(); err != nil {
		return err
	}
	return w.finishUpgrade()
}

// recover brings the swarm and its stacks back on machines that are well, and begins an episode.
func (w *walk) recover() error {
	if err := w.reunite(); err != nil {
		return err
	}
	if err := w.mendTunnel(); err != nil {
		return err
	}
	if err := w.mendUsers(); err != nil {
		return err
	}
	if err := w.judge(atMend); err != nil {
		return err
	}
	w.episode = episode{serving: map[string]bool{}, calm: true}
	w.ledger.olderDisks = nil
	for _, stack := range w.stacks() {
		w.episode.serving[volumeOf(stack)] = true
	}
	return nil
}

// wanted reports whether the swarm is to run a task of a stack.
func (w *walk) wanted(stack string) (bool, error) {
	all, err := get[[]service](w, w.desk, "/services")
	return slices.ContainsFunc(all, func(s service) bool {
		return s.Spec.Name == serviceOf(stack) && s.Spec.Mode.Replicated.Replicas > 0
	}), err
}

// rescue is the operator's attempt to get the task of one stack back.
type rescue struct {
	*walk
	stack, volume string
	began         time.Time
	// seen has the hints that status shows, and since when. tried has the last try of each command.
	seen, tried map[string]time.Time
}

func (w *walk) newRescue(stack string) *rescue {
	return &rescue{walk: w, stack: stack, volume: volumeOf(stack), began: time.Now(), tried: map[string]time.Time{}}
}

// due reports whether a command may be tried now, and notes the try.
func (r *rescue) due(command string) bool {
	if time.Since(r.tried[command]) < retryTime {
		return false
	}
	r.tried[command] = time.Now()
	return true
}

// act deploys the stack if the swarm lacks it, and follows the hints that have stood for a while.
func (r *rescue) act() error {
	nodes, ok := r.findDesk()
	if !ok {
		return errors.New("no manager has a leader")
	}
	// All machines run, so the operator gives none up. One that has booted several times within seconds may not register
	// for a while, and is declared down after it has looked ready.
	if i := slices.IndexFunc(nodes, func(n node) bool { return !n.ready() }); i >= 0 {
		return fmt.Errorf("node %s is %s", nodes[i].ID, nodes[i].Status.State)
	}
	if wanted, err := r.wanted(r.stack); err == nil && !wanted && r.due("deploy") {
		if err = r.deploy(r.stack, true); err != nil {
			return err
		}
		if wanted, _ = r.wanted(r.stack); !wanted { // a deploy keeps the number of replicas
			r.run(r.desk, "service", "scale", "--detach", serviceOf(r.stack)+"=1")
		}
	}
	before := r.seen
	r.seen = map[string]time.Time{}
	for _, p := range r.inTurn(r.naming(r.volume, spoolOf(r.stack))) {
		since, known := before[p.Hint]
		if !known {
			since = time.Now()
		}
		r.seen[p.Hint] = since
		if time.Since(since) >= readingTime && r.due(p.Hint) {
			r.note("status: %v", p)
			r.follow(r.volume, p.Hint, true)
			return nil // the other hints may be outdated now
		}
	}
	if len(r.seen) > 0 && time.Since(r.began) > 2*readingTime && r.lost() && r.due("start over") {
		r.startOver()
	}
	return nil
}

// inTurn puts the hints first that have waited longest for a try. Otherwise the first few could take
// all the time.
func (r *rescue) inTurn(all []problem) []problem {
	slices.SortStableFunc(all, func(a, b problem) int { return r.tried[a.Hint].Compare(r.tried[b.Hint]) })
	return all
}

// lost reports whether the faults have destroyed every record of the volume, so that there is no data left to rescue.
func (r *rescue) lost() bool { return len(r.ledger.lacking(r.volume, nil)) == 0 }

// startOver restores a volume that no disk has. Without a backup it removes the volume, and the
// next deploy makes a new one.
func (r *rescue) startOver() {
	if r.confirm(r.volume, r.desk, []string{"volume", "restore", r.volume}, false) {
		return
	}
	r.run(r.desk, "stack", "rm", r.stack)
	_ = r.await(returnTime, func() error { // its tasks have to end first
		for _, volume := range []string{r.volume, spoolOf(r.stack)} {
			if out, ok := r.run(r.desk, "volume", "rm", volume); !ok && !strings.Contains(out, "no such volume") {
				return errors.New(out)
			}
		}
		return nil
	})
	delete(r.tried, "deploy")
}

// atRest reports whether a writer is meant to keep running: no move, restore or promotion is about to stop it, and
// the operator is not asked to choose the data. A copy that seems newer can turn up just after the task has started.
func (w *walk) atRest(x *writer) bool {
	type volume struct {
		Home, Doubt string
		Move        *struct{}
	}
	v, err := get[volume](w, w.desk, "/skep/volumes/"+x.volume)
	isSettled := v.Move == nil && v.Doubt != "behind"
	if err != nil || !isSettled || v.Home != x.machine {
		return false
	}
	task, err := get[struct{ DesiredState string }](w, w.desk, "/tasks/"+x.task)
	return err == nil && task.DesiredState == "running"
}

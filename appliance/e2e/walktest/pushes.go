package walktest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// deployLimit is how long a deploy may take. waitLimit is when the operator interrupts one that is
	// right to wait for ever, as for a task that does not listen.
	deployLimit = 4 * time.Minute
	waitLimit   = 50 * time.Second
	// settleTime is how long all nodes may take to show what a command has reported as done.
	settleTime = 5 * time.Second
	allowEmpty = "--allow-empty"
)

// attempt is a deploy that was typed.
type attempt struct {
	checkout
	result
	place   string
	options []string
}

func (a attempt) askedToAllow() bool { return a.exit > 0 && strings.Contains(a.out, allowEmpty) }

// mayWait reports whether a deploy of the edited checkout need not come to an end.
func (p *project) mayWait() bool {
	c := p.edited
	endsListener := c.MetricsOff && len(p.worked) > 0 && (!p.whole || !p.good().MetricsOff)
	return c.fault == isDeaf || c.fault == fitsNoNode || endsListener
}

// mayRefuse reports whether a deploy has a reason to refuse the edited checkout, and has named it.
func (p *project) mayRefuse(a attempt) bool {
	return a.askedToAllow() && hasRenamed(p) || a.StartFirst && strings.Contains(a.out, "start-first")
}

func hasRenamed(p *project) bool { return len(p.worked) > 0 && p.edited.names != p.good().names }

// prepareDeploy saves the edited checkout at a place, and returns the command that deploys it.
func (w *walk) prepareDeploy(place string, options []string) (Command, error) {
	p := w.project
	w.listen()
	p.migrations.expect(p.edited)
	args := slices.Concat([]string{"stack", "deploy", "--detach=false", "--prune"}, options, []string{projectName})
	return w.command(place, args...), p.edited.write(w.filesAt(place))
}

// underVisits calls f while visitors come. Without them, errors of a new version would go unseen.
func (w *walk) underVisits(f func()) {
	ctx, cancel := context.WithCancel(w.ctx)
	var visitors sync.WaitGroup
	for _, site := range []string{"web", "api"} {
		visitors.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(w.Poll) {
				_, _ = w.view(w.names[len(w.names)-1], site, "/") // the oracles look afterwards
			}
		})
	}
	f()
	cancel()
	visitors.Wait()
}

func push(options ...string) func(*walk, []string) error {
	return func(w *walk, args []string) error { return w.push(args[0], options...) }
}

func repeat(w *walk, _ []string) error { return w.push(w.project.last.place) }

func pushEmpty(w *walk, _ []string) error { return w.push(w.project.last.place, allowEmpty) }

// push deploys the edited checkout, and judges the outcome.
func (w *walk) push(place string, options ...string) error {
	p := w.project
	before, err := w.readStack()
	if err != nil {
		return err
	}
	c, err := w.prepareDeploy(place, options)
	if err != nil {
		return err
	}
	limit := deployLimit
	if p.mayWait() {
		limit = waitLimit
	}
	a := attempt{checkout: p.edited, place: place, options: options}
	w.underVisits(func() { a.result = w.typeCommand(c, limit) })
	p.said += a.out
	if a.exit == 0 {
		err = w.succeeded(a, before)
	} else {
		err = w.failed(a, before)
	}
	p.last = a
	return err
}

// succeeded judges a deploy with the exit code 0.
func (w *walk) succeeded(a attempt, before stackState) error {
	p := w.project
	if a.fault != "" && a.fault != answersErrors { // Skep may be in doubt about errors
		return violated(arrives, "the deploy has succeeded although %s has the fault %q", a.faulty, a.fault)
	}
	if slices.Contains(a.options, allowEmpty) && a.DataVolume != p.good().DataVolume {
		p.rows = 0
	}
	if err := cmp.Or(w.checkArrived(arrives, a.checkout, settleTime), w.checkNamedEdits(a), w.checkUntouched(a, before)); err != nil {
		return err
	}
	if w.listen(); !p.migrations.done[a.code] {
		return violated(migratesOnce, "the deploy has succeeded, and its migration has not")
	}
	p.repeatable = true
	return w.noteWorked(a.checkout)
}

// failed judges a deploy that has another exit code, or was killed at its limit.
func (w *walk) failed(a attempt, before stackState) error {
	p := w.project
	after, err := w.readStack()
	switch {
	case err != nil:
		return err
	case p.mayRefuse(a) && after.specs() == before.specs():
		return nil
	case a.killed() && !p.mayWait():
		return violated(arrives, "the deploy has not ended within %v", deployLimit)
	case a.fault == "" && !p.mayWait():
		return violated(arrives, "the deploy of a good checkout has failed")
	}
	p.whole = false
	p.repeatable = false
	if a.killed() || !slices.Contains(a.options, "--atomic") {
		return nil
	}
	return w.cameBack(p.good().checkout)
}

// noteWorked notes that the newest release has a checkout, and that it serves.
func (w *walk) noteWorked(c checkout) error {
	p := w.project
	r := release{checkout: c}
	if p.hasReleases {
		numbers, err := w.readHistory()
		if err != nil {
			return err
		}
		r.number = slices.Max(numbers)
	}
	p.worked = append(p.worked, r)
	p.whole = true
	return nil
}

// interrupt kills the client or the leader's process during a deploy, and then deploys again. With
// "wait", a good release that has begun must first arrive by itself.
func interrupt(w *walk, args []string) error {
	p := w.project
	victim, when, then := args[0], args[1], args[2]
	before, err := w.readStack()
	if err != nil {
		return err
	}
	c, err := w.prepareDeploy(onLaptop, nil)
	if err != nil {
		return err
	}
	ctx, killClient := context.WithTimeout(w.ctx, waitLimit)
	defer killClient()
	var r result
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		r.out, r.exit = p.Type(ctx, c)
	}()
	begun := w.awaitMoment(when, before, ended)
	if victim == "leader" {
		err = w.restartLeader()
	} else {
		killClient()
	}
	w.underVisits(func() { <-ended })
	w.noteResult(r)
	p.said += r.out
	if err != nil {
		return err
	}
	if begun && then == "wait" && p.hasReleases && p.edited.fault == "" && !p.mayWait() {
		if err = w.checkArrived(arrives, p.edited, deployLimit); err != nil {
			return err
		}
	}
	p.last = attempt{checkout: p.edited, place: onLaptop, result: r}
	p.repeatable = false
	if !p.mayRefuse(p.last) {
		p.whole = p.whole && !begun && p.hasReleases && w.isNewest(p.good())
	}
	return w.push(onLaptop)
}

// awaitMoment waits for a moment of a deploy, and reports whether that has changed a service.
func (w *walk) awaitMoment(when string, before stackState, ended <-chan struct{}) (begun bool) {
	if when == "early" {
		time.Sleep(500 * time.Millisecond)
		return false
	}
	for !begun {
		select {
		case <-ended:
			return false
		case <-time.After(w.Poll):
		}
		now, err := w.readStack()
		begun = err == nil && now.specs() != before.specs()
	}
	if when == "late" {
		time.Sleep(2 * time.Second)
	}
	return true
}

func (w *walk) restartLeader() error {
	nodes, _ := w.findDesk()
	i := slices.IndexFunc(nodes, func(n node) bool { return n.ManagerStatus != nil && n.ManagerStatus.Leader })
	if i < 0 {
		return fmt.Errorf("%s knows no leader", w.desk)
	}
	leader := nodes[i].Description.Hostname
	w.note("the process of %s is killed, and starts again", leader)
	w.world.Kill(leader)
	time.Sleep(2 * time.Second)
	w.world.Start(leader)
	return w.await(patience, func() error {
		nodes, _ = w.findDesk()
		if i := slices.IndexFunc(w.names, func(name string) bool { return !listsReady(nodes, name) }); i >= 0 {
			return fmt.Errorf("%s is not ready after the leader's restart", w.names[i])
		}
		_, err := get[[]node](w, w.names[0], "/nodes")
		return err
	})
}

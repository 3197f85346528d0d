package walktest

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A push is the step of the random test that deploys the current version of the Compose project's files, a checkout.
// This file types the command, and judges its outcome: a good checkout must be deployed completely, a broken one must
// fail, and a refusal must have a reason. p.edited is the checkout to deploy, and p.good() the last one that worked.

const (
	// deployLimit is how long a deploy may take. waitLimit is when the operator interrupts one that
	// waits for ever, as a version without releases does for a task that does not listen.
	deployLimit = 4 * time.Minute
	waitLimit   = 50 * time.Second
	// settleTime is how long all nodes may take to show what a command has reported as done.
	settleTime = 5 * time.Second
	allowEmpty = "--allow-empty"
	// switchVolumes confirms a rollback past a renamed volume or folder.
	switchVolumes = "--switch-volumes"
	// notAtomic deploys what it can, and leaves a failure in place.
	notAtomic = "--atomic=false"
)

// attempt is a deploy that was typed.
type attempt struct {
	checkout
	result
	place   string
	options []string
}

func (a attempt) askedToAllow() bool { return a.exit > 0 && strings.Contains(a.out, allowEmpty) }

func (a attempt) isAtomic() bool { return !slices.Contains(a.options, notAtomic) }

// mayFail reports whether the deploy of the edited checkout is allowed to fail: it is broken, or it turns off a
// listener that the old task has, which Skep cannot tell from a fault.
func (p *project) mayFail() bool {
	c := p.edited
	endsListener := c.MetricsOff && len(p.worked) > 0 && (!p.whole || !p.good().MetricsOff)
	return c.fault != "" || endsListener
}

// mayRefuse reports whether a deploy has a reason to refuse the edited checkout, and has named it.
func (p *project) mayRefuse(a attempt) bool {
	return a.askedToAllow() && hasRenamed(p) || a.StartFirst && strings.Contains(a.out, "start-first")
}

// refusesMissedEdit reports whether an atomic deploy has named an edit that cannot reach its bind mount.
func (p *project) refusesMissedEdit(a attempt, before stackState) bool {
	return a.isAtomic() && slices.ContainsFunc(p.missedEdits(a.checkout, before), func(folder string) bool { return strings.Contains(a.out, folder) })
}

// missedEdits returns the folders that a service mounts from the node's checkout, which has other files there than c.
func (p *project) missedEdits(c checkout, state stackState) (folders []string) {
	for _, f := range c.folders() {
		version, bound, _ := p.onNode(state[f.service], f.target, f.file) // a missing file differs, too
		if bound && version != strconv.Itoa(f.version) {
			folders = append(folders, "./"+f.name)
		}
	}
	return folders
}

func hasRenamed(p *project) bool { return len(p.worked) > 0 && p.edited.names != p.good().names }

// prepareDeploy saves the edited checkout at a place, and returns the command that deploys it.
func (p *project) prepareDeploy(place string, options []string) (Command, error) {
	p.listen()
	p.migrations.expect(p.edited)
	args := slices.Concat([]string{"stack", "deploy", "--prune"}, options, []string{projectName})
	if len(p.outdated()) > 0 { // the previous release has other defaults
		args = slices.Insert(args, 2, "--atomic", "--detach=false")
	}
	return p.command(place, args...), p.edited.write(p.filesAt(place))
}

// underVisits calls f while it keeps requesting the sites' pages. Skep judges a new version by its answers, so
// without visitors its errors would go unseen.
func (p *project) underVisits(f func()) {
	ctx, cancel := context.WithCancel(p.ctx)
	var visitors sync.WaitGroup
	for _, site := range []string{"web", "api"} {
		visitors.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(p.Poll) {
				_, _ = p.view(p.names[len(p.names)-1], site, "/") // the oracles look afterwards
			}
		})
	}
	f()
	cancel()
	visitors.Wait()
}

func push(options ...string) func(*project, []string) error {
	return func(p *project, args []string) error { return p.push(args[0], options...) }
}

func repeat(p *project, _ []string) error {
	if !p.last.isAtomic() {
		return p.push(p.last.place, notAtomic)
	}
	return p.push(p.last.place)
}

func pushEmpty(p *project, _ []string) error { return p.push(p.last.place, allowEmpty) }

// push deploys the edited checkout, and judges the outcome.
func (p *project) push(place string, options ...string) error {
	before, err := p.readStack()
	if err != nil {
		return err
	}
	c, err := p.prepareDeploy(place, options)
	if err != nil {
		return err
	}
	limit := deployLimit
	if p.mayFail() && !p.hasReleases {
		limit = waitLimit
	}
	a := attempt{checkout: p.edited, place: place, options: options}
	p.underVisits(func() { a.result = p.typeCommand(c, limit) })
	p.said += a.out
	if a.exit == 0 {
		err = p.succeeded(a, before)
	} else {
		err = p.failed(a, before)
	}
	p.last = a
	return err
}

// succeeded judges a deploy with the exit code 0.
func (p *project) succeeded(a attempt, before stackState) error {
	if a.fault != "" {
		return violated(arrives, "the deploy has succeeded although %s has the fault %q", a.faulty, a.fault)
	}
	if slices.Contains(a.options, allowEmpty) {
		p.giveUpData(a.names)
	}
	if err := cmp.Or(p.checkArrived(arrives, a.checkout, settleTime), p.checkNamedEdits(a), p.checkComplete(a), p.checkUntouched(a, before)); err != nil {
		return err
	}
	if p.listen(); !p.migrations.done[a.code] {
		return violated(migratesOnce, "the deploy has succeeded, and its migration has not")
	}
	if strings.Contains(a.out, "is unchanged, and does not run") && strings.Contains(a.out, "the job runs again") {
		return violated(migratesOnce, "the deploy has run its migration, and has advised to run it by hand")
	}
	p.repeatable = true
	return p.noteWorked(a.checkout)
}

// giveUpData stops expecting the data of a renamed volume or service, which --allow-empty has allowed to start empty.
func (p *project) giveUpData(now names) {
	if now.DataVolume != p.good().DataVolume {
		p.rows = 0
	}
	if now.FeedService != p.good().FeedService {
		p.upload = ""
	}
}

// failed judges a deploy that has another exit code, or was killed at its limit.
func (p *project) failed(a attempt, before stackState) error {
	after, err := p.readStack()
	switch {
	case err != nil:
		return err
	case (p.mayRefuse(a) || p.refusesMissedEdit(a, before)) && after.specs() == before.specs():
		return nil
	case a.killed() && p.hasReleases:
		return violated(arrives, "the deploy has not ended within %v", deployLimit)
	case !p.mayFail():
		return violated(arrives, "the deploy of a good checkout has failed")
	}
	p.whole = false
	p.repeatable = false
	if !a.isAtomic() {
		return nil
	}
	return p.cameBack(p.good().checkout)
}

// noteWorked records c as the last good checkout, with the number of its release in the stack's history.
func (p *project) noteWorked(c checkout) error {
	r := release{checkout: c}
	if p.hasReleases {
		numbers, err := p.readHistory()
		if err != nil {
			return err
		}
		r.number = slices.Max(numbers)
	}
	p.worked = append(p.worked, r)
	p.whole = true
	return nil
}

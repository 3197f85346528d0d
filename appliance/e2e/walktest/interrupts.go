package walktest

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// interrupt is a step in the random test of a Compose project. It begins a deploy, kills a process during it, and
// deploys again, which must work. Its arguments are the victim ("client" or "leader"), the moment (see awaitMoment),
// and what follows. With "retry" the second deploy follows at once. With "wait", a good deploy that has begun must
// first complete by itself, since the leader carries it out.
func interrupt(p *project, args []string) error {
	victim, when, then := args[0], args[1], args[2]
	before, err := p.readStack()
	if err != nil {
		return err
	}
	c, err := p.prepareDeploy(onLaptop, nil)
	if err != nil {
		return err
	}
	ctx, killClient := context.WithTimeout(p.ctx, waitLimit)
	defer killClient()
	var r result
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		r.out, r.exit = p.Type(ctx, c)
	}()
	begun := p.awaitMoment(when, before, ended)
	if victim == "leader" {
		err = p.restartLeader()
	} else {
		killClient()
	}
	p.underVisits(func() { <-ended })
	p.noteResult(r)
	p.said += r.out // the oracles search the output for warnings
	if err != nil {
		return err
	}
	if begun && then == "wait" && p.hasReleases && !p.mayFail() {
		if err = p.checkArrived(arrives, p.edited, deployLimit); err != nil {
			return err
		}
	}
	p.last = attempt{checkout: p.edited, place: onLaptop, result: r}
	p.repeatable = false
	// The stack is still at its last good release only if the interrupted deploy has left no trace.
	if !p.mayRefuse(p.last) {
		p.whole = p.whole && !begun && p.hasReleases && p.isNewest(p.good())
	}
	return p.push(onLaptop)
}

// awaitMoment waits for a moment of a running deploy: "early" is soon after its start, "begun" is when it has changed
// the first service, and "late" is two seconds after that. It reports whether it has seen a service change.
func (p *project) awaitMoment(when string, before stackState, ended <-chan struct{}) (begun bool) {
	if when == "early" {
		time.Sleep(500 * time.Millisecond)
		return false
	}
	for !begun {
		select {
		case <-ended:
			return false
		case <-time.After(p.Poll):
		}
		now, err := p.readStack()
		begun = err == nil && now.specs() != before.specs()
	}
	if when == "late" {
		time.Sleep(2 * time.Second)
	}
	return true
}

func (p *project) restartLeader() error {
	nodes, _ := p.findDesk()
	i := slices.IndexFunc(nodes, func(n node) bool { return n.ManagerStatus != nil && n.ManagerStatus.Leader })
	if i < 0 {
		return fmt.Errorf("%s knows no leader", p.desk)
	}
	leader := nodes[i].Description.Hostname
	p.note("the process of %s is killed, and starts again", leader)
	p.world.Kill(leader)
	time.Sleep(2 * time.Second)
	p.world.Start(leader)
	return p.awaitReady()
}

func (p *project) awaitReady() error {
	return p.await(patience, func() error {
		nodes, _ := p.findDesk()
		if i := slices.IndexFunc(p.names, func(name string) bool { return !listsReady(nodes, name) }); i >= 0 {
			return fmt.Errorf("%s is not ready after a restart", p.names[i])
		}
		_, err := get[[]node](p.walk, p.names[0], "/nodes")
		return err
	})
}

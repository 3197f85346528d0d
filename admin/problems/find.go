package problems

// A problem belongs either to this node ("own"), such as a full disk, or to the swarm, such as a service without
// tasks. The swarm's problems include those that other nodes have reported. The functions in this file run the checks
// for one scope or both.

// runChecks runs the checks of a scope, and returns their problems in the order of [checks].
func runChecks(f Facts, want scope) (all []found) {
	for _, c := range checks() {
		isWanted := c.own && want.own || !c.own && want.swarm
		if !isWanted {
			continue
		}
		for _, p := range c.find(f) {
			if f.Machine.Image { // the OS image has other commands
				p.Hint = onImage(p.Hint, c.own)
			}
			if targetsRealSwarm(f, p.Hint) {
				p.Hint = ""
			}
			if !intended(f, p) { // a rehearsal of a restore causes some problems on purpose
				all = append(all, found{Problem: p, own: c.own, reported: c.reported})
			}
		}
	}
	setStarts(f, all, want)
	return all
}

// scope selects the problems of this node, those of the swarm, or both.
type scope struct{ own, swarm bool }

// setStarts sets the time at which each problem began, from the node's [Memory].
func setStarts(f Facts, all []found, want scope) {
	var ofNode, ofSwarm []*Problem
	for i := range all {
		switch p := &all[i]; {
		case p.own:
			ofNode = append(ofNode, &p.Problem)
		case !p.reported || p.Since.IsZero(): // a reported problem keeps the start that its node gave it
			ofSwarm = append(ofSwarm, &p.Problem)
		}
	}
	// The memory treats a problem that is not passed as absent, so it is told only of the scopes that were checked.
	if want.own {
		f.Memory.dateOwn(ofNode, f)
	}
	if want.swarm {
		f.Memory.dateSwarm(ofSwarm, f)
	}
}

// found is a problem with the properties of its [check].
type found struct {
	Problem
	own, reported bool
}

// Find returns the problems that nobody has accepted.
func Find(f Facts) []Problem { return Open(All(f)) }

// All returns all problems, also the accepted ones.
func All(f Facts) []Problem {
	all := []Problem{}
	for _, p := range runChecks(withoutFailuresElsewhere(f), scope{own: true, swarm: true}) {
		if p.own {
			p.Problem = p.foundBy(f, f.Machine.Name)
		}
		all = append(all, p.Problem)
	}
	return marked(f, all)
}

// Own returns the problems that a node finds of itself, without those of its swarm.
func Own(f Facts) []Problem { return problemsOf(runChecks(f, scope{own: true})) }

// Shared returns the problems of the swarm and of the other nodes. It needs no facts of this machine.
func Shared(f Facts) []Problem { return problemsOf(runChecks(f, scope{swarm: true})) }

func problemsOf(list []found) (all []Problem) {
	for _, p := range list {
		all = append(all, p.Problem)
	}
	return all
}

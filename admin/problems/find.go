package problems

import (
	"cmp"
	"slices"
	"strings"
)

// A problem belongs either to this node ("own"), such as a full disk, or to the swarm, such as a service without
// tasks. The swarm's problems include those that other nodes have reported. The functions in this file run the checks
// for one scope or both.

// check is an entry of the list.
type check struct {
	find func(f Facts) []Problem
	// brief makes its problems warnings of docker info, too.
	brief bool
	// own is set if the problem is this node's, and not the swarm's.
	own bool
	// reported is set if other nodes have found the problem of themselves.
	reported bool
}

// checks returns the checks in the order in which problems are shown.
func checks() []check {
	return []check{
		{find: membership, own: true}, // docker info already shows this state
		{find: rehearsal, brief: true},
		{find: leader},
		{find: alone, brief: true, own: true},
		{find: even},
		{find: quorum, brief: true},
		{find: func(f Facts) []Problem { return withBrief(f.checked, true) }, brief: true},
		{find: func(f Facts) []Problem { return withBrief(ofParts(f), true) }, brief: true, own: true},
		{find: firewall, brief: true, own: true},
		{find: nodes},
		{find: copies},
		{find: func(f Facts) []Problem { return withBrief(f.checked, false) }},
		{find: missingVolumes},
		{find: networks, own: true},
		{find: silentPeers, own: true},
		{find: func(f Facts) []Problem { return withBrief(ofParts(f), false) }, own: true},
		{find: reported, reported: true},
		{find: services},
		{find: fillingHomes},
		{find: unconfirmedImages},
	}
}

// withBrief selects the problems by [Problem.Brief].
func withBrief(all []Problem, brief bool) []Problem {
	return slices.DeleteFunc(slices.Clone(all), func(p Problem) bool { return p.Brief != brief })
}

// ofParts returns [Facts.Own]. Where the swarm's state is known, [serviceFailures] shows the failures of services.
func ofParts(f Facts) []Problem {
	if len(f.Nodes) == 0 {
		return f.Own
	}
	return slices.DeleteFunc(slices.Clone(f.Own), isServiceFailure)
}

// withChecked returns f with the results of its checks.
func withChecked(f Facts) Facts {
	for _, find := range f.Checks {
		f.checked = append(f.checked, find(f)...)
	}
	return f
}

// Warnings returns the problems for docker info, in its form.
func Warnings(f Facts) (lines []string) {
	f = withChecked(f)
	for _, c := range checks() {
		if !c.brief {
			continue
		}
		for _, p := range c.find(f) {
			advice := cmp.Or(p.Hint, strings.Join(p.Details, "; "))
			lines = append(lines, strings.TrimSuffix("WARNING: "+p.What+". "+advice, " "))
		}
	}
	return lines
}

// runChecks runs the checks of a scope, and returns their problems in the order of [checks].
func runChecks(f Facts, want scope) (all []found) {
	if want.swarm {
		f = withChecked(f)
	}
	for _, c := range checks() {
		isWanted := c.own && want.own || !c.own && want.swarm
		if !isWanted {
			continue
		}
		for _, p := range c.find(f) {
			if f.Self.Image { // the OS image has other commands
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

// Find returns the problems that nobody has acknowledged.
func Find(f Facts) []Problem { return Open(All(f)) }

// All returns all problems, also the acknowledged ones.
func All(f Facts) []Problem {
	if len(f.Nodes) == 0 { // a worker cannot tell whether a service that has left it still exists
		f.Own = slices.DeleteFunc(slices.Clone(f.Own), func(p Problem) bool { return p.Elsewhere })
	}
	all := []Problem{}
	for _, p := range runChecks(f, scope{own: true, swarm: true}) {
		if p.own {
			p.Problem = p.foundBy(f, f.Self.Name)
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

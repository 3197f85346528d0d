package object

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
)

// Placement decides on which nodes the tasks of a spec can run: those that meet its constraints and have a platform of
// its image. It ignores a node's state, availability and load. The zero value allows every node.
type Placement struct {
	constraints []Constraint
	invalid     bool
	platforms   []swarm.Platform
}

// Misfit is the reason why a [Placement] excludes a node.
type Misfit int

// The results of [Placement.Check], which returns the first reason that applies.
const (
	NoMisfit Misfit = iota
	InvalidConstraint
	UnmetConstraint
	WrongPlatform
)

// NewPlacement parses the placement of a spec, which may be nil.
func NewPlacement(p *swarm.Placement) Placement {
	if p == nil {
		return Placement{}
	}
	constraints, err := ParseConstraints(p.Constraints)
	return Placement{constraints: constraints, invalid: err != nil, platforms: p.Platforms}
}

// Check returns why a task cannot run on a node, or NoMisfit if it can.
func (p Placement) Check(n *Node) Misfit {
	isOfNode := func(want swarm.Platform) bool { return platformMatches(want, n.Description.Platform) }
	switch {
	case p.invalid:
		return InvalidConstraint
	case !Match(p.constraints, n):
		return UnmetConstraint
	case len(p.platforms) > 0 && !slices.ContainsFunc(p.platforms, isOfNode):
		return WrongPlatform
	default:
		return NoMisfit
	}
}

// Allows reports whether a task can run on a node.
func (p Placement) Allows(n *Node) bool { return p.Check(n) == NoMisfit }

// Unmet returns the constraints that a node does not meet, as the user wrote them.
func (p Placement) Unmet(n *Node) (texts []string) {
	for _, c := range p.constraints {
		if !c.match(n) {
			texts = append(texts, c.text)
		}
	}
	return texts
}

// platformMatches reports whether a node's platform is the wanted one. An empty field of
// want matches any. Names of uname and of Go are equal.
func platformMatches(want, have swarm.Platform) bool {
	return (want.OS == "" || strings.EqualFold(want.OS, have.OS)) &&
		(want.Architecture == "" || architecture(want.Architecture) == architecture(have.Architecture))
}

func architecture(s string) string {
	switch s = strings.ToLower(s); s {
	case "x86_64":
		return "amd64"
	case "aarch64":
		return "arm64"
	default:
		return s
	}
}

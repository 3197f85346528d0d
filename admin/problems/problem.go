package problems

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file has the value that every check behind "skep status" returns.

// Problem is one problem. Make one with [New].
//
// Kind, Subject and Node identify it for as long as it lasts, whatever its sentence says. Nodes
// send problems to each other, so the fields are a format.
type Problem struct {
	Kind     Kind     `cbor:",omitempty"`
	Subject  Subject  `cbor:",omitzero"`
	Severity Severity `cbor:",omitempty"`
	// Code changes with the values that fill the kind's sentence, and with the reason. Only nodes use it.
	Code string `cbor:",omitempty" json:"-"`
	// Since is when it began. A check sets it if the facts say so; otherwise it is when the
	// problem was first seen. See [Memory].
	Since time.Time `cbor:",omitzero" json:",omitzero"`
	// What describes the problem in one sentence without its full stop.
	What string
	// Node is the name of the node that has the problem; empty if it is the swarm's.
	Node string `json:",omitempty"`
	// Details are reasons, the most important first.
	Details []string `json:",omitempty"`
	// Hint is a command for a shell, and may have a comment. It begins with "on NAME: " if it is
	// for another machine. Advice that is no command is among the details.
	Hint string `json:",omitempty"`

	// ID is the name by which a user acknowledges it, and Acknowledged is set if one has. Nodes send neither.
	ID           string           `cbor:"-" json:",omitempty"`
	Acknowledged *Acknowledgement `cbor:"-" json:"-"`
	// Brief makes it a warning of "docker info", too; see [Brief].
	Brief bool `cbor:"-" json:"-"`
	// Blocks is set if no task can mount the volume that it is about. A task that waits for that is no second problem.
	Blocks bool `cbor:"-" json:"-"`
	// Elsewhere is set if it is about a service that has left this node.
	Elsewhere bool `cbor:"-" json:"-"`
}

// Subject is the object that has a problem.
type Subject struct {
	Type SubjectType
	// Name is empty for the swarm.
	Name string
	// Part tells apart problems of one kind that one object has, such as the ports of a service.
	Part string `json:",omitempty"`
}

// SubjectType is the type of a [Subject].
type SubjectType string

// The types of subjects.
const (
	OfSwarm     SubjectType = "swarm"
	OfNode      SubjectType = "node"
	OfService   SubjectType = "service"
	OfStack     SubjectType = "stack"
	OfContainer SubjectType = "container"
	OfImage     SubjectType = "image"
	OfNetwork   SubjectType = "network"
	OfAddress   SubjectType = "address"
	OfHost      SubjectType = "host"
	OfVolume    SubjectType = "volume"
	OfTarget    SubjectType = "target"
	OfNotifier  SubjectType = "notifier"
	OfUser      SubjectType = "user"
	OfFile      SubjectType = "file"
)

// Severity says how soon somebody must act.
type Severity string

// The severities.
const (
	// Critical means that something does not work now, or that data is being lost.
	Critical Severity = "critical"
	// Warning means that a safeguard or a change has failed, or that something will fail if nobody acts.
	Warning Severity = "warning"
	// Info means that everything works, and may stay as it is.
	Info Severity = "info"
)

// New returns a problem of the subject with the given name. args are those of the kind's sentence
// in [Kinds]. The name is empty for the swarm, and for a node that finds a problem of itself.
func New(kind Kind, name string, args ...any) Problem {
	all := Kinds()
	d := all[slices.IndexFunc(all, func(d Definition) bool { return d.Kind == kind })]
	sentence := strings.ReplaceAll(d.Sentence, "{}", strings.ReplaceAll(name, "%", "%%"))
	return Problem{
		Kind: kind, Subject: Subject{Type: d.Subject, Name: name}, Severity: d.Severity,
		Code: codeWith(string(kind), args...), What: fmt.Sprintf(sentence, args...),
	}
}

// Brief joins lists of problems, and marks them as warnings of "docker info": they concern every user of the node.
func Brief(lists ...[]Problem) []Problem {
	all := slices.Concat(lists...)
	for i := range all {
		all[i].Brief = true
	}
	return all
}

// WithReason returns p with a colon and the reason after its sentence, unless that is empty.
func (p Problem) WithReason(reason string) Problem {
	p.What = withReason(p.What, reason)
	p.Code = codeWith(p.Code, reason)
	return p
}

// WithPart returns p with its [Subject.Part]. That must not change while the problem lasts.
func (p Problem) WithPart(part string) Problem {
	p.Subject.Part = part
	return p
}

// WithSince returns p with its start, which may be zero. That must not change while the problem
// lasts: the time of the last failed attempt is no start.
func (p Problem) WithSince(start time.Time) Problem {
	p.Since = start.UTC().Truncate(time.Second)
	return p
}

// WithDetails returns p with further details.
func (p Problem) WithDetails(details ...string) Problem {
	p.Details = slices.Concat(p.Details, details)
	return p
}

// WithHint returns p with its hint.
func (p Problem) WithHint(hint string) Problem {
	p.Hint = hint
	return p
}

// OnNode returns p as the problem of a node.
func (p Problem) OnNode(name string) Problem {
	p.Node = name
	return p
}

// foundBy completes a problem that a node has found on itself. It adds the node's name, and replaces the ID of a
// service with its name, which a worker may not know.
func (p Problem) foundBy(f Facts, node string) Problem {
	if p.Subject.Type == OfNode {
		p.Subject.Name = node
	}
	if id := p.Subject.Name; p.Subject.Type == OfService { // a worker may know only the ID
		p.Subject.Name = serviceName(f, id)
		p.What = strings.Replace(p.What, "service "+id, "service "+p.Subject.Name, 1)
	}
	return p.OnNode(node)
}

// Key identifies a problem for as long as it lasts. It has only letters and digits.
func (p Problem) Key() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", p.Kind, p.Subject.Name, p.Subject.Part, p.Node))
	return hex.EncodeToString(sum[:12])
}

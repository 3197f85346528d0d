package object

import "github.com/moby/moby/api/types/swarm"

// A Compose file leaves some things open, such as the rules by which it is read. If each deploy settled them anew, the
// result would depend on its client and its flags. The first deploy that meets such a question decides it, and all
// later ones read the answer here.

// KindStackDecisions is the kind of [StackDecisions].
const KindStackDecisions Kind = "stack-decisions"

// StackDecisions stores the [Decisions] of a stack.
type StackDecisions struct {
	// ID is the stack's name.
	ID string
	swarm.Meta
	Decisions
	// Advised has the IDs of the last deploy's warnings that are shown once, so that the next deploy does not
	// repeat them; see package warning.
	Advised []string
	// CopyOf is the stack whose data this one has started with. It outlasts the volumes with [VolumeClone], whose data
	// may have moved on to others, as in the upgrade of a database.
	CopyOf string `cbor:",omitempty" json:",omitempty" format:"7"`
}

// StackKind says by which rules the files of a stack are read.
type StackKind string

// The kinds of stacks. A stack that has never been deployed has none.
const (
	ComposeProject StackKind = "project"
	SwarmStackFile StackKind = "stack-file"
)

// Decisions are what the deploys of a stack have settled.
type Decisions struct {
	// ReadAs is the stack's kind.
	ReadAs StackKind `json:",omitempty"`
	// DependsOn has, by a service's full name, the entries of its label skep.after that stand for depends_on or links.
	// The list is empty if the file has that label itself.
	DependsOn map[string][]string `json:",omitempty"`
	// Updates has the defaults of each site, by its full name. Only the server sets them.
	Updates map[string]UpdateDefaults `json:",omitempty"`
	// Mounts says what each mount is. Those with data on nodes outlast their services, and the stack.
	Mounts []MountDecision `json:",omitempty"`
}

// UpdateDefaults are the settings that a service gets if its spec leaves them open.
type UpdateDefaults struct {
	// StartFirst starts each new task before the old one stops. RollBack undoes an update that fails.
	StartFirst, RollBack bool
}

// Kind implements [Object].
func (*StackDecisions) Kind() Kind { return KindStackDecisions }

// Key implements [Object].
func (d *StackDecisions) Key() string { return d.ID }

// Metadata implements [Object].
func (d *StackDecisions) Metadata() *swarm.Meta { return &d.Meta }

// Clone implements [Object].
func (d *StackDecisions) Clone() Object { return deepCopy(d) }

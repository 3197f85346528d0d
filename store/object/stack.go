package object

import (
	"github.com/moby/moby/api/types/swarm"
)

// KindStack is the kind of [Stack].
const KindStack Kind = "stack"

// Stack is the file that a stack was last deployed from. The stack itself is the objects with its label.
type Stack struct {
	// ID is the stack's name.
	ID string
	swarm.Meta
	// Compose is the file's text, before variables are replaced.
	Compose string
	// By is the user who deployed it.
	By string
	// Services has, by name, a digest of the spec that the file gave each service. It tells whether
	// the stack was changed in another way since.
	Services map[string]string
	// Variables are those that the file was deployed with.
	Variables *StackVariables `cbor:",omitempty"`
}

// StackVariables are the variables of a stack's file.
type StackVariables struct {
	Values map[string]string
	// Missing names those whose values the client has not sent.
	Missing []string
	// Supplied has the names that each env file and override file has given a value.
	Supplied map[string][]string `cbor:",omitempty" format:"7" lowered:"text"`
	// AdminOnly hides the values from operators.
	AdminOnly bool
}

// Kind implements [Object].
func (*Stack) Kind() Kind { return KindStack }

// Key implements [Object].
func (s *Stack) Key() string { return s.ID }

// Metadata implements [Object].
func (s *Stack) Metadata() *swarm.Meta { return &s.Meta }

// Clone implements [Object].
func (s *Stack) Clone() Object { return deepCopy(s) }

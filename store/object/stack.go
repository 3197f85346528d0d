package object

import (
	"maps"
	"slices"
	"strings"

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
	// Missing names those whose values the client has not sent. It also lists the names that each env file and override
	// file has supplied, as FILE:NAME,NAME. No variable has such a name, so earlier versions pass these entries over.
	Missing []string
	// AdminOnly hides the values from operators.
	AdminOnly bool
}

// JoinSupplied returns the entries of [StackVariables.Missing] for the names that some files have supplied.
func JoinSupplied(supplied map[string][]string) (entries []string) {
	for _, file := range slices.Sorted(maps.Keys(supplied)) {
		entries = append(entries, file+":"+strings.Join(supplied[file], ","))
	}
	return entries
}

// SplitSupplied divides [StackVariables.Missing] into plain names, and the names that each file has supplied.
func SplitSupplied(entries []string) (names []string, supplied map[string][]string) {
	supplied = map[string][]string{}
	for _, entry := range entries {
		if file, list, isFile := strings.Cut(entry, ":"); isFile {
			supplied[file] = strings.Split(list, ",")
		} else {
			names = append(names, entry)
		}
	}
	return names, supplied
}

// Kind implements [Object].
func (*Stack) Kind() Kind { return KindStack }

// Key implements [Object].
func (s *Stack) Key() string { return s.ID }

// Metadata implements [Object].
func (s *Stack) Metadata() *swarm.Meta { return &s.Meta }

// Clone implements [Object].
func (s *Stack) Clone() Object { return deepCopy(s) }

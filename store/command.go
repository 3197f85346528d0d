package store

import (
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
	"skep/store/object"
	"skep/store/object/direct"
)

// command is a transaction as it is stored in the log.
type command struct {
	V    uint   `cbor:"v"`
	Type string `cbor:"type"`
	// Time is the proposer's, for CreatedAt and UpdatedAt.
	Time    time.Time `cbor:"time"`
	Changes []change  `cbor:"changes"`
	// Expects are checked before the changes are made.
	Expects []expectation `cbor:"expects,omitempty"`
}

const (
	commandVersion = 1
	commandChange  = "change"
)

type change struct {
	Op   op          `cbor:"op"`
	Kind object.Kind `cbor:"kind"`
	// ID is only set for a delete.
	ID string `cbor:"id,omitempty"`
	// Version is the version that the object must have. It is 0 for a create.
	Version uint64 `cbor:"version,omitempty"`
	// Object is the encoded object. A delete has none.
	Object []byte `cbor:"object,omitempty"`
}

// WriteDirect implements [object.Direct]. Changes must not be nil.
func (c *command) WriteDirect(w *direct.Writer) {
	top := w.Struct()
	w.Name(top, "v").Uint(uint64(c.V))
	w.Name(top, "time").Time(c.Time)
	w.Name(top, "type").Text(c.Type)
	w.Name(top, "changes").List(len(c.Changes))
	for _, ch := range c.Changes {
		at := w.Struct()
		w.OptionalText(at, "id", ch.ID)
		w.Name(at, "op").Text(string(ch.Op))
		w.Name(at, "kind").Text(string(ch.Kind))
		if len(ch.Object) > 0 {
			w.Name(at, "object").Bytes(ch.Object)
		}
		w.OptionalUint(at, "version", ch.Version)
	}
	if len(c.Expects) > 0 {
		w.Name(top, "expects").List(len(c.Expects))
	}
	for _, e := range c.Expects {
		at := w.Struct()
		w.Name(at, "id").Text(e.ID)
		w.Name(at, "kind").Text(string(e.Kind))
		w.OptionalUint(at, "version", e.Version)
	}
}

// ReadDirect implements [object.Direct]. It leaves commands with expectations, which are rare,
// to the general decoder.
func (c *command) ReadDirect(r *direct.Reader) {
	f := r.Struct()
	if f.Name("v") {
		c.V = uint(r.Uint32())
	}
	if f.Name("time") {
		c.Time = r.Time()
	}
	if f.Name("type") {
		c.Type = r.Word(commandChange)
	}
	if f.Name("changes") {
		c.Changes = direct.List(r, readChange)
	}
	f.End()
}

func readChange(r *direct.Reader) (c change) {
	f := r.Struct()
	if f.Name("id") {
		c.ID = r.Text()
	}
	if f.Name("op") {
		c.Op = op(r.Word(string(opUpdate), string(opCreate), string(opDelete)))
	}
	if f.Name("kind") {
		c.Kind = object.Kind(r.Word(string(object.KindTask)))
	}
	if f.Name("object") {
		c.Object = r.Bytes()
	}
	if f.Name("version") {
		c.Version = r.Uint()
	}
	f.End()
	return c
}

func parse(encoded []byte) (*command, error) {
	if len(encoded) > MaxCommand {
		return nil, &FatalError{tooLarge("the change", len(encoded), MaxCommand)}
	}
	c := new(command)
	if err := object.Decode(encoded, c); err != nil {
		return nil, undecodable("command", err)
	}
	if object.Format(c.V) > object.CurrentFormat {
		return nil, &FatalError{errNewer(c.V)}
	}
	if c.V != commandVersion && !raised(c.V) || c.Type != commandChange {
		return nil, &FatalError{fmt.Errorf("unknown command %q, version %d: the swarm is used by a newer version of this program", c.Type, c.V)}
	}
	return c, nil
}

// decode returns the object of a change. A delete has none.
func (ch *change) decode() (object.Object, error) {
	switch ch.Op {
	case opCreate, opUpdate:
	case opDelete:
		return nil, nil
	default:
		return nil, &FatalError{fmt.Errorf("unknown change %q", ch.Op)}
	}
	o := object.New(ch.Kind)
	if o == nil {
		return nil, &FatalError{fmt.Errorf("unknown kind %q", ch.Kind)}
	}
	if err := object.Decode(ch.Object, o); err != nil {
		return nil, undecodable(string(ch.Kind), err)
	}
	return o, nil
}

// undecodable returns a [FatalError] if another version of this program may be
// able to decode the value. If no version can, all replicas refuse it with an
// ordinary error.
func undecodable(what string, err error) error {
	if errors.Is(err, object.ErrLimits) {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
	}
	return &FatalError{fmt.Errorf("decode %s: %w", what, err)}
}

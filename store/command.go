package store

import (
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
	"skep/store/migration"
	"skep/store/object"
)

// command is a transaction as it is stored in the log.
type command struct {
	// V is the format level at which the command is written. In a stored log, 1 stands for firstLevel.
	V    uint   `cbor:"v"`
	Type string `cbor:"type"`
	// Time is the proposer's, for CreatedAt and UpdatedAt.
	Time    time.Time `cbor:"time"`
	Changes []change  `cbor:"changes"`
	// Expects are checked before the changes are made.
	Expects []expectation `cbor:"expects,omitempty"`
}

const commandChange = "change"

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
	if c.V == 0 || c.V == firstLevel || c.Type != commandChange {
		return nil, &FatalError{fmt.Errorf("unknown command %q, version %d: it was written by a newer version of Skep", c.Type, c.V)}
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
	k, ok := kindByName[ch.Kind]
	if !ok {
		return nil, &FatalError{fmt.Errorf("unknown kind %q", ch.Kind)}
	}
	o := k.newObject()
	if err := object.Decode(ch.Object, o); err != nil {
		return nil, undecodable(string(ch.Kind), err)
	}
	migration.Upgrade(o)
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

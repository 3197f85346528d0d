package store

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

const (
	// MaxCommand limits a transaction, in bytes.
	MaxCommand = 3 << 19
	// metaRoom is more than the encoded version and times of an object, which are
	// added when it is stored. With them the object must still fit into a frame
	// of a saved snapshot.
	metaRoom = 1 << 10
)

// Check returns an error unless every replica can apply a command, whatever its
// state, and store the result. A command in the log that cannot be applied stops
// all replicas, so every command is checked first.
func Check(encoded []byte) error {
	c, err := parse(encoded)
	if err != nil {
		return err
	}
	for i := range c.Changes {
		if n := len(c.Changes[i].Object); n > MaxCommand-metaRoom {
			return tooLarge("it", n, MaxCommand-metaRoom)
		}
		if _, err := c.Changes[i].decode(); err != nil {
			return err
		}
	}
	for _, e := range c.Expects {
		if err := e.check(); err != nil {
			return err
		}
	}
	return nil
}

func tooLarge(what string, n, most int) error {
	return fmt.Errorf("%s has %d bytes, but the limit is %d", what, n, most)
}

// blame returns the user's error for a transaction that failed its check. It
// names the object that cannot be stored, or the largest one if only the whole is
// too large.
func (tx *Tx) blame(c command, why error) error {
	if fatal, ok := errors.AsType[*FatalError](why); ok {
		why = fatal.Err
	}
	worst, size := -1, -1
	for i := range c.Changes {
		n := len(c.Changes[i].Object)
		if _, err := c.Changes[i].decode(); err != nil {
			worst, why = i, err
			break
		}
		if n > size {
			worst, size = i, n
		}
	}
	if worst < 0 {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%w", why)
	}
	if size > MaxCommand-metaRoom {
		why = tooLarge("it", size, MaxCommand-metaRoom)
	}
	o := tx.changes[worst].object
	name := strings.ToValidUTF8(cmp.Or(Name(o), o.Key()), "?")
	return errkind.Errorf(errdefs.ErrInvalidArgument, "%s %s cannot be stored: %w", o.Kind(), name, why)
}

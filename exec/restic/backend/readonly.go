package backend

import (
	"context"
	"errors"
)

// ErrReadOnly reports a write to a target that was opened only for reading.
var ErrReadOnly = errors.New("it is open only for reading, as in a rehearsal")

// readOnly refuses writes before anything is sent.
type readOnly struct{ Backend }

func (readOnly) Save(_ context.Context, path string, _ []byte) error {
	return describe("write", path, ErrReadOnly)
}

func (readOnly) Remove(_ context.Context, path string) error {
	return describe("remove", path, ErrReadOnly)
}

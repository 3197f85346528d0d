package backend

import (
	"context"
	"errors"
)

// ErrReadOnly reports a write to a target that was opened only for reading.
var ErrReadOnly = errors.New("the backup target was opened read-only, for example for a restore test")

// readOnly wraps a backend, and refuses all writes before anything is sent. A swarm that was restored for practice (a
// rehearsal) uses it, so that it cannot change the real swarm's backups.
type readOnly struct{ Backend }

func (readOnly) Save(_ context.Context, path string, _ []byte) error {
	return describe("write", path, ErrReadOnly)
}

func (readOnly) Remove(_ context.Context, path string) error {
	return describe("remove", path, ErrReadOnly)
}

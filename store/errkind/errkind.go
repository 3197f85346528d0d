// Package errkind creates errors that match one of the error kinds of containerd/errdefs, such as ErrNotFound, without
// including that kind's text in their message. The API turns the kind into a status code, and shows the text to the
// user.
package errkind

import (
	"fmt"
)

// Errorf is an error of a kind (of containerd/errdefs) that reads exactly as
// the format says: the text is the user's, the kind is for errors.Is.
func Errorf(kind error, format string, args ...any) error {
	return &kindError{kind: kind, err: fmt.Errorf(format, args...)}
}

type kindError struct{ kind, err error }

func (e *kindError) Error() string   { return e.err.Error() }
func (e *kindError) Unwrap() []error { return []error{e.kind, e.err} }

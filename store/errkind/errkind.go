// Package errkind makes errors that have a kind of containerd/errdefs without repeating it in their
// text. The API turns the kind into a status code, and shows the text to the user.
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

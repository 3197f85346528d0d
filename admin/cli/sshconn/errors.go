package sshconn

import (
	"errors"
	"regexp"
)

// loginError means that a login has failed, or that its connection was lost.
type loginError string

func (e loginError) Error() string { return string(e) }

const errLost = loginError("the ssh connection was lost")

// IsDisconnected reports whether a request has failed because of ssh, and not because of the node.
func IsDisconnected(err error) bool {
	_, ok := errors.AsType[loginError](err)
	return ok
}

// placeholder matches the made-up URL in the errors of Docker's client for an ssh:// host.
var placeholder = regexp.MustCompile(`(\w+ "|request to )http://docker\.example\.com\S*: `)

// Reword removes that URL from an error, which may be nil.
func Reword(err error) error {
	if err == nil || !placeholder.MatchString(err.Error()) {
		return err
	}
	return rewordedError{err}
}

type rewordedError struct{ error }

func (e rewordedError) Error() string { return placeholder.ReplaceAllString(e.error.Error(), "") }
func (e rewordedError) Unwrap() error { return e.error }

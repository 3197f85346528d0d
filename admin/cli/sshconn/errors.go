package sshconn

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// loginError means that a login has failed, or that its connection was lost.
type loginError string

func (e loginError) Error() string { return string(e) }

const errLost = loginError("the ssh connection was lost")

// failure describes an ssh that has exited with an error.
func failure(host string, stderr tail, err error) error {
	message := cmp.Or(strings.TrimSpace(strings.ReplaceAll(string(stderr), "\r", "")), err.Error())
	if strings.Contains(message, "Host key verification failed") {
		message += " Log in once with ssh in a terminal to check the host key."
	}
	// Docker's client replaces any error that contains these words with its own, which hides the cause.
	message = strings.NewReplacer("dial unix", "connect to", "connection refused", "Connection refused").Replace(message)
	return loginError(fmt.Sprintf("ssh to %s failed: %s", host, message))
}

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

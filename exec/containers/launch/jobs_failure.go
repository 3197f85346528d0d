package launch

import (
	"errors"
	"strings"

	"skep/exec/shim"
)

// StartCode returns the exit code that a shell would give for the error of a start.
func StartCode(text string) int {
	switch {
	case strings.Contains(text, "executable file not found"), strings.Contains(text, "no such file or directory"),
		strings.Contains(text, "not a directory"):
		return 127
	case strings.Contains(text, "permission denied"), strings.Contains(text, "is a directory"):
		return 126
	}
	return 128
}

// ExecFailure returns the exit code that a shell would give, and Docker's error text.
func ExecFailure(err error) (code int, text string) {
	text = err.Error()
	if _, ok := errors.AsType[*shim.CreateError](err); ok {
		text = "OCI runtime exec failed: exec failed: " + text + ": unknown"
	}
	switch code = StartCode(text); code {
	case 126, 127:
		return code, text
	}
	return 126, text
}

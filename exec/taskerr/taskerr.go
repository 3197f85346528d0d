// Package taskerr defines the errors that a task's controller returns to tell the agent how a container failed.
package taskerr

import (
	"errors"
	"fmt"
)

// ExitError is the error of a task whose container ended with a code other than 0.
type ExitError struct {
	Code int
	// Cause is why, if more is known than the code.
	Cause error
	// Detail is what the container or its health check said last. It becomes the task's message.
	Detail string
}

func (e *ExitError) Error() string {
	if e.Cause == nil {
		return fmt.Sprintf("task: non-zero exit (%d)", e.Code)
	}
	return fmt.Sprintf("task: non-zero exit (%d): %v", e.Code, e.Cause)
}

func (e *ExitError) Unwrap() error { return e.Cause }

// ErrTemporary marks an error of a task's runtime that may pass: the agent
// tries again instead of giving the task up.
var ErrTemporary = errors.New("temporary error")

// ErrUnfit marks an error of a task's runtime that says that this node cannot
// run the task, however often it tries: the agent rejects it.
var ErrUnfit = errors.New("this node cannot run the task")

// ErrFinished is the error of a task whose container has ended with 0 before the task was running.
var ErrFinished = errors.New("its container has finished")

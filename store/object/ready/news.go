package ready

import "skep/store/object"

// A task's controller tells the agent of new evidence by returning one of these errors.

// RunningError is no failure. It says that a task runs, and gives its status a message.
type RunningError struct {
	Message string
	Served  object.Served
	// Trouble is the error that the status shows while the task runs, if any.
	Trouble string
}

func (r *RunningError) Error() string { return r.Message }

// StartingError is no failure either. It gives a task that is still starting a message.
type StartingError struct{ Message string }

func (s *StartingError) Error() string { return s.Message }

package saving

import "time"

const (
	// Limit is the longest time from the stop signal to the kill, for a container that keeps writing.
	Limit = 5 * time.Minute
	// Quiet is how long a container must not have written, to count as done.
	Quiet = 5 * time.Second
)

// Stop is the time between a container's stop signal and its kill.
type Stop struct {
	// Wait returns when the container has ended, or early before the kill is due.
	Wait func(early time.Duration) (ended bool, err error)
	// Watch begins to watch the container's data; see [Process.Watch].
	Watch func() (end func() (wrote bool))
	// Postpone moves the kill to a later time. It reports false if somebody has asked for an earlier one. It is nil if
	// the container gets no more time.
	Postpone func(until time.Time) bool
}

// Outcome is how a [Stop] ends.
type Outcome int

// The outcomes. The caller kills a container that has not ended.
const (
	Ended Outcome = iota
	Idle
	Writing
)

// Await returns when the container has ended, or is to be killed. It is called right after the signal.
func (s Stop) Await() (Outcome, error) {
	limit := time.Now().Add(Limit)
	for {
		// Most containers end before this, and are never watched.
		if ended, err := s.Wait(Quiet); ended || err != nil {
			return Ended, err
		}
		endWatch := s.Watch()
		ended, err := s.Wait(0)
		wrote := endWatch()
		next := time.Now().Add(Quiet)
		switch {
		case ended || err != nil:
			return Ended, err
		case !wrote:
			return Idle, nil
		case s.Postpone == nil || next.After(limit) || !s.Postpone(next):
			return Writing, nil
		}
	}
}

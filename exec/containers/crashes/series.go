package crashes

import (
	"slices"
	"time"
)

const (
	// window is how long a failure is remembered, and the longest quiet time.
	window = 24 * time.Hour
	// Failures within sameIncident are one incident, as when all replicas lose their database.
	sameIncident = 2 * time.Second
	maxIncidents = 32

	// Crashes are reported after minCrashes incidents that span minSpan. A program that crashes for a few seconds
	// until its database has started is not.
	minCrashes = 3
	minSpan    = 20 * time.Second
	// minKillQuiet is the shortest quiet time after OOM kills. They are reported from the first, because nothing else
	// shows them.
	minKillQuiet = time.Hour
)

// Subject is a container, or all tasks on this node that run one spec of a service.
type Subject struct {
	// Container and Service are IDs. Spec is a fingerprint, and is set if Container is not.
	Container, Service, Spec string
}

// Failure is one crash, or OOM kills in a container that keeps running.
type Failure struct {
	Subject
	// Name is that of the container or service.
	Name string
	// Killed is set for OOM kills under the container's own memory limit, which is Limit bytes.
	Killed bool
	Limit  int64
	// Cause describes a crash, such as "exit code 1".
	Cause string
	// GaveUp is set if the restart policy has used up its attempts.
	GaveUp bool
	// DuringWrite is set for a kill at the end of a stop, while the container wrote to its data.
	DuringWrite bool `json:",omitempty"`
	At          time.Time
}

// Series is the recent failures of one subject: either its crashes or its OOM kills.
type Series struct {
	// Failure is the last one.
	Failure
	// Since is the start of the problem, and is zero while the failures are too few. The problem ends when Quiet has
	// passed without a failure.
	Since time.Time
	Quiet time.Duration
	// Incidents has the times of the last failures, the oldest first.
	Incidents []time.Time
}

// isProblem reports whether the series is to be reported at now.
func (s *Series) isProblem(now time.Time) bool {
	return !s.Since.IsZero() && now.Sub(s.At).Abs() < s.Quiet
}

// add adds a failure, and decides whether a problem starts and how long it lasts.
func (s *Series) add(f Failure) {
	continues := s.isProblem(f.At)
	s.Failure = f
	s.addIncident(f.At)
	quiet := s.quietTime()
	if continues {
		s.Quiet = max(s.Quiet, quiet) // a few quick crashes must not end the problem of slow ones
		return
	}
	first := len(s.Incidents) - 1
	for first > 0 && s.Incidents[first].Sub(s.Incidents[first-1]) < quiet {
		first--
	}
	repeats := len(s.Incidents)-first >= minCrashes && f.At.Sub(s.Incidents[first]) >= minSpan
	s.Since = time.Time{}
	if repeats || f.Killed || f.GaveUp || f.DuringWrite {
		s.Since = s.Incidents[first]
		s.Quiet = quiet
	}
}

func (s *Series) addIncident(at time.Time) {
	// A time in the future is from before the clock was set back.
	s.Incidents = slices.DeleteFunc(s.Incidents, func(t time.Time) bool { return at.Sub(t) > window || t.After(at) })
	if n := len(s.Incidents); n == 0 || at.Sub(s.Incidents[n-1]) >= sameIncident {
		s.Incidents = append(s.Incidents[max(0, n+1-maxIncidents):], at)
	}
}

// quietTime returns after how long the next failure is well overdue. It goes by the second longest gap, so that two
// short bursts on one day are not taken for a slow loop. The delay before a restart doubles, so the next gap can be
// four times as long as that one.
func (s *Series) quietTime() time.Duration {
	if s.GaveUp || s.DuringWrite { // it stays down, or its data may stay damaged
		return window
	}
	var gaps []time.Duration
	for i := 1; i < len(s.Incidents); i++ {
		gaps = append(gaps, s.Incidents[i].Sub(s.Incidents[i-1]))
	}
	slices.Sort(gaps)
	quiet := 10 * time.Second
	if len(gaps) > 0 {
		quiet += 4 * gaps[max(0, len(gaps)-2)]
	}
	if s.Killed {
		quiet = max(quiet, minKillQuiet)
	}
	return min(quiet, window)
}

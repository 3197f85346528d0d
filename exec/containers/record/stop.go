package record

import (
	"syscall"
	"time"

	"github.com/moby/sys/signal"
	"golang.org/x/sys/unix"
)

// DefaultGrace is the time between the stop signal and the kill, by default.
const DefaultGrace = 10 * time.Second

// Grace returns the time between the stop signal and the kill. A negative one has no end.
func (r *Container) Grace() time.Duration {
	switch {
	case r.Extra.StopGrace > 0:
		return r.Extra.StopGrace
	case r.Config.StopTimeout != nil:
		return time.Duration(*r.Config.StopTimeout) * time.Second
	}
	return DefaultGrace
}

// HasGrace reports whether the user has chosen the time between the stop signal and the kill.
func (r *Container) HasGrace() bool {
	differsFromDefault := r.Extra.StopGrace > 0 && r.Extra.StopGrace != DefaultGrace
	return r.IsGraceChosen || differsFromDefault || r.Config.StopTimeout != nil
}

// StopSignal is the signal that asks the container to end. An image may name one that does not exist.
func (r *Container) StopSignal() syscall.Signal {
	if s, err := ParseSignal(r.Config.StopSignal); err == nil {
		return s
	}
	return unix.SIGTERM
}

// ParseSignal reads the name or number of a signal.
func ParseSignal(text string) (syscall.Signal, error) {
	s, err := signal.ParseSignal(text)
	if err != nil {
		return 0, invalid("%w", err)
	}
	return s, nil
}

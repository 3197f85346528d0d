package tasks

import (
	"context"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/prometheus/procfs"
)

// A restore test (restoretest.go) runs a service's program on restored data, and must wait until that program has
// started. No single sign shows this for every program. A database listens while it still replays its log, and an
// image's script may run a temporary server that passes the health check. But a program that has started and has no
// clients is idle. So we combine three signs: health, listening, and idleness ("rest").

const (
	readyPoll = 100 * time.Millisecond
	// These say how long a program must be idle to count as started. restListening applies if it listens.
	// Otherwise it may only be sleeping between two steps, so we wait longer: restExpected if it is
	// expected to listen, and restSilent if not.
	restListening = time.Second
	restSilent    = 2 * time.Second
	restExpected  = 15 * time.Second
	// unrest is subtracted from the idle time by each poll that finds the program busy. The time is not
	// reset, so a program with a little periodic work still becomes ready.
	unrest = 5 * readyPoll
	// These limit the waits: some health checks need the network, which a restore test lacks, and some programs are
	// never idle.
	waitForHealth = 2 * time.Minute
	waitForRest   = 10 * time.Minute
)

// signs are the observations from which we conclude that a program has started.
type signs struct {
	// waited is the time since the wait began, and rested the idle time that the program has accumulated.
	waited, rested time.Duration
	// listens is set if it listens on an address for other machines, and expected if it should.
	listens, expected bool
	// unhealthy is set while it has a health check that has not passed.
	unhealthy bool
}

func (s signs) ready() bool {
	switch {
	case s.waited >= waitForRest:
		return true
	case s.unhealthy && s.waited < waitForHealth:
		return false
	case s.listens:
		return s.rested >= restListening
	case s.expected:
		return s.rested >= restExpected
	}
	return s.rested >= restSilent
}

// AwaitReady returns when the container's program seems to have started, and reports whether it listens. The program is
// expected to listen if patient is set or the container exposes a port. processes lists the PIDs in a container.
func (t *RestoreTest) AwaitReady(ctx context.Context, patient bool, processes func(id string) ([]int, error)) (listening bool, err error) {
	tick := time.NewTicker(readyPoll)
	defer tick.Stop()
	var s signs
	for began := time.Now(); !s.ready(); s.waited = time.Since(began) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
		in, err := t.c.x.Containers.Inspect(ctx, t.ID, false)
		if err != nil {
			return false, err
		}
		if !in.State.Running {
			return false, t.Ended(ctx)
		}
		pids, err := processes(t.ID)
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(pids, busy) {
			s.rested = max(s.rested-unrest, 0)
		} else {
			s.rested += readyPoll
		}
		s.listens = serves(in.State.Pid)
		s.expected = patient || len(in.Config.ExposedPorts) > 0
		s.unhealthy = in.State.Health != nil && in.State.Health.Status != container.Healthy
	}
	return s.listens, nil
}

// busy reports whether a thread of a process runs, or waits for a processor or a disk.
func busy(pid int) bool {
	threads, _ := procfs.AllThreads(pid) // it may have ended
	return slices.ContainsFunc(threads, func(thread procfs.Proc) bool {
		stat, err := thread.Stat()
		return err == nil && (stat.State == "R" || stat.State == "D")
	})
}

// serves reports whether a TCP socket listens beyond loopback in the network namespace of a process.
func serves(pid int) bool {
	open, _ := ReadSockets(pid) // sockets that cannot be read count as not listening
	return len(open.Listening()) > 0
}

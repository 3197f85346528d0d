package execs

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
)

// The defaults of a health check.
const (
	healthInterval = 30 * time.Second
	healthTimeout  = 30 * time.Second
	healthRetries  = 3
	healthStart    = 5 * time.Second // interval within the start period

	healthLog    = 5    // results kept
	healthOutput = 4096 // bytes kept of each
)

// HealthCommand returns the command line of the health check, nil if there is none.
func HealthCommand(cfg *container.Config) []string {
	h := cfg.Healthcheck
	if h == nil || len(h.Test) == 0 {
		return nil
	}
	switch h.Test[0] {
	case "CMD":
		return h.Test[1:]
	case "CMD-SHELL":
		shell := cfg.Shell
		if len(shell) == 0 {
			shell = []string{"/bin/sh", "-c"}
		}
		return append(slices.Clone(shell), h.Test[1:]...)
	}
	return nil
}

// HealthOutput keeps the first bytes of a check's output.
type HealthOutput struct {
	buf bytes.Buffer
}

// Write never fails: it drops what does not fit.
func (l *HealthOutput) Write(p []byte) (int, error) {
	l.buf.Write(p[:min(len(p), healthOutput-l.buf.Len())])
	return len(p), nil
}

// HealthDelay returns the time until the next check of a container that was started at this time.
func HealthDelay(h *container.HealthConfig, started time.Time, now container.HealthStatus) time.Duration {
	wait := cmp.Or(h.Interval, healthInterval)
	starting := time.Since(started) < h.StartPeriod
	if starting && now == container.Starting {
		wait = min(wait, cmp.Or(h.StartInterval, healthStart))
	}
	return wait
}

// AddHealthResult returns h after a further result. A failure within the start period does not count,
// unless a check has succeeded before. retries is that of the configuration, or 0.
func AddHealthResult(h container.Health, res *container.HealthcheckResult, retries int, starting bool) container.Health {
	h.Log = append(slices.Clone(h.Log), res)
	h.Log = h.Log[max(0, len(h.Log)-healthLog):]
	switch {
	case res.ExitCode == 0:
		h.FailingStreak, h.Status = 0, container.Healthy
	case starting && h.Status == container.Starting:
	default:
		if h.FailingStreak++; h.FailingStreak >= cmp.Or(retries, healthRetries) {
			h.Status = container.Unhealthy
		}
	}
	return h
}

// String returns what was kept.
func (l *HealthOutput) String() string { return l.buf.String() }

// HealthTimeout returns how long a check may take.
func HealthTimeout(h *container.HealthConfig) time.Duration { return cmp.Or(h.Timeout, healthTimeout) }

// HealthPatience returns the longest time that the checks of a container can fail before it is unhealthy.
func HealthPatience(h *container.HealthConfig) time.Duration {
	return time.Duration(cmp.Or(h.Retries, healthRetries))*cmp.Or(h.Interval, healthInterval) + HealthTimeout(h)
}

// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/cli/migrate/plan"
)

// Tasks that run do not prove that a move has worked: a firewall may block their ports or their traffic. So before a
// group of services moves, the command records which checks pass in Docker (its "answers"), and afterwards it waits
// until the same checks pass in Skep. This file has those two steps, and the shorter check after a move back. The
// files proof*.go choose the checks, and probes.go runs them.

const (
	// settle is how long a task must have run before it counts. A program that crashes at startup also runs for a
	// moment.
	settle = 3 * time.Second
	// patience is how long connections may be dropped before the move fails. A program may take minutes to listen,
	// but a firewall will not open by itself, and the service's clients are waiting.
	patience = 30 * time.Second
)

// noteAnswers tests ports, traffic and health while Docker still runs a group, and returns the checks that pass.
// Only these must pass in Skep, so that a fault which existed before does not fail the move.
func (s *session) noteAnswers(ctx context.Context, d plan.Docker, g *plan.Group) ([]Check, error) {
	checked := plan.Group{Services: g.Checked(s.flags.unchecked)}
	if len(checked.Services) == 0 {
		return nil, nil
	}
	s.say("Recording which ports and connections work in Docker")
	side, err := s.side(ctx, d, s.docker)
	if err != nil {
		return nil, err
	}
	peers, err := probers{s.skep}.peers(ctx, side, &checked)
	if err != nil {
		return nil, err
	}
	candidates := ProofCandidates(d, &checked, side, peers)
	verdicts, err := probers{s.skep}.try(ctx, s.docker, side, candidates)
	if err != nil {
		return nil, err
	}
	passed := make([]bool, len(verdicts))
	for i, v := range verdicts {
		passed[i] = len(v.failures) == 0
	}
	answering, silent := SortChecks(candidates, passed)
	// A network whose tasks are all on one machine passes without any connection, so it is not shown as answering.
	// Its check is still returned, because it must work if Skep spreads the tasks over several machines.
	tried := slices.DeleteFunc(slices.Clone(answering), func(c Check) bool {
		dials, _ := side.Dials(c)
		return c.Kind == NetworkCheck && len(dials) == 0
	})
	for _, line := range DescribeChecks(d, tried) {
		s.say("  answers:  %s", line)
	}
	for _, line := range DescribeChecks(d, silent) {
		s.say("  silent:   %s", line)
	}
	return answering, nil
}

// prove waits until the tasks of a group have settled in Skep, and all checks pass that passed in Docker. It skips
// the services that the user has exempted with --unchecked.
func (s *session) prove(ctx context.Context, d plan.Docker, e *entry) error {
	checked := plan.Group{Services: e.Checked(s.flags.unchecked)}
	if len(checked.Services) == 0 {
		return nil
	}
	checks := slices.DeleteFunc(slices.Clone(e.Answers), func(c Check) bool {
		return !checked.Has(c.Service) && !slices.ContainsFunc(c.Users, checked.Has)
	})
	s.say("Checking that the same ports and connections work in Skep")
	firstSeen := map[string]time.Time{}
	failureShown := false
	var blockedSince time.Time
	return awaitFor(ctx, s.timeout+settle, func(ctx context.Context) (string, error) {
		side, err := s.side(ctx, d, s.skep)
		if err != nil {
			return "", err
		}
		if text := unsettled(&checked, side, firstSeen, time.Now()); text != "" {
			return text, nil
		}
		v, err := probers{s.skep}.failures(ctx, s.skep, side, checks)
		if err != nil {
			return "", err
		}
		if len(v.failures) > 0 && !failureShown {
			s.say("  not yet:  %s", v.failures[0])
			failureShown = true
		}
		// A refused connection may be a program that still starts, and gets the whole timeout. One that
		// is dropped ends the wait sooner.
		switch {
		case !v.blocked:
			blockedSince = time.Time{}
		case blockedSince.IsZero():
			blockedSince = time.Now()
		case time.Since(blockedSince) > patience:
			return "", finalError{fmt.Errorf("after %s, %s", patience, v)}
		}
		return v.String(), nil
	})
}

// unsettled describes a service of which too few tasks have run for the time settle, or returns "" if there is none.
// firstSeen has the time at which each task was first seen running, and is updated.
func unsettled(g *plan.Group, side ProofSide, firstSeen map[string]time.Time, now time.Time) (text string) {
	for _, t := range side.Tasks {
		if t.Status.State == swarm.TaskStateRunning && firstSeen[t.ID].IsZero() {
			firstSeen[t.ID] = now
		}
	}
	settled := slices.DeleteFunc(slices.Clone(side.Tasks), func(t swarm.Task) bool {
		return t.Status.State == swarm.TaskStateRunning && now.Sub(firstSeen[t.ID]) < settle
	})
	if text = lagging(g, side.Services, settled); text != "" {
		text += ", counting only tasks that have run for " + settle.String()
	}
	return text
}

// proveReturn waits until the published ports answer in Docker again, after a move back. It skips the other checks,
// which may have been recorded weeks ago.
func (s *swarms) proveReturn(ctx context.Context, e *entry) error {
	ports := slices.DeleteFunc(slices.Clone(e.Answers), func(c Check) bool { return c.Kind != PortCheck && c.Kind != NearPortCheck })
	if len(ports) == 0 {
		return nil
	}
	s.say("Checking that the ports respond in Docker")
	return s.await(ctx, func(ctx context.Context) (string, error) {
		d, err := s.readDocker(ctx)
		if err != nil {
			return "", err
		}
		side, err := s.side(ctx, d, s.docker)
		if err != nil {
			return "", err
		}
		v, err := probers{s.skep}.failures(ctx, s.docker, side, ports)
		return v.String(), err
	})
}

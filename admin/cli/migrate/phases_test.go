// SPDX-License-Identifier: Apache-2.0

package migrate

import (
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/cli/migrate/plan"
)

func TestStages_NeverPassOverTheNewestData(t *testing.T) {
	for _, s := range stages() {
		// From each phase, back must lead home, and copy from Skep exactly if that has the newest data.
		swaps, e := false, &entry{Phase: s.back}
		for steps := 0; e.Phase != home; steps++ {
			if e.stage().verb != "back" || steps > len(stages()) {
				t.Fatalf("the way back from %s passes %s", s.phase, e.Phase)
			}
			swaps = swaps || e.Phase == swapping
			e.Phase = e.stage().next
		}
		if swaps != (s.newest == nameOfSkep) {
			t.Errorf("%s has the newest data in %s, and the way back replaces Docker's: %v", s.newest, s.phase, swaps)
		}
	}
}

func TestUnsettled_DoesNotCountATaskThatRunsForAMoment(t *testing.T) {
	g := &plan.Group{Services: []plan.Service{{Nodes: []string{"a"}}}}
	g.Services[0].Spec.Name = "web"
	firstSeen := map[string]time.Time{}
	for _, look := range []struct {
		task    string
		at      time.Duration
		settled bool
	}{{task: "first"}, {task: "second", at: settle}, {task: "second", at: 2 * settle, settled: true}} {
		side := ProofSide{
			Services: map[string]swarm.Service{"web": {ID: "w"}},
			Tasks:    []swarm.Task{{ID: look.task, ServiceID: "w", Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}},
		}
		if got := unsettled(g, side, firstSeen, time.Unix(1, 0).Add(look.at)); strings.Contains(got, "web has 0 of 1") == look.settled {
			t.Errorf("%+v: got %q", look, got)
		}
	}
}

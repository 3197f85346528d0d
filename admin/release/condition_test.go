package release

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"
)

func TestStandingOf_TellsFailingFromStarting(t *testing.T) {
	for _, tt := range []struct {
		tasks     []string
		isEarlier bool
		update    swarm.UpdateState
		image     string
		condition condition
		state     string
	}{
		{tasks: []string{"running"}, condition: settled, state: "1/1 running"},
		{tasks: []string{"old running"}, condition: starting, state: "0/1 updated, 1 as before"},
		{tasks: []string{"old running", "running"}, condition: starting, state: "1/1 updated, 1 as before"},
		{tasks: []string{"complete"}, condition: settled, state: "completed"},
		{tasks: []string{"old complete"}, condition: starting, state: "0/1 running"},
		{tasks: []string{"failed", "failed", "failed", "running"}, condition: settled, state: "1/1 running"},
		{tasks: []string{"failed", "preparing"}, condition: starting, state: "0/1 running, waiting for its image and volumes"},
		{tasks: []string{"running unchecked"}, condition: starting, state: "1/1 running, checking its responses"},
		{tasks: []string{"old failed", "old failed", "old failed", "starting"}, condition: starting, state: "0/1 running, waiting for its ports or its health check"},
		{tasks: []string{"ready held"}, condition: waiting, state: "error of t0"},
		{tasks: []string{"failed", "rejected", "failed", "ready"}, condition: failing, state: "keeps failing: error of t2"},
		{tasks: []string{"failed", "failed", "failed", "ready"}, isEarlier: true, condition: starting, state: "0/1 running"},
		{tasks: []string{"failed"}, condition: failing, state: "failed: error of t0"},
		{tasks: []string{"complete", "complete", "complete", "ready"}, condition: failing, state: "keeps failing: its process exits with code 0"},
		{tasks: []string{"pending unplaceable"}, condition: failing, state: "pending: error of t0"},
		{tasks: []string{"pending delayed"}, condition: starting, state: "pending: error of t0"},
		{tasks: []string{"running unhealthy"}, condition: failing, state: "unhealthy: error of t0"},
		{tasks: []string{"old running", "starting not-serving"}, condition: notServing, state: "does not serve: error of t1"},
		{tasks: []string{"failed", "ready"}, update: swarm.UpdateStatePaused, condition: failed, state: "its update is paused: error of t0"},
		{tasks: []string{"failed", "running"}, image: "1", update: swarm.UpdateStateRollbackCompleted, condition: failed, state: "rolled back: error of t0"},
		{
			tasks: []string{"running", "old shutdown"}, image: "1", update: swarm.UpdateStateRollbackCompleted,
			condition: failed, state: "rolled back: its new task returned errors to requests, or did not respond to them",
		},
		{tasks: []string{"running"}, image: "3", condition: replaced, state: "was changed outside this release"},
	} {
		now := stateOf(specOf("web", "1"))
		r := plan(nil, now, specOf("web", "2")).Release
		if tt.image == "" {
			tt.image = "2"
		}
		now.put(specOf("web", tt.image))
		now.setTasks("s_web", tt.tasks...)
		now.Services[0].UpdateStatus = &swarm.UpdateStatus{State: tt.update}
		if tt.isEarlier {
			r.Since = now.Tasks[0].Version.Index
		}
		if o := now.statusOf(r, &r.Steps[0]); o.condition != tt.condition || o.state != tt.state {
			t.Errorf("%q: got %d, %q, want %d, %q", tt.tasks, o.condition, o.state, tt.condition, tt.state)
		}
	}
}

package stackcmd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

// history returns the tasks of one slot, the oldest first. Each is "STATE" or "STATE:ERROR".
func history(states ...string) (tasks []swarm.Task) {
	for i, text := range states {
		state, why, _ := strings.Cut(text, ":")
		t := swarm.Task{ID: fmt.Sprint("t", i), Slot: 1, DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskState(state), Err: why}}
		t.CreatedAt = time.Unix(int64(i), 0)
		tasks = append(tasks, t)
	}
	return tasks
}

func TestOutcomeOf_TellsFailingFromStarting(t *testing.T) {
	for _, tt := range []struct {
		tasks     []swarm.Task
		old       map[string]bool
		update    swarm.UpdateState
		condition condition
		state     string
	}{
		{tasks: history("running"), condition: settled, state: "1/1 running"},
		{tasks: history("complete"), condition: settled, state: "completed"},
		{tasks: history("failed:a", "failed:b", "failed:c", "running"), condition: settled, state: "1/1 running"},
		{tasks: history("failed:a", "preparing"), condition: starting, state: "0/1 running"},
		{tasks: history("running:" + labelspec.Unchecked), condition: starting, state: "1/1 running"},
		{tasks: history("ready:waits for db"), condition: waiting, state: "waits for db"},
		{tasks: history("failed:a", "rejected:b", "failed:c", "ready"), condition: failing, state: "keeps failing: c"},
		{tasks: history("failed:a", "failed:b", "failed:c", "ready"), old: map[string]bool{"t0": true}, condition: starting, state: "0/1 running"},
		{tasks: history("failed:a"), condition: failing, state: "failed: a"},
		{tasks: history("complete", "complete", "complete", "ready"), condition: failing, state: "keeps failing: its program ends with code 0"},
		{tasks: history("pending:volume a is on b, which is down"), condition: failing, state: "pending: volume a is on b, which is down"},
		{tasks: history("pending:volume a is moving to b"), condition: starting, state: "0/1 running"},
		{tasks: history("pending:no suitable node"), condition: failing, state: "pending: no suitable node"},
		{tasks: history("running:" + labelspec.Unhealthy), condition: failing, state: "unhealthy: " + labelspec.Unhealthy},
		{tasks: history("failed:a", "running"), update: swarm.UpdateStateRollbackCompleted, condition: failed, state: "rolled back: a"},
	} {
		s := swarm.Service{UpdateStatus: &swarm.UpdateStatus{State: tt.update, StartedAt: new(time.Unix(1, 0))}}
		if o := (earlier{tasks: tt.old}).outcomeOf(s, tt.tasks); o.condition != tt.condition || o.state != tt.state {
			t.Errorf("want %d, %q: got %d, %q", tt.condition, tt.state, o.condition, o.state)
		}
	}
}

func TestVerdict_WaitsWhileAnotherServiceStarts(t *testing.T) {
	web, db := outcome{condition: failing}, outcome{condition: starting}
	web.service.ID, db.service.ID = "web", "db"
	now := time.Unix(0, 0)
	v := newVerdict(now)
	after := func(d time.Duration) bool {
		now = now.Add(d)
		return v.reached([]outcome{web, db}, false, now)
	}
	if after(0) || after(10*patience) {
		t.Error("web has failed while db starts")
	}
	if db.condition = settled; after(patience-time.Second) || !after(time.Second) {
		t.Error("web is not given its time, or more")
	}
}

func TestVerdict_NeedsAllServicesCalm(t *testing.T) {
	began := time.Unix(0, 0)
	v := newVerdict(began)
	if v.reached([]outcome{{changing: true}}, false, began.Add(calm)) || v.reached([]outcome{{fresh: true}}, true, began.Add(2*calm-time.Second)) {
		t.Error("the wait ends during an update, or just after it")
	}
	if !v.reached([]outcome{{}}, false, began.Add(2*calm)) {
		t.Error("the wait goes on")
	}
}

package replace_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/replace"
	"skep/store/object"
)

var updateStart = time.Unix(1e9, 0)

func updateAt(s int) time.Time { return updateStart.Add(time.Duration(s) * time.Second) }

// fresh is a task of the new revision, made at start; since 0 it never ran.
func fresh(state swarm.TaskState, since, applied int) *object.Task {
	t := &object.Task{ID: "t", Replaces: "old", DesiredState: swarm.TaskStateRunning}
	t.CreatedAt, t.Status.State = updateStart, state
	if since > 0 {
		t.RunningSince = updateAt(since).UnixNano()
	}
	t.AppliedAt = updateAt(applied).UnixNano()
	if object.Ended(state) {
		t.DesiredState = swarm.TaskStateShutdown
	}
	return t
}

func TestPlan(t *testing.T) {
	dirty := replace.Slot{Dirty: true, Live: true}
	clean := func(tasks ...*object.Task) replace.Slot { return replace.Slot{Live: true, New: tasks} }
	running := func(since int) replace.Slot { return clean(fresh(swarm.TaskStateRunning, since, since)) }
	updating := &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: &updateStart, Message: "update in progress"}
	rolling := &swarm.UpdateStatus{State: swarm.UpdateStateRollbackStarted, StartedAt: &updateStart, Message: "manually requested rollback"}
	now := updateAt(20)
	failing := replace.Slot{Dirty: true, New: []*object.Task{fresh(swarm.TaskStateRejected, 0, 1)}}
	// looping fails again and again, and is tried once more.
	looping := replace.Slot{New: []*object.Task{
		fresh(swarm.TaskStateFailed, 0, 1), fresh(swarm.TaskStateFailed, 0, 7), fresh(swarm.TaskStateFailed, 0, 13), fresh(swarm.TaskStateStarting, 0, 19),
	}}
	behind := fresh(swarm.TaskStateStarting, 0, 20)
	behind.CreatedAt = now
	scaled := fresh(swarm.TaskStatePending, 0, 1)
	scaled.Replaces = ""
	hung := fresh(swarm.TaskStateFailed, 2, 17)
	hung.Served = object.Served{Response: object.RespondsNot}
	paused := replace.Decision{Status: &swarm.UpdateStatus{
		State: "paused", StartedAt: &updateStart, Message: "update paused due to failure or early termination of task t",
	}}
	tests := []struct {
		name   string
		config *swarm.UpdateConfig
		status *swarm.UpdateStatus
		slots  []replace.Slot
		want   replace.Decision
	}{
		{name: "nothing to do", slots: []replace.Slot{running(1)}},
		{
			name: "begins", slots: []replace.Slot{dirty, dirty},
			want: replace.Decision{Replace: []int{0}, Status: &swarm.UpdateStatus{State: "updating", StartedAt: &now, Message: "update in progress"}},
		},
		{
			name: "what does not run first", status: updating, slots: []replace.Slot{dirty, {Dirty: true}},
			want: replace.Decision{Replace: []int{1}},
		},
		{
			name: "waits for the one that starts", status: updating,
			slots: []replace.Slot{clean(fresh(swarm.TaskStateStarting, 0, 0)), dirty},
			want:  replace.Decision{Replace: []int{}, Next: updateAt(3600)},
		},
		{
			name:   "whatever the clock of the last leader said",
			status: &swarm.UpdateStatus{State: swarm.UpdateStateRollbackStarted, StartedAt: new(updateAt(60)), Message: "manually requested rollback"},
			slots:  []replace.Slot{clean(behind), dirty},
			want: replace.Decision{
				Replace: []int{}, Next: updateAt(3620),
				Status: &swarm.UpdateStatus{State: "rollback_started", StartedAt: &now, Message: "manually requested rollback"},
			},
		},
		{
			name: "does not wait for a clock that was set back", status: updating, slots: []replace.Slot{running(86400), dirty},
			want: replace.Decision{Replace: []int{1}},
		},
		{
			name: "but not for ever", status: updating,
			slots: []replace.Slot{clean(fresh(swarm.TaskStateStarting, 0, 20-3600)), dirty},
			want: replace.Decision{Status: &swarm.UpdateStatus{
				State: "paused", StartedAt: &updateStart, Message: "update paused due to failure or early termination of task t",
			}},
		},
		{
			name: "nor when failures are ignored", status: updating, config: &swarm.UpdateConfig{Parallelism: 1, FailureAction: "continue"},
			slots: []replace.Slot{clean(fresh(swarm.TaskStatePreparing, 0, 20-3600)), dirty},
			want:  replace.Decision{Replace: []int{1}},
		},
		{
			name: "it waits for a node as long as that takes", status: updating,
			slots: []replace.Slot{clean(fresh(swarm.TaskStatePending, 0, 20-3600)), dirty},
			want:  replace.Decision{Replace: []int{}},
		},
		{
			name: "several at once", status: updating, config: &swarm.UpdateConfig{Parallelism: 2},
			slots: []replace.Slot{clean(fresh(swarm.TaskStateStarting, 0, 0)), dirty, dirty},
			want:  replace.Decision{Replace: []int{1}, Next: updateAt(3600)},
		},
		{
			name: "all at once", status: updating, config: &swarm.UpdateConfig{},
			slots: []replace.Slot{dirty, dirty, dirty}, want: replace.Decision{Replace: []int{0, 1, 2}},
		},
		{
			name: "waits for the delay", status: updating, config: &swarm.UpdateConfig{Parallelism: 1, Delay: 10 * time.Second},
			slots: []replace.Slot{running(15), dirty}, want: replace.Decision{Replace: []int{}, Next: updateAt(25)},
		},
		{
			name: "after the delay", status: updating, config: &swarm.UpdateConfig{Parallelism: 1, Delay: 5 * time.Second},
			slots: []replace.Slot{running(15), dirty}, want: replace.Decision{Replace: []int{1}},
		},
		{
			name: "watches for a while", status: updating, slots: []replace.Slot{running(18), running(3)},
			want: replace.Decision{Next: updateAt(23)},
		},
		{
			name: "completes", status: updating, slots: []replace.Slot{running(15), running(3)},
			want: replace.Decision{Status: &swarm.UpdateStatus{State: "completed", StartedAt: &updateStart, CompletedAt: &now, Message: "update completed"}},
		},
		{
			name: "completes a rollback", status: rolling, slots: []replace.Slot{running(15)},
			want: replace.Decision{Status: &swarm.UpdateStatus{State: "rollback_completed", StartedAt: &updateStart, CompletedAt: &now, Message: "rollback completed"}},
		},
		{
			name: "pauses when a task dies before it runs", status: updating, slots: []replace.Slot{failing, dirty},
			want: replace.Decision{Status: &swarm.UpdateStatus{
				State: "paused", StartedAt: &updateStart, Message: "update paused due to failure or early termination of task t",
			}},
		},
		{
			name: "pauses a rollback", status: rolling, slots: []replace.Slot{failing, dirty},
			want: replace.Decision{Status: &swarm.UpdateStatus{
				State: "rollback_paused", StartedAt: &updateStart, Message: "rollback paused due to failure or early termination of task t",
			}},
		},
		{
			name: "pauses when a task dies early", status: updating,
			slots: []replace.Slot{{New: []*object.Task{fresh(swarm.TaskStateFailed, 2, 6)}}, dirty},
			want: replace.Decision{Status: &swarm.UpdateStatus{
				State: "paused", StartedAt: &updateStart, Message: "update paused due to failure or early termination of task t",
			}},
		},
		{
			name: "a task that dies late is no failure", status: updating,
			slots: []replace.Slot{{New: []*object.Task{fresh(swarm.TaskStateFailed, 2, 9)}}, dirty},
			want:  replace.Decision{Replace: []int{1}},
		},
		{
			name: "waits while a task that died late is restarted", status: updating,
			slots: []replace.Slot{{New: []*object.Task{fresh(swarm.TaskStateFailed, 2, 9), fresh(swarm.TaskStateStarting, 0, 19)}}, dirty},
			want:  replace.Decision{Replace: []int{}, Next: updateAt(19).Add(time.Hour)},
		},
		{
			name: "pauses when that restart dies before it runs", status: updating,
			slots: []replace.Slot{{New: []*object.Task{fresh(swarm.TaskStateFailed, 2, 9), fresh(swarm.TaskStateFailed, 0, 19)}}, dirty},
			want:  paused,
		},
		{name: "pauses when a task dies late without responding", status: updating, slots: []replace.Slot{{New: []*object.Task{hung}}}, want: paused},
		{
			name: "failures that are tolerated", status: updating, config: &swarm.UpdateConfig{Parallelism: 1, MaxFailureRatio: 0.5},
			slots: []replace.Slot{failing, dirty}, want: replace.Decision{Replace: []int{0}},
		},
		{
			name: "failures that are ignored", status: updating, config: &swarm.UpdateConfig{Parallelism: 1, FailureAction: "continue"},
			slots: []replace.Slot{failing, dirty}, want: replace.Decision{Replace: []int{0}},
		},
		{
			name: "a slot fails once", status: updating, config: &swarm.UpdateConfig{Parallelism: 1, MaxFailureRatio: 0.25},
			slots: []replace.Slot{looping, dirty, dirty, dirty}, want: replace.Decision{Replace: []int{1}},
		},
		{
			name: "two slots fail", status: updating, config: &swarm.UpdateConfig{Parallelism: 1, MaxFailureRatio: 0.25},
			slots: []replace.Slot{looping, looping, dirty, dirty},
			want: replace.Decision{Status: &swarm.UpdateStatus{
				State: "paused", StartedAt: &updateStart, Message: "update paused due to failure or early termination of task t",
			}},
		},
		{
			name: "ends though a slot keeps failing", status: updating, config: &swarm.UpdateConfig{Parallelism: 1, FailureAction: "continue"},
			slots: []replace.Slot{looping, running(3)},
			want:  replace.Decision{Status: &swarm.UpdateStatus{State: "completed", StartedAt: &updateStart, CompletedAt: &now, Message: "update completed"}},
		},
		{
			name: "does not wait for slots that were not there before", status: updating,
			slots: []replace.Slot{clean(scaled), dirty}, want: replace.Decision{Replace: []int{1}},
		},
		{
			name: "rolls back", status: updating, config: &swarm.UpdateConfig{Parallelism: 1, FailureAction: "rollback"},
			slots: []replace.Slot{failing, dirty},
			want:  replace.Decision{Rollback: "update rolled back due to failure or early termination of task t"},
		},
		{name: "paused", status: &swarm.UpdateStatus{State: "paused", StartedAt: &updateStart}, slots: []replace.Slot{dirty}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			svc := &object.Service{}
			svc.UpdateStatus = tt.status
			svc.Spec.UpdateConfig, svc.Spec.RollbackConfig = tt.config, tt.config
			svc.PreviousSpec = &swarm.ServiceSpec{}
			if diff := cmp.Diff(tt.want, replace.PlanUpdate(svc, tt.slots, replace.Counts{}, now)); diff != "" {
				t.Errorf("plan (-want +got):\n%s", diff)
			}
		})
	}
}

// TestPlan_NeverTooMany checks that no state of a service lets more slots
// change at once than it allows.
func TestPlan_NeverTooMany(t *testing.T) {
	kinds := []replace.Slot{
		{Dirty: true, Live: true},
		{Dirty: true},
		{Live: true, New: []*object.Task{fresh(swarm.TaskStateRunning, 1, 1)}},
		{New: []*object.Task{fresh(swarm.TaskStatePreparing, 0, 0)}},
		{New: []*object.Task{fresh(swarm.TaskStatePending, 0, 0)}},
	}
	for parallelism := uint64(1); parallelism < 4; parallelism++ {
		svc := &object.Service{}
		svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: &updateStart}
		svc.Spec.UpdateConfig = &swarm.UpdateConfig{Parallelism: parallelism}
		for n := range 5 * 5 * 5 * 5 {
			var slots []replace.Slot
			busy := 0
			for i := n; len(slots) < 4; i /= 5 {
				slots = append(slots, kinds[i%5])
				if i%5 > 2 {
					busy++
				}
			}
			d := replace.PlanUpdate(svc, slots, replace.Counts{}, updateAt(20))
			if len(d.Replace) > 0 && len(d.Replace)+busy > int(parallelism) {
				t.Fatalf("parallelism %d, %d busy: %d more are changed", parallelism, busy, len(d.Replace))
			}
			for _, i := range d.Replace {
				if !slots[i].Dirty {
					t.Fatalf("slot %d is changed, though it is not dirty", i)
				}
			}
		}
	}
}

func TestPlan_WaitsForAVerdictOnTheRequestsOfASite(t *testing.T) {
	for _, c := range []struct {
		judge    string
		reason   object.Reason
		serving  object.Serving
		now      int
		goesOn   bool
		rollback string
	}{
		{judge: "true", now: 2},
		{judge: "true", now: 6, goesOn: true},
		{judge: "true", reason: object.ReasonSilent, now: 600},
		{judge: "true", reason: object.ReasonSilent, now: 4000, rollback: "update rolled back due to failure or early termination of task t"},
		{judge: "false", reason: object.ReasonSilent, now: 2, goesOn: true},
		{judge: "false", now: 2, goesOn: true},
		{serving: object.ServesRequests, judge: "true", now: 2, goesOn: true},
		{reason: object.ReasonFailsRequests, judge: "true", now: 2, rollback: "update rolled back due to failure or early termination of task t: 9 of 9"},
	} {
		svc := &object.Service{}
		svc.Spec.Labels = map[string]string{"skep.http.host": "shop.example.com", "skep.http.port": "80", "skep.http.judge": c.judge}
		svc.Spec.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1, Monitor: time.Minute, FailureAction: swarm.UpdateFailureActionRollback}
		svc.PreviousSpec, svc.UpdateStatus = &swarm.ServiceSpec{}, &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: &updateStart}
		task := fresh(swarm.TaskStateRunning, 1, 1)
		task.SetServing(c.serving)
		task.Explain(c.reason, "9 of 9")
		d := replace.PlanUpdate(svc, []replace.Slot{{Live: true, New: []*object.Task{task}}, {Dirty: true, Live: true}}, replace.Counts{}, updateAt(c.now))
		if (len(d.Replace) == 1) != c.goesOn || d.Rollback != c.rollback {
			t.Errorf("%+v: %+v", c, d)
		}
	}
}

func TestPlan_ReplacesATaskThatFailsItsRequestsFirst(t *testing.T) {
	svc := &object.Service{}
	svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateRollbackStarted, StartedAt: &updateStart}
	svc.Spec.RollbackConfig = &swarm.UpdateConfig{Parallelism: 2}
	slots := []replace.Slot{{Dirty: true, Live: true}, {Dirty: true}, {Dirty: true, Live: true, Failing: true}}
	if d := replace.PlanUpdate(svc, slots, replace.Counts{}, updateAt(1)); fmt.Sprint(d.Replace) != "[2 1]" {
		t.Errorf("got %v", d.Replace)
	}
}

func TestPlan_KeepsAHealthyTaskBesideAnUnhealthyOne(t *testing.T) {
	for name, c := range map[string]struct {
		action            swarm.FailureAction
		hasReadyOld       bool
		now               int
		goesOn, rollsBack bool
	}{
		"it waits":                     {action: swarm.UpdateFailureActionRollback, hasReadyOld: true, now: 500},
		"but not for ever":             {action: swarm.UpdateFailureActionRollback, hasReadyOld: true, now: 700, rollsBack: true},
		"the old one is unhealthy too": {action: swarm.UpdateFailureActionRollback, now: 2, goesOn: true},
		"the service never goes back":  {action: swarm.UpdateFailureActionPause, hasReadyOld: true, now: 2, goesOn: true},
	} {
		svc := &object.Service{}
		svc.Spec.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1, FailureAction: c.action}
		svc.PreviousSpec = &swarm.ServiceSpec{}
		svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: &updateStart}
		task := fresh(swarm.TaskStateRunning, 1, 1)
		task.Reason = object.ReasonUnhealthy
		slots := []replace.Slot{{Live: true, HasReadyOld: c.hasReadyOld, New: []*object.Task{task}}, {Dirty: true, Live: true}}
		d := replace.PlanUpdate(svc, slots, replace.Counts{}, updateAt(c.now))
		keepsOld, _ := replace.OnTrial(svc, task, c.hasReadyOld, updateAt(c.now))
		if (len(d.Replace) == 1) != c.goesOn || (d.Rollback != "") != c.rollsBack || keepsOld == c.goesOn {
			t.Errorf("%s: %+v, and the old task stays: %v", name, d, keepsOld)
		}
	}
}

func TestJudged_ARollbackOnlyIfSomebodyAskedForIt(t *testing.T) {
	svc := &object.Service{}
	svc.Spec.Labels = map[string]string{"skep.http.host": "shop.test", "skep.http.port": "80"}
	svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateRollbackStarted, StartedAt: &updateStart}
	if replace.Judged(svc) {
		t.Error("an automatic rollback is judged")
	}
	if svc.PreviousSpec = new(svc.Spec); !replace.Judged(svc) {
		t.Error("a user's rollback is not judged")
	}
}

package problems_test

import (
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/admin/problems/problemstest"
)

func TestFind_NamesAnUpdateThatWaitsForANewTask(t *testing.T) {
	for age, want := range map[time.Duration]string{
		15 * time.Second: "",
		time.Minute:      "service web: its update is waiting for a new task to start serving; starting: its container listens on 127.0.0.1:80 only",
	} {
		f, deaf := problemstest.Well(), startingFor(age)
		deaf.Status.Err = "its container listens on 127.0.0.1:80 only"
		f.Services[0].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
		f.Tasks = []swarm.Task{ran(swarm.TaskStateRunning), deaf}
		if got := strings.Join(problemstest.Said(f), "; "); got != want {
			t.Errorf("after %v: got %q", age, got)
		}
	}
}

func TestFind_AdvisesARollbackOfTasksThatFailTheirRequests(t *testing.T) {
	f, bad := problemstest.Well(), ran(swarm.TaskStateRunning)
	bad.Status.Message, bad.Status.Err = "started, but it fails its requests", "it answered 9 of its last 9"
	f.Services[0].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
	f.Tasks, f.Progress = []swarm.Task{bad}, map[string]problems.Progress{"id-web": {Updated: true}}
	if found := problems.Find(f); len(found) != 1 || !strings.HasPrefix(found[0].Hint, "skep service rollback web") || !strings.Contains(found[0].Details[0], "9 of") {
		t.Errorf("got %+v", found)
	}
}

func TestFind_NamesARollbackAsTheWayOutOfAnUpdateThatWaits(t *testing.T) {
	deaf, hung := startingFor(time.Minute), startingFor(time.Minute)
	deaf.Status.Err = "its container listens on 127.0.0.1:80 only"
	hung.Status.State, hung.Status.Err = swarm.TaskStateRunning, "it has been sent requests, and has answered none"
	for running, task := range []swarm.Task{deaf, hung} {
		f := problemstest.Well()
		f.Services[0].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
		f.Services[0].ServiceStatus = &swarm.ServiceStatus{DesiredTasks: 1, RunningTasks: uint64(running)}
		f.Tasks = []swarm.Task{task}
		found := problems.Find(f)
		if len(found) != 1 || !strings.HasSuffix(found[0].Hint, "skep service rollback web") || !strings.Contains(found[0].Details[0], task.Status.Err) {
			t.Errorf("got %+v", found)
		}
	}
}

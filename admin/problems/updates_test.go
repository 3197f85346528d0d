package problems_test

import (
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/problems"
)

func TestFind_NamesAnUpdateThatWaitsForANewTask(t *testing.T) {
	for age, want := range map[time.Duration]string{
		15 * time.Second: "",
		time.Minute:      "service web: its update is waiting for a new task to start serving; starting: its container listens on 127.0.0.1:80 only",
	} {
		f, deaf := well(), startingFor(age)
		deaf.Status.Err = "its container listens on 127.0.0.1:80 only"
		f.Services[0].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
		f.Tasks = []swarm.Task{ran(swarm.TaskStateRunning), deaf}
		if got := strings.Join(said(f), "; "); got != want {
			t.Errorf("after %v: got %q", age, got)
		}
	}
}

func TestFind_AdvisesARollbackOfTasksThatFailTheirRequests(t *testing.T) {
	f, bad := well(), ran(swarm.TaskStateRunning)
	bad.Status.Message, bad.Status.Err = "started, but it fails its requests", "it answered 9 of its last 9"
	f.Services[0].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
	f.Tasks, f.Updated = []swarm.Task{bad}, []string{"id-web"}
	if found := problems.Find(f); len(found) != 1 || !strings.HasPrefix(found[0].Hint, "skep service rollback web") || !strings.Contains(found[0].Details[0], "9 of") {
		t.Errorf("got %+v", found)
	}
}

func TestFind_NamesAProxyThatIsOutOfDate(t *testing.T) {
	f := well()
	f.HTTP = &api.HTTPStatus{Enabled: true}
	f.HTTP.Nodes = append(f.HTTP.Nodes, api.HTTPNode{ID: f.Nodes[1].ID, Name: "m2", Outdated: []string{"shop"}})
	got := strings.Join(said(f), "; ")
	if !strings.Contains(got, "the HTTP proxy on m2 is out of date; the proxy has missed changes to shop,") {
		t.Errorf("got %q", got)
	}
}

func TestFind_NamesARollbackAsTheWayOutOfAnUpdateThatWaits(t *testing.T) {
	deaf, hung := startingFor(time.Minute), startingFor(time.Minute)
	deaf.Status.Err = "its container listens on 127.0.0.1:80 only"
	hung.Status.State, hung.Status.Err = swarm.TaskStateRunning, "it has been sent requests, and has answered none"
	for running, task := range []swarm.Task{deaf, hung} {
		f := well()
		f.Services[0].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
		f.Services[0].ServiceStatus = &swarm.ServiceStatus{DesiredTasks: 1, RunningTasks: uint64(running)}
		f.Tasks = []swarm.Task{task}
		found := problems.Find(f)
		if len(found) != 1 || !strings.HasSuffix(found[0].Hint, "skep service rollback web") || !strings.Contains(found[0].Details[0], task.Status.Err) {
			t.Errorf("got %+v", found)
		}
	}
}

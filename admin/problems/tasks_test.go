package problems_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/admin/problems/problemstest"
	"skep/store/object"
)

func crashed(ago time.Duration) swarm.Task {
	return swarm.Task{
		ServiceID: "id-web", Slot: 1, DesiredState: swarm.TaskStateShutdown, Meta: swarm.Meta{CreatedAt: problemstest.Now().Add(-ago - time.Second)},
		Status: swarm.TaskStatus{Timestamp: problemstest.Now().Add(-ago), State: swarm.TaskStateFailed, Err: "task: non-zero exit (1)", Message: object.LastLogLine + "no database"},
	}
}

func cutOff(ago time.Duration) swarm.Task {
	t := crashed(ago)
	t.Status.Err = "task: non-zero exit (255): exit status lost: the container's shim is gone"
	return t
}

func endedBy(err string) []swarm.Task {
	tasks := []swarm.Task{crashed(15 * time.Second), crashed(35 * time.Second)}
	for i := range tasks {
		tasks[i].Status.Err = err
	}
	return tasks
}

func startingFor(age time.Duration) swarm.Task {
	return swarm.Task{
		ServiceID: "id-web", Slot: 1, DesiredState: swarm.TaskStateRunning, Meta: swarm.Meta{CreatedAt: problemstest.Now().Add(-age)},
		Status: swarm.TaskStatus{Timestamp: problemstest.Now().Add(-age), State: swarm.TaskStateStarting, Message: "starting"},
	}
}

// ran is a task that was started a minute ago, and did not fail.
func ran(state swarm.TaskState) swarm.Task {
	t := startingFor(time.Minute)
	t.Status.State, t.DesiredState = state, state
	return t
}

func TestFind_AdvisesARollbackOnlyWhileTheUpdateFails(t *testing.T) {
	for _, c := range []struct {
		running uint64
		updated []string
		want    string
	}{
		{1, []string{"id-web"}, "skep service rollback web"},
		{2, nil, "skep service update web"},
		{2, []string{"id-web"}, ""},
	} {
		f := problemstest.Well()
		f.Services = []swarm.Service{problemstest.Service("web", c.running, 2)}
		f.Progress = map[string]problems.Progress{"id-web": {Updated: slices.Contains(c.updated, "id-web")}}
		f.Services[0].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
		var got string
		if found := problems.Find(f); len(found) > 0 {
			got, _, _ = strings.Cut(found[0].Hint, "  #")
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// With start-first, the old task runs on beside the new one that has failed.
func TestFind_NamesTheFailureOfAnUpdateWhoseOldTasksRun(t *testing.T) {
	const cause = "failed: task: non-zero exit (1); last line of its log: no database"
	for _, c := range []struct {
		name   string
		state  swarm.UpdateState
		failed time.Duration // ago; the update began 5 minutes ago, and the running task 1 minute ago
		hint   string
		shown  bool
	}{
		{name: "the new task has failed", state: swarm.UpdateStatePaused, failed: time.Second, hint: "skep service rollback web", shown: true},
		{name: "a rollback has failed", state: swarm.UpdateStateRollbackPaused, failed: time.Second, hint: "skep service update web", shown: true},
		{name: "a later task runs", state: swarm.UpdateStatePaused, failed: 2 * time.Minute, hint: "skep service update web"},
	} {
		f := problemstest.Well()
		f.Services[0].UpdateStatus = &swarm.UpdateStatus{State: c.state, StartedAt: new(problemstest.Now().Add(-5 * time.Minute))}
		f.Tasks = []swarm.Task{ran(swarm.TaskStateRunning), crashed(c.failed)}
		found := problems.Find(f)
		if len(found) != 1 || !strings.HasPrefix(found[0].Hint, c.hint) || (found[0].Details[0] == cause) != c.shown {
			t.Errorf("%s: got %+v", c.name, found)
		}
	}
}

func TestFind_GoesToTheCauseOfAService(t *testing.T) {
	prepared := startingFor(time.Minute)
	prepared.Status.State = swarm.TaskStateReady
	prepared.Status.Message = "prepared"
	const cause = "failed: task: non-zero exit (1); last line of its log: no database"
	for _, c := range []struct {
		name    string
		running uint64
		tasks   []swarm.Task
		change  func(*swarm.Service)
		want    []string
	}{
		{name: "it has just begun to start", tasks: []swarm.Task{startingFor(time.Second)}},
		{name: "it does not get healthy", tasks: []swarm.Task{startingFor(time.Minute)}, want: []string{
			"service web: 0 of 1 tasks run", "starting: its container is being started, or has not passed its health check yet",
		}},
		{name: "the next task is about to start", tasks: []swarm.Task{prepared, crashed(time.Second)}, want: []string{"service web: 0 of 1 tasks run", cause}},
		{name: "one crash is over", running: 1, tasks: []swarm.Task{crashed(10 * time.Second)}},
		{name: "between two crashes", running: 1, tasks: []swarm.Task{crashed(15 * time.Second), crashed(35 * time.Second)}, want: []string{
			"service web: its tasks exit and are restarted about every 20s", cause,
		}},
		{name: "two power cuts", running: 1, tasks: []swarm.Task{cutOff(15 * time.Second), cutOff(35 * time.Second)}},
		{name: "two restores", running: 1, tasks: endedBy("No such container: web.1.abc")},
		{name: "two evictions", running: 1, tasks: endedBy("assigned node no longer meets constraints")},
		{name: "the crashes have stopped", running: 1, tasks: []swarm.Task{crashed(time.Minute), crashed(80 * time.Second)}},
		{
			name: "an update has mended it", running: 1, tasks: []swarm.Task{crashed(15 * time.Second), crashed(35 * time.Second)},
			change: func(s *swarm.Service) {
				s.UpdateStatus = &swarm.UpdateStatus{StartedAt: new(problemstest.Now().Add(-time.Second))}
			},
		},
		{
			name: "a later task has run", tasks: []swarm.Task{crashed(time.Hour), ran(swarm.TaskStateShutdown), waiting("web", "no suitable node")},
			want: []string{"service web: 0 of 1 tasks run", "pending: no suitable node"},
		},
		{
			name: "another slot has failed long ago", running: 1, tasks: []swarm.Task{crashed(time.Hour), ran(swarm.TaskStateRunning), waiting("web", "no room")},
			change: func(s *swarm.Service) { s.ServiceStatus.DesiredTasks = 2 },
			want:   []string{"service web: 1 of 2 tasks run", "pending: no room"},
		},
		{
			name: "an earlier failure had another cause", tasks: []swarm.Task{cutOff(time.Hour), crashed(time.Second)},
			want: []string{"service web: 0 of 1 tasks run", cause},
		},
		{
			name: "the failure was before the update", tasks: []swarm.Task{crashed(time.Hour), startingFor(time.Minute)},
			change: func(s *swarm.Service) {
				s.UpdateStatus = &swarm.UpdateStatus{StartedAt: new(problemstest.Now().Add(-2 * time.Minute))}
			},
			want: []string{"service web: 0 of 1 tasks run", "starting: its container is being started, or has not passed its health check yet"},
		},
		{
			name: "a global service has given up", tasks: []swarm.Task{crashed(time.Hour)},
			change: func(s *swarm.Service) { s.Spec.Mode.Global, s.ServiceStatus.DesiredTasks = new(swarm.GlobalService), 0 },
			want:   []string{"service web: it runs on no node", cause},
		},
		{
			name: "a constraint fails", tasks: []swarm.Task{waiting("web", "no suitable node")},
			change: func(s *swarm.Service) {
				s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==m1", "node.labels.gpu==yes"}}
			},
			want: []string{"service web: 0 of 1 tasks run", "pending: no suitable node", "no available node satisfies node.labels.gpu==yes"},
		},
		{
			name: "no node has the device", tasks: []swarm.Task{waiting("web", "no suitable node")},
			change: func(s *swarm.Service) {
				s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Labels: map[string]string{"skep.gpus": "all"}}
			},
			want: []string{"service web: 0 of 1 tasks run", "pending: no suitable node", "no available node has a GPU in its CDI files"},
		},
	} {
		f := problemstest.Well()
		f.Nodes[0].Spec.Availability = swarm.NodeAvailabilityActive
		f.Services, f.Tasks = []swarm.Service{problemstest.Service("web", c.running, 1)}, c.tasks
		if c.change != nil {
			c.change(&f.Services[0])
		}
		if diff := cmp.Diff(c.want, problemstest.Said(f)); diff != "" {
			t.Errorf("%s: %s", c.name, diff)
		}
	}
}

func TestFind_ShowsEachNodesReportWithItsName(t *testing.T) {
	f := problemstest.Well()
	f.Self.Name, f.Own = "m1", problems.Brief(own(problems.NoControlGroups, "", "none"))
	full := []problems.Problem{{What: "the disk is full", Hint: "skep system df"}}
	f.Reports.Nodes = []problems.Report{
		{NodeID: "id1", Problems: full}, // the node's own facts are newer
		{NodeID: "id2", Problems: []problems.Problem{{Subject: problems.Subject{Type: problems.OfService, Name: "id-web"}, What: "service id-web: port 80 is in use"}, {What: "gina", Hint: "skep credentials revoke gina"}}},
		{NodeID: "id3", Problems: full, Age: time.Minute, Outdated: true, Silent: true},
	}
	var got []string
	for _, p := range problems.Find(f)[1:] {
		got = append(got, strings.Join([]string{p.Node, p.What, p.Hint}, "|"))
	}
	want := []string{
		"m2|node m2: service web: port 80 is in use|",
		"m2|node m2: gina|skep credentials revoke gina",
		"m3|node m3: its problems are unknown: its last report is 1m0s old|on m3: skep status",
		"m3|node m3: the disk is full (reported 1m0s ago)|on m3: skep system df",
	}
	if diff := cmp.Diff(want, got); diff != "" || problems.Find(f)[0].Node != "m1" {
		t.Errorf("%s; the first is %+v", diff, problems.Find(f)[0])
	}
}

func TestFind_NamesANodeThatIsAloneOrAway(t *testing.T) {
	f := problems.Facts{Info: swarm.Info{LocalNodeState: swarm.LocalNodeStateActive}, Self: problems.Self{Alone: time.Minute}}
	if got := problems.Find(f); len(got) != 1 || !strings.HasPrefix(got[0].What, "this node has had no contact with the swarm's leader for 1m0s") {
		t.Errorf("a worker alone: %+v", got)
	}
	f = problemstest.Well()
	f.Nodes[1].Status.State = swarm.NodeStateDisconnected
	if got := problems.Find(f); len(got) != 1 || strings.Contains(got[0].Hint, "node rm") {
		t.Errorf("a node whose tasks may still run: %+v", got)
	}
}

func TestShorten_BoundsAReport(t *testing.T) {
	many := make([]problems.Problem, 100)
	many[0].What = strings.Repeat("ü", 1000)
	short := problems.Shorten(many)
	if len(short) != 12 || len(short[0].What) > 400 || short[11].What != "89 more problems" {
		t.Errorf("%d problems, the first of %d bytes, the last %+v", len(short), len(short[0].What), short[len(short)-1])
	}
}

func TestFind_GivesAHintForAnotherNodeThatNeedsNoShellThere(t *testing.T) {
	for hint, want := range map[string]string{
		"skep node-file edit":             "skep node-file edit --node m2",
		"skep os recovery-key  # keep it": "skep os recovery-key --node m2  # keep it",
		"skep os unlock":                  "on m2: skep os unlock",
	} {
		f := problemstest.Well()
		f.Reports.Nodes = []problems.Report{{NodeID: f.Nodes[1].ID, Problems: []problems.Problem{{What: "something", Hint: hint}}}}
		if found := problems.Find(f); len(found) != 1 || found[0].Hint != want {
			t.Errorf("got %+v, want the hint %q", found, want)
		}
	}
}

// Without --detach, the command waits forever for a job that fails again.
func TestFind_RunsAFailedJobAgainWithoutWaiting(t *testing.T) {
	f := problemstest.Well()
	job := problemstest.Service("web", 0, 1)
	job.Spec.Mode = swarm.ServiceMode{ReplicatedJob: new(swarm.ReplicatedJob)}
	job.JobStatus = new(swarm.JobStatus)
	failed := crashed(time.Minute)
	failed.JobIteration = &job.JobStatus.JobIteration
	f.Services = []swarm.Service{job}
	f.Tasks = []swarm.Task{failed}
	if found := problems.Find(f); len(found) != 1 || !strings.HasSuffix(found[0].Hint, "skep service update --detach --force web") {
		t.Errorf("got %+v", found)
	}
}

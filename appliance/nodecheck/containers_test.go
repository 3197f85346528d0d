package nodecheck_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/admin/problems/problemstest"
	"skep/appliance/nodecheck"
	"skep/exec/containers"
	"skep/exec/containers/crashes"
	"skep/store/object"
	"skep/store/object/fingerprint"
)

func crashed(ago time.Duration) swarm.Task {
	return swarm.Task{
		ServiceID: "id-web", Slot: 1, DesiredState: swarm.TaskStateShutdown, Meta: swarm.Meta{CreatedAt: problemstest.Now().Add(-ago - time.Second)},
		Status: swarm.TaskStatus{Timestamp: problemstest.Now().Add(-ago), State: swarm.TaskStateFailed, Err: "task: non-zero exit (1)", Message: object.LastLogLine + "no database"},
	}
}

func running() swarm.Task {
	t := crashed(time.Minute)
	t.DesiredState, t.Status = swarm.TaskStateRunning, swarm.TaskStatus{State: swarm.TaskStateRunning, Timestamp: t.CreatedAt}
	return t
}

func failingWeb() containers.Failing {
	spec := crashes.Subject{Service: "id-web", Spec: fingerprint.Of("id-web", swarm.TaskSpec{})}
	c := failing(crashes.Failure{Subject: spec, Name: "web", Cause: "exit code 1", At: problemstest.Now().Add(-time.Minute)})
	c.Since = problemstest.Now().Add(-time.Hour)
	return c
}

func failing(last crashes.Failure) containers.Failing {
	return containers.Failing{Series: crashes.Series{Failure: last, Quiet: time.Hour}}
}

func worker() swarm.Info { return swarm.Info{LocalNodeState: swarm.LocalNodeStateActive} }

// reportOf returns what the node with an index in f.Nodes sends.
func reportOf(f problems.Facts, node int, all ...containers.Failing) problems.Report {
	own := problems.Own(problems.Facts{Now: problemstest.Now(), Info: worker(), Own: nodecheck.Failing(all)})
	return problems.Report{NodeID: f.Nodes[node].ID, Problems: problems.Shorten(own)}
}

func kindsOf(all []problems.Problem) (kinds []problems.Kind) {
	for _, p := range all {
		kinds = append(kinds, p.Kind)
	}
	return kinds
}

func TestFind_ShowsTheFailuresOfAServiceOnceAndOnlyForItsSpec(t *testing.T) {
	killed := failingWeb()
	killed.Killed = true
	crashesOnly := []problems.Kind{problems.ServiceCrashes}
	for _, c := range []struct {
		name   string
		change func(f *problems.Facts)
		want   []problems.Kind
	}{
		{name: "without a task history", change: func(*problems.Facts) {}, want: crashesOnly},
		{name: "every 11 minutes", want: crashesOnly, change: func(f *problems.Facts) {
			f.Tasks = []swarm.Task{crashed(2 * time.Minute), crashed(13 * time.Minute), running()}
		}},
		{name: "just after a crash", want: crashesOnly, change: func(f *problems.Facts) {
			f.Services[0].ServiceStatus.RunningTasks = 1
			f.Tasks = []swarm.Task{crashed(2 * time.Second)}
		}},
		{name: "it stays down", want: []problems.Kind{problems.ServiceLacksTasks, problems.ServiceCrashes}, change: func(f *problems.Facts) {
			f.Services[0].ServiceStatus.RunningTasks = 1
			f.Tasks = []swarm.Task{crashed(time.Minute)}
		}},
		{name: "a fast loop", want: []problems.Kind{problems.ServiceLacksTasks}, change: func(f *problems.Facts) {
			f.Tasks = []swarm.Task{crashed(5 * time.Second), crashed(15 * time.Second)}
		}},
		{name: "a fast loop has just ended", change: func(f *problems.Facts) {
			f.Tasks = []swarm.Task{crashed(30 * time.Second), crashed(40 * time.Second)}
		}},
		{name: "OOM kills on another node", want: crashesOnly, change: func(f *problems.Facts) { f.Own = nodecheck.Failing([]containers.Failing{killed}) }},
		{name: "only OOM kills", want: []problems.Kind{problems.ServiceOOMKilled}, change: func(f *problems.Facts) {
			f.Reports.Nodes = nil
			f.Own = nodecheck.Failing([]containers.Failing{killed})
		}},
		{name: "another constraint", want: crashesOnly, change: func(f *problems.Facts) {
			f.Services[0].Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.role==manager"}}
		}},
		{name: "a new deploy", change: func(f *problems.Facts) { f.Services[0].Spec.TaskTemplate.ForceUpdate++ }},
		{name: "removed", change: func(f *problems.Facts) { f.Services = nil }},
		{name: "created again", change: func(f *problems.Facts) { f.Services[0].ID = "other" }},
		{name: "scaled to zero", change: func(f *problems.Facts) { f.Services[0] = problemstest.Service("web", 0, 0) }},
	} {
		f := problemstest.Well()
		f.Reports.Nodes = []problems.Report{reportOf(f, 1, failingWeb()), reportOf(f, 2, failingWeb())}
		c.change(&f)
		found := problems.Find(f)
		if got := kindsOf(found); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
		for _, p := range found {
			problemstest.WantCommand(t, p.Hint)
		}
	}
}

func TestAcknowledge_HoldsWhileAServiceKeepsCrashingOnOtherNodes(t *testing.T) {
	f := problemstest.Well()
	f.Memory = new(problems.Memory)
	f.Reports.Nodes = []problems.Report{reportOf(f, 1, failingWeb())}
	var err error
	f.Acknowledged, _, err = problems.Acknowledge(nil, problems.All(f), problems.AcknowledgeRequest{Problem: "service-crashes"}, "ann", problemstest.Now())
	if err != nil {
		t.Fatal(err)
	}
	later := failingWeb()
	later.Since = problemstest.Now()
	later.Cause = "failed health check"
	f.Reports.Nodes = []problems.Report{reportOf(f, 2, later)}
	if all := problems.All(f); len(all) != 1 || all[0].Acknowledged == nil {
		t.Errorf("got %+v", all)
	}
}

func TestFind_ShowsAContainerOnceWithItsCause(t *testing.T) {
	crashing := failing(crashes.Failure{Name: "wiki", Cause: "exit code 3", At: problemstest.Now()})
	killed := failing(crashes.Failure{Name: "wiki", Killed: true, Limit: 64 << 20})
	f := problemstest.Well()
	f.Reports.Nodes = []problems.Report{reportOf(f, 1, killed, crashing)}
	want := []string{"node m2: container wiki keeps crashing", "last crash on May 1 12:00 UTC: exit code 3; unless it happens again, this warning clears on May 1 13:00 UTC"}
	if got := problemstest.Said(f); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}

	gone := failingWeb()
	gone.Elsewhere = true
	alone := problems.Find(problems.Facts{Now: problemstest.Now(), Info: worker(), Own: nodecheck.Failing([]containers.Failing{killed, gone})})
	if len(alone) != 1 || alone[0].Kind != problems.ContainerOOMKilled || !strings.Contains(alone[0].Details[0], "limit of 64 MB") {
		t.Fatalf("on a node without the swarm's state: %+v", alone)
	}
	problemstest.WantCommand(t, alone[0].Hint)
}

func TestFind_SuggestsStatsForAServiceThatRunsOutOfMemory(t *testing.T) {
	killed := failingWeb()
	killed.Killed = true
	found := problems.Own(problems.Facts{Now: problemstest.Now(), Info: worker(), Own: nodecheck.Failing([]containers.Failing{killed})})
	if len(found) != 1 || !strings.HasPrefix(found[0].Hint, "skep stats --no-stream web  #") {
		t.Errorf("got %+v", found)
	}
}

package problems_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store/object/fingerprint"
)

func failingWeb() problems.Failing {
	return problems.Failing{
		Name: "web", IsService: true, Spec: fingerprint.Of("id-web", swarm.TaskSpec{}), Cause: "exit code 1",
		Since: now().Add(-time.Hour), Last: now().Add(-time.Minute), Until: now().Add(time.Hour),
	}
}

func worker() swarm.Info { return swarm.Info{LocalNodeState: swarm.LocalNodeStateActive} }

// reportOf returns what the node with an index in f.Nodes sends.
func reportOf(f problems.Facts, node int, failing ...problems.Failing) problems.Report {
	own := problems.Own(problems.Facts{Now: now(), Info: worker(), Machine: problems.Machine{Failing: failing}})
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
			f.Tasks = []swarm.Task{crashed(2 * time.Minute), crashed(13 * time.Minute), ran(swarm.TaskStateRunning)}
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
		{name: "OOM kills on another node", want: crashesOnly, change: func(f *problems.Facts) { f.Machine.Failing = []problems.Failing{killed} }},
		{name: "only OOM kills", want: []problems.Kind{problems.ServiceOOMKilled}, change: func(f *problems.Facts) {
			f.Reports.Nodes = nil
			f.Machine.Failing = []problems.Failing{killed}
		}},
		{name: "another constraint", want: crashesOnly, change: func(f *problems.Facts) {
			f.Services[0].Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.role==manager"}}
		}},
		{name: "a new deploy", change: func(f *problems.Facts) { f.Services[0].Spec.TaskTemplate.ForceUpdate++ }},
		{name: "removed", change: func(f *problems.Facts) { f.Services = nil }},
		{name: "created again", change: func(f *problems.Facts) { f.Services[0].ID = "other" }},
		{name: "scaled to zero", change: func(f *problems.Facts) { f.Services[0] = service("web", 0, 0) }},
	} {
		f := well()
		f.Reports.Nodes = []problems.Report{reportOf(f, 1, failingWeb()), reportOf(f, 2, failingWeb())}
		c.change(&f)
		found := problems.Find(f)
		if got := kindsOf(found); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
		for _, p := range found {
			wantCommand(t, p.Hint)
		}
	}
}

func TestAccept_HoldsWhileAServiceKeepsCrashingOnOtherNodes(t *testing.T) {
	f := well()
	f.Memory = new(problems.Memory)
	f.Reports.Nodes = []problems.Report{reportOf(f, 1, failingWeb())}
	var err error
	f.Accepted, _, err = problems.Accept(nil, problems.All(f), problems.AcceptRequest{Problem: "service-crashes"}, "ann", now())
	if err != nil {
		t.Fatal(err)
	}
	later := failingWeb()
	later.Since = now()
	later.Cause = "failed health check"
	f.Reports.Nodes = []problems.Report{reportOf(f, 2, later)}
	if all := problems.All(f); len(all) != 1 || all[0].Accepted == nil {
		t.Errorf("got %+v", all)
	}
}

func TestFind_ShowsAContainerOnceWithItsCause(t *testing.T) {
	crashing := problems.Failing{Name: "wiki", Cause: "exit code 3", Last: now(), Until: now().Add(time.Hour)}
	killed := problems.Failing{Name: "wiki", Killed: true, Limit: 64 << 20}
	f := well()
	f.Reports.Nodes = []problems.Report{reportOf(f, 1, killed, crashing)}
	want := []string{"node m2: container wiki keeps crashing", "last crash on May 1 12:00 UTC: exit code 3; unless it happens again, this warning clears on May 1 13:00 UTC"}
	if got := said(f); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}

	gone := failingWeb()
	gone.Elsewhere = true
	alone := problems.Find(problems.Facts{Now: now(), Info: worker(), Machine: problems.Machine{Failing: []problems.Failing{killed, gone}}})
	if len(alone) != 1 || alone[0].Kind != problems.ContainerOOMKilled || !strings.Contains(alone[0].Details[0], "limit of 64 MB") {
		t.Fatalf("on a node without the swarm's state: %+v", alone)
	}
	wantCommand(t, alone[0].Hint)
}

func TestFind_SuggestsStatsForAServiceThatRunsOutOfMemory(t *testing.T) {
	killed := failingWeb()
	killed.Killed = true
	found := problems.Own(problems.Facts{Now: now(), Info: worker(), Machine: problems.Machine{Failing: []problems.Failing{killed}}})
	if len(found) != 1 || !strings.HasPrefix(found[0].Hint, "skep stats --no-stream web  #") {
		t.Errorf("got %+v", found)
	}
}

package problems_test

import (
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/admin/problems/problemstest"
	"skep/store/object"
)

// only returns the one problem that a look finds, some time after the first.
func only(t *testing.T, f problems.Facts, after time.Duration) problems.Problem {
	t.Helper()
	f.Now = problemstest.Now().Add(after)
	all := problems.Find(f)
	if len(all) != 1 {
		t.Fatalf("after %s: got %+v", after, all)
	}
	return all[0]
}

func wantSince(t *testing.T, p problems.Problem, after time.Duration) {
	t.Helper()
	if got := p.Since.Sub(problemstest.Now()); got != after {
		t.Errorf("%s began after %s, want %s", p.Kind, got, after)
	}
}

func TestMemory_AStartStaysUntilTheProblemIsOver(t *testing.T) {
	for name, harm := range map[string]func(*problems.Facts){
		"of the node":  func(f *problems.Facts) { f.Own = own(problems.GossipOff, "", "port in use") },
		"of the swarm": func(f *problems.Facts) { f.Nodes = f.Nodes[:2] },
	} {
		t.Run(name, func(t *testing.T) {
			good, bad := problemstest.Well(), problemstest.Well()
			good.Memory = new(problems.Memory)
			bad.Memory = good.Memory
			harm(&bad)
			wantSince(t, only(t, bad, 0), 0)
			wantSince(t, only(t, bad, time.Hour), 0)
			good.Now = problemstest.Now().Add(time.Hour + time.Second)
			problems.Find(good)
			wantSince(t, only(t, bad, time.Hour+10*time.Second), 0)
			good.Now = problemstest.Now().Add(2 * time.Hour)
			problems.Find(good)
			wantSince(t, only(t, bad, 3*time.Hour), 3*time.Hour)
		})
	}
}

func TestMemory_ANewLeaderGoesOnFromTheStartsOfTheOldOne(t *testing.T) {
	leader := problemstest.Well()
	leader.Nodes = leader.Nodes[:2]
	next := leader
	leader.Memory, next.Memory = new(problems.Memory), new(problems.Memory)
	only(t, leader, 0)
	next.Memory.Adopt(leader.Memory.Shared())
	election := next
	election.Stale = true
	only(t, election, time.Minute)
	wantSince(t, only(t, next, time.Hour), 0)
}

func TestMemory_TakesTheStartFromTheFactsAndKeepsIt(t *testing.T) {
	f := problemstest.Well()
	f.Memory = new(problems.Memory)
	f.Nodes = append(f.Nodes, swarm.Node{ID: "w", Status: swarm.NodeStatus{State: "unknown"}})
	f.StateSince = map[string]time.Time{"w": problemstest.Now().Add(-day)}
	wantSince(t, only(t, f, 0), -day)
	f.Nodes[3].Status.State, f.StateSince["w"] = "down", problemstest.Now()
	wantSince(t, only(t, f, time.Minute), -day)
}

func TestFind_AReportHasTheDataOfItsNode(t *testing.T) {
	worker := problems.Facts{Now: problemstest.Now(), Memory: new(problems.Memory), Info: swarm.Info{LocalNodeState: "active"}}
	worker.Network = &object.NetworkHealth{Conflicts: []object.PortConflict{{Protocol: "tcp", Port: 80, Service: "id-web", Reason: "in use"}}}
	sent := problems.Shorten(problems.Own(worker))
	f := problemstest.Well()
	f.Memory = new(problems.Memory)
	f.Reports.Nodes = []problems.Report{{NodeID: "id2", Problems: sent}}
	p := only(t, f, time.Hour)
	wantSince(t, p, 0)
	if want := (problems.Subject{Type: "service", Name: "web", Part: "80/tcp"}); p.Kind != "port-conflict" || p.Subject != want || p.Node != "m2" {
		t.Errorf("got %+v", p)
	}
}

func TestFind_AScheduledJobIsAProblemUntilARunSucceeds(t *testing.T) {
	f := problemstest.Well()
	f.Services[0].JobStatus = &swarm.JobStatus{JobIteration: swarm.Version{Index: 2}}
	f.Tasks = []swarm.Task{{
		ServiceID: "id-web", JobIteration: &swarm.Version{Index: 1}, Meta: swarm.Meta{CreatedAt: problemstest.Now().Add(-time.Hour)},
		Status: swarm.TaskStatus{State: swarm.TaskStateFailed, Err: "exit 1", Timestamp: problemstest.Now().Add(-time.Minute)},
	}}
	running := object.CronStatus{Started: problemstest.Now().UnixNano(), Succeeded: problemstest.Now().Add(-day).UnixNano()}
	f.Progress = map[string]problems.Progress{"id-web": {Schedule: &running}}
	p := only(t, f, 0)
	wantSince(t, p, -time.Minute)
	if p.Kind != problems.JobFailed || !strings.Contains(p.Details[0], "exit 1") {
		t.Errorf("during the next run: %+v", p)
	}
	running.Succeeded = problemstest.Now().Add(-time.Second).UnixNano()
	if all := problems.Find(f); len(all) > 0 {
		t.Errorf("after a success: %+v", all)
	}
}

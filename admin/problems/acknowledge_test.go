package problems_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"skep/admin/problems"
	"skep/admin/problems/problemstest"
)

func TestAcknowledge_LastsForATimeOrUntilTheProblemChanges(t *testing.T) {
	fails := func(why string, since time.Time) func(*problems.Facts) {
		return func(f *problems.Facts) {
			f.Checks = problemstest.Finding([]problems.Problem{problems.New(problems.NotifierFails, "chat", problems.Day(since), why).WithSince(since)}).Checks
		}
	}
	began := problemstest.Now().Add(-time.Hour)
	const first = "1 attempt at 10.0.0.9:4711 is refused after 900 MB"
	for name, tt := range map[string]struct {
		acknowledge time.Duration
		later       time.Duration
		then        func(*problems.Facts)
		open        bool
	}{
		"it stays":              {later: 100 * day, then: fails(first, began)},
		"its numbers change":    {then: fails("12 attempts at 10.0.0.9:4712 are refused after 1.2 GB", began)},
		"its reason changes":    {then: fails("wrong password", began), open: true},
		"it ends and returns":   {later: day, then: fails(first, problemstest.Now().Add(time.Hour)), open: true},
		"anything within --for": {acknowledge: day, later: 2 * time.Hour, then: fails("wrong password", problemstest.Now().Add(time.Hour))},
		"the time is up":        {acknowledge: day, later: day, then: fails(first, began), open: true},
	} {
		f := problemstest.Well()
		fails(first, began)(&f)
		var err error
		f.Acknowledged, _, err = problems.Acknowledge(nil, problems.All(f), problems.AcknowledgeRequest{Problem: problems.Find(f)[0].ID, For: tt.acknowledge}, "ann", f.Now)
		if err != nil {
			t.Fatal(err)
		}
		f.Now = f.Now.Add(tt.later)
		tt.then(&f)
		open, acknowledged := problems.Find(f), problems.Acknowledgements(f, problems.All(f))
		if (len(open) == 1) != tt.open || len(open)+len(acknowledged) != 1 {
			t.Errorf("%s: open %+v, acknowledged %+v", name, open, acknowledged)
		}
	}
}

func TestAcknowledge_CoversANodesProblemOnEveryManagerUntilItIsCritical(t *testing.T) {
	here := problemstest.Well()
	here.Info.NodeID = "id1"
	here.Self.Name = "m1"
	mainDisk(gb, 1000)(&here)
	stored, _, err := problems.Acknowledge(nil, problems.All(here), problems.AcknowledgeRequest{Problem: "disk-nearly-full"}, "ann", here.Now)
	if err != nil {
		t.Fatal(err)
	}
	there := problemstest.Well()
	there.Info.NodeID = "id2"
	there.Reports.Nodes = []problems.Report{{NodeID: "id1", Problems: problems.Shorten(problems.Own(here)), Outdated: true, Age: time.Minute}}
	there.Acknowledged = stored
	here.Acknowledged = stored
	for _, f := range []problems.Facts{here, there} {
		if all := problems.Everywhere(f); len(problems.Find(f)) != 0 || len(all) != 1 || all[0].Acknowledged == nil {
			t.Errorf("on %s: %+v", f.Info.NodeID, all)
		}
	}
	if left, _, err := problems.Unacknowledge(stored, problems.Acknowledgements(there, problems.All(there)), "disk-nearly-full"); err != nil || len(left) != 0 {
		t.Errorf("undone: %+v, %v", left, err)
	}
	mainDisk(0, 1000)(&here)
	if open := problems.Find(here); len(open) != 1 {
		t.Errorf("the full disk is not open: %+v", open)
	}
}

func TestAcknowledge_RefusesWhatIsCriticalOrUnclear(t *testing.T) {
	f := problemstest.Well()
	f.Own = slices.Concat(own(problems.NoControlGroups, "", "none"), own(problems.StrayFiles, "/a"), own(problems.StrayFiles, "/b"))
	for want, req := range map[string]problems.AcknowledgeRequest{
		"is critical":           {Problem: "no-cgroups"},
		"specify one by its ID": {Problem: "stray-files"},
		"no problem has":        {Problem: ""},
		"the duration must be":  {Problem: "stray-files", For: -1},
	} {
		if _, _, err := problems.Acknowledge(nil, problems.All(f), req, "ann", f.Now); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAcknowledge_OutlastsARewordingButNotAnotherReason(t *testing.T) {
	taken, wrongKey := problems.New("gossip-off", "", "port taken"), problems.New("gossip-off", "", "wrong key")
	reworded := func(p problems.Problem) problems.Problem {
		p.What = "there is no gossip here"
		return p
	}
	reporting := func(p problems.Problem) problems.Facts {
		f := problemstest.Well()
		f.Info.NodeID = "id2"
		f.Reports.Nodes = []problems.Report{{NodeID: "id1", Problems: problems.Shorten([]problems.Problem{p})}}
		return f
	}
	for _, tt := range []struct {
		acknowledged, present problems.Problem
		open                  int
	}{
		{acknowledged: taken, present: reworded(taken)},
		{acknowledged: reworded(taken), present: taken},
		{acknowledged: reworded(taken), present: reworded(wrongKey), open: 1},
	} {
		stored, _, err := problems.Acknowledge(nil, problems.All(reporting(tt.acknowledged)), problems.AcknowledgeRequest{Problem: "gossip-off"}, "ann", problemstest.Now())
		if err != nil {
			t.Fatal(err)
		}
		f := reporting(tt.present)
		f.Acknowledged = stored
		if open := problems.Find(f); len(open) != tt.open {
			t.Errorf("acknowledged %+v, now %+v: open %+v", tt.acknowledged, tt.present, open)
		}
	}
}

func TestAcknowledge_FromAnotherWordingCoversTheOccurrence(t *testing.T) {
	began := problemstest.Now().Add(-time.Hour)
	reporting := func(reason string, since time.Time) problems.Facts {
		f := problemstest.Well()
		f.Info.NodeID = "id2"
		p := problems.New("gossip-off", "", reason).WithSince(since)
		f.Reports.Nodes = []problems.Report{{NodeID: "id1", Problems: problems.Shorten([]problems.Problem{p})}}
		return f
	}
	stored, _, err := problems.Acknowledge(nil, problems.All(reporting("the port is taken", began)), problems.AcknowledgeRequest{Problem: "gossip-off"}, "ann", problemstest.Now())
	if err != nil {
		t.Fatal(err)
	}
	stored[0].Wording = 0
	for since, wantOpen := range map[time.Time]int{began: 0, began.Add(time.Minute): 1} {
		f := reporting("another program uses the port", since)
		f.Acknowledged = stored
		if open := problems.Find(f); len(open) != wantOpen {
			t.Errorf("since %v: open are %+v", since, open)
		}
	}
}

func TestAcknowledge_StoresWhatReleasedManagersCompare(t *testing.T) {
	p := problems.Problem{Kind: "gossip-off", Node: "w", What: "node w: 2 ports are taken (reported 1m ago)"}
	stored, _, err := problems.Acknowledge(nil, []problems.Problem{p}, problems.AcknowledgeRequest{Problem: "gossip-off"}, "ann", problemstest.Now())
	if err != nil {
		t.Fatal(err)
	}
	if a := stored[0]; a.Key != "be97a8ffbd1b1298310c1a65" || a.Wording != 2 {
		t.Errorf("stored %+v", a)
	}
}

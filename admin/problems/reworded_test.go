package problems_test

import (
	"testing"

	"skep/admin/problems"
	"skep/admin/problems/problemstest"
	"skep/store/object"
)

// reportedBy returns the facts of the manager m2, which runs version 1.2.0, when m1 reports a problem.
func reportedBy(version, reason string, accepted []object.Acceptance) problems.Facts {
	f := problemstest.Well()
	f.Info.NodeID = "id2"
	f.Nodes[0].Description.Engine.EngineVersion = version
	f.Nodes[1].Description.Engine.EngineVersion = "1.2.0"
	reported := problems.Shorten([]problems.Problem{problems.New("gossip-off", "", reason)})
	f.Reports.Nodes = []problems.Report{{NodeID: "id1", Problems: reported}}
	f.Accepted = accepted
	return f
}

func TestAccept_OutlastsAnUpgradeThatRewordsTheReason(t *testing.T) {
	const before, after, another = "the port is taken", "another program uses the port", "wrong key"
	for _, hasCode := range []bool{false, true} {
		old := reportedBy("1.1.0", before, nil)
		stored, _, err := problems.Accept(nil, problems.All(old), problems.AcceptRequest{Problem: "gossip-off"}, "ann", problemstest.Now())
		if err != nil {
			t.Fatal(err)
		}
		if !hasCode {
			stored[0].Code = ""
		}
		expect := func(when, version, reason string, wantOpen int) {
			t.Helper()
			if open := problems.Find(reportedBy(version, reason, stored)); len(open) != wantOpen {
				t.Errorf("with a code %t, %s: open are %+v", hasCode, when, open)
			}
		}
		update := func(version, reason string) {
			all := problems.All(reportedBy(version, reason, stored))
			stored = problems.WithCurrentWording(stored, all)
		}

		update("1.1.0", before)
		expect("before the node's upgrade", "1.1.0", before, 0)
		expect("another reason before the upgrade", "1.1.0", another, 1)
		expect("after the upgrade", "1.2.0", after, 0)
		update("1.2.0", after)
		expect("with the new hashes", "1.2.0", after, 0)
		expect("another reason with the new hashes", "1.2.0", another, 1)
	}
}

package problems_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/admin/problems/problemstest"
	"skep/store/labelspec"
)

// Managers from before a restore would run a second copy of every service.
func TestFind_DoesNotStartAManagerFromBeforeARestore(t *testing.T) {
	f := problemstest.Well()
	f.Nodes = f.Nodes[:2]
	f.Nodes[1].ManagerStatus = nil
	f.Nodes[1].Status = swarm.NodeStatus{State: swarm.NodeStateDown, Message: "the swarm was restored from a backup without this manager"}
	found := problems.Find(f)
	if len(found) != 1 || found[0].Hint != "skep node rm m2" || !strings.Contains(strings.Join(found[0].Details, "\n"), "swarm leave --force") {
		t.Errorf("got %+v", found)
	}
}

func TestFind_TellsARemovedNodeToLeave(t *testing.T) {
	f := problems.Facts{
		Info: swarm.Info{
			LocalNodeState: swarm.LocalNodeStateError,
			Error:          "connect to manager: connection refused; open session: Permission denied: node w1 was removed from swarm",
		},
		Self: problems.Self{Alone: time.Minute},
	}
	found := problems.Find(f)
	if len(found) != 1 || found[0].What != "this node was removed from its swarm" || !strings.HasPrefix(found[0].Hint, "skep swarm leave  #") {
		t.Fatalf("got %+v", found)
	}
	problemstest.WantCommand(t, found[0].Hint)
}

func TestFind_ANodeThatLeftIsNotToBeStarted(t *testing.T) {
	f := problemstest.Well()
	f.Nodes = append(f.Nodes, swarm.Node{ID: "gone", Status: swarm.NodeStatus{State: swarm.NodeStateDown, Message: "the node left the swarm"}})
	if got := problems.Find(f); len(got) != 1 || !strings.HasPrefix(got[0].Hint, "skep node rm") {
		t.Errorf("got %v", got)
	}
}

func TestFind_SuspectsNewAddressesBeforeLostManagers(t *testing.T) {
	for want, lose := range map[string]func(*problems.Facts){
		"if the other managers have new addresses: skep swarm readdress --manager": func(f *problems.Facts) {
			f.Stale = true
			f.Nodes = append(f.Nodes, swarm.Node{ID: "m", ManagerStatus: &swarm.ManagerStatus{}})
		},
	} {
		f := problemstest.Well()
		lose(&f)
		found := problems.All(f)
		if len(found) != 1 || !strings.Contains(strings.Join(found[0].Details, "\n"), want) {
			t.Errorf("got %+v, want one problem with %q", found, want)
		}
	}
}

func TestFind_AdvisesNoForcedRecoveryToAManagerWithItsOwnFault(t *testing.T) {
	f := problemstest.Well()
	f.Stale = true
	f.Info.LocalNodeState, f.Info.Error = swarm.LocalNodeStateError, "the disk does not respond"
	var text strings.Builder
	for _, p := range problems.Find(f) {
		text.WriteString(p.What + p.Hint + "\n")
	}
	if got := text.String(); strings.Contains(got, "--force-new-cluster") || !strings.Contains(got, f.Info.Error) {
		t.Errorf("got %s", got)
	}
}

func TestFind_SuggestsLeavingOnlyToANodeThatHasNotJoinedYet(t *testing.T) {
	for id, want := range map[string]bool{"": true, "member": false} {
		p := problems.Find(problems.Facts{Info: swarm.Info{NodeID: id, LocalNodeState: swarm.LocalNodeStatePending}})[0]
		if strings.Contains(strings.Join(p.Details, "\n"), "skep swarm leave --force") != want {
			t.Errorf("with the ID %q: got %+v", id, p)
		}
	}
}

func TestFind_SaysHowToEndTheMaintenanceThatATaskWaitsFor(t *testing.T) {
	const advice = "skep node update --label-rm skep.maintenance --availability active wrk1"
	for reason, want := range map[string]bool{
		"volume pg is on wrk1, which is in maintenance":  true,
		"volume pg is on wrk10, which is in maintenance": false,
		"no suitable node": false,
	} {
		f := problemstest.Well()
		f.Nodes[0].Description.Hostname = "wrk1"
		f.Nodes[0].Spec.Labels = map[string]string{"skep.maintenance": "active"}
		f.Services, f.Tasks = []swarm.Service{problemstest.Service("db", 0, 1)}, []swarm.Task{waiting("db", reason)}
		if found := fmt.Sprintf("%+v", problems.Find(f)); strings.Contains(found, advice) != want {
			t.Errorf("%s: got %s", reason, found)
		}
	}
}

func TestFind_NamesTheFailedDiskOfAnAbsentNode(t *testing.T) {
	for _, state := range []swarm.NodeState{swarm.NodeStateDisconnected, swarm.NodeStateDown} {
		f := problemstest.Well()
		f.Nodes[1].Status.State = state
		f.Nodes[1].Description.Engine.Labels = map[string]string{labelspec.FailedDisk: "/data hangs"}
		if found := fmt.Sprintf("%+v", problems.Find(f)); !strings.Contains(found, "a disk has failed: /data hangs") {
			t.Errorf("%s: got %s", state, found)
		}
	}
}

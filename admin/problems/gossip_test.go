package problems_test

import (
	"strings"
	"testing"

	"skep/admin/problems"
)

func TestWarnings_NameGossipThatDoesNotRun(t *testing.T) {
	got := problems.Warnings(problems.Facts{Machine: problems.Machine{Gossip: "address already in use"}})
	if len(got) != 1 || !strings.Contains(got[0], "the gossip protocol is not running") || !strings.Contains(got[0], "address already in use") {
		t.Errorf("got %q", got)
	}
}

func TestFind_DoesNotAdviseToStopDockerForGossip(t *testing.T) {
	for _, p := range problems.Own(problems.Facts{Machine: problems.Machine{Gossip: "address already in use"}}) {
		if p.Kind == problems.GossipOff && !strings.Contains(p.Hint, "stop") && strings.Contains(p.Hint, "dockerd, leave it running") {
			return
		}
	}
	t.Error("no problem says that dockerd may keep the port")
}

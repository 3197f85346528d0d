package problems

import (
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"
)

func TestServices_ReportAWaitOnceItLasts(t *testing.T) {
	now := time.Unix(1e9, 0)
	s := swarm.Service{ID: "id", ServiceStatus: &swarm.ServiceStatus{DesiredTasks: 1}}
	s.Spec.Name = "web"
	for want, w := range map[string]Wait{
		"":                                       {For: "db", Held: 1, Since: now.Add(-time.Second)},
		"service web: its new tasks wait for db": {For: "db", Held: 1, Since: now.Add(-time.Minute)},
		"service web: its pre-deploy command has failed":   {Held: 1, Failed: "exit 1"},
		"service web: its pre-deploy command cannot start": {Held: 1, Pending: "no suitable node", Since: now.Add(-time.Minute)},
	} {
		got := ""
		for _, p := range services(Facts{Now: now, Services: []swarm.Service{s}, Progress: map[string]Progress{"id": {Wait: &w}}}) {
			got += p.What
		}
		if got != want {
			t.Errorf("%+v: got %q, want %q", w, got, want)
		}
	}
}

func TestWaiting_DoesNotListTheTasksOfAMissingService(t *testing.T) {
	now := time.Unix(1e9, 0)
	var s swarm.Service
	s.Spec.Name = "web"
	for missing, want := range map[bool]string{false: "skep service ps --no-trunc db  #", true: "skep service ls  #"} {
		got := waiting(s, Wait{For: "db", Missing: missing, Since: now.Add(-time.Minute)}, now)
		if len(got) != 1 || !strings.HasPrefix(got[0].Hint, want) {
			t.Errorf("got %+v, want the hint %q", got, want)
		}
	}
}

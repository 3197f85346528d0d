package problems_test

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store/object"
)

func TestFind_VolumeLeftBehind(t *testing.T) {
	const back = "skep service update --constraint-add node.hostname==n1 db"
	for name, tt := range map[string]struct {
		change func(f *problems.Facts)
		hint   string
	}{
		"moved":   {func(*problems.Facts) {}, back},
		"drained": {func(f *problems.Facts) { f.Nodes[0].Spec.Availability = "drain" }, "skep node update --availability active n1 && " + back},
		"excluded": {func(f *problems.Facts) {
			f.Services[0].Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname == n2", "node.id!=c"}}
		}, "skep node update --label-add skep.left-behind.db.1=old n1"},
		"returned": {func(f *problems.Facts) { f.LeftVolumes[0].Before = "first" }, "skep node update --label-add skep.left-behind.db.1=old n1"},
		"returned to a copy that was given up": {func(f *problems.Facts) {
			f.LeftVolumes[0].Before, f.Nodes[1].Spec.Labels = "first", map[string]string{"skep.left-behind.db.1": "first"}
		}, back},
		"same host name": {func(f *problems.Facts) { f.Nodes[1].Description.Hostname = "n1" }, "skep service update --constraint-add node.id==idn1 db"},
		"replicas": {
			func(f *problems.Facts) {
				f.Services[0].Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(2))}
			},
			"skep node update --label-add skep.left-behind.db.1=new n2 && skep service update --force db",
		},
		"given up":         {func(f *problems.Facts) { f.Nodes[0].Spec.Labels = map[string]string{"skep.left-behind.db.1": "old"} }, ""},
		"given up earlier": {func(f *problems.Facts) { f.Nodes[0].Spec.Labels = map[string]string{"skep.left-behind.db.1": "older"} }, back},
		"node removed":     {func(f *problems.Facts) { f.Nodes = f.Nodes[1:] }, ""},
	} {
		f := problems.Facts{Services: []swarm.Service{{ID: "s"}}, LeftVolumes: []object.LeftVolume{{
			ServiceID: "s", Slot: 1, Name: "data",
			From: object.TaskOnNode{Task: "old", Node: "idn1"}, To: object.TaskOnNode{Task: "new", Node: "idn2"},
		}}}
		f.Services[0].Spec.Name = "db"
		for _, host := range []string{"n1", "n2"} {
			n := swarm.Node{ID: "id" + host}
			n.Description.Hostname, n.Spec.Availability, n.Status.State = host, "active", "ready"
			f.Nodes = append(f.Nodes, n)
		}
		tt.change(&f)
		got := ""
		for _, p := range problems.Find(f) {
			if strings.HasPrefix(p.What, "service db: volume data was left behind on n1") {
				got += p.Hint
				const move = "skep service update --constraint-rm 'node.hostname == n2' --constraint-add node.hostname==n1 db"
				if name == "excluded" && !strings.HasSuffix(p.Details[1], move) {
					t.Errorf("%s: details %q", name, p.Details)
				}
			}
		}
		if got != tt.hint {
			t.Errorf("%s: hint %q, want %q", name, got, tt.hint)
		}
	}
}

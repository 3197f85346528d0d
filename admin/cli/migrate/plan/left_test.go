package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/machine"
)

func said(p Plan) string {
	notes, refusals := p.Notes, p.Refusals
	for _, g := range p.Groups {
		notes, refusals = slices.Concat(notes, g.Notes), slices.Concat(refusals, g.Refusals)
	}
	return fmt.Sprintf("notes %q refusals %q", notes, refusals)
}

func TestMake_LeavesNoDataWithoutTheUsersWord(t *testing.T) {
	elsewhere := func(in *Input) { in.Targets = map[string]string{"a": "a", "b": "b"} }
	for name, change := range map[string]func(*Input){
		"an anonymous mount": func(in *Input) { pg(in).Source = "" },
		"an image's VOLUME": func(in *Input) {
			m := in.Skep.Machines["id-a"]
			m.Docker = []machine.SurveyedContainer{{Service: "db", Volumes: map[string]string{"/data": "0f3a"}}}
			in.Skep.Machines["id-a"] = m
		},
		"a bind mount, to other machines": func(in *Input) {
			elsewhere(in)
			*pg(in) = mount.Mount{Type: mount.TypeBind, Source: "/srv", Target: "/data"}
		},
		"a volume that binds, to other machines": func(in *Input) {
			elsewhere(in)
			withDriver("local", map[string]string{"o": "bind", "device": "/srv"})(in)
			onA(machine.SurveyedVolume{InDocker: true})(in)
		},
	} {
		in := sample()
		change(&in)
		if g := Make(in).Groups[0]; len(g.Refusals) != 1 || !strings.HasSuffix(g.Refusals[0], "--leave db:/data") {
			t.Errorf("%s: got the refusals %q", name, g.Refusals)
		}
		in.Leave = []string{"db:/data"}
		if g := Make(in).Groups[0]; len(g.Refusals) > 0 || !strings.Contains(fmt.Sprint(g.Notes), "service db has ") {
			t.Errorf("%s, with the option: %+v", name, g.Findings)
		}
	}
}

func TestMake_RunsNothingAgainThatHasEnded(t *testing.T) {
	for _, c := range []struct {
		condition swarm.RestartPolicyCondition
		states    []swarm.TaskState
		want      string
	}{
		{"none", []swarm.TaskState{"complete"}, "seed has ended, and stays"},
		{"none", []swarm.TaskState{"failed"}, "seed has ended, and stays"},
		{"on-failure", []swarm.TaskState{"complete", "complete"}, "seed has ended, and stays"},
		{"none", []swarm.TaskState{"complete", "running"}, "some tasks of service seed have ended"},
		{"on-failure", []swarm.TaskState{"failed"}, "moves"},
		{"any", []swarm.TaskState{"complete"}, "moves"},
		{"none", []swarm.TaskState{"running"}, "moves"},
	} {
		in := sample()
		addService(&in, "seed", "id-a").TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: c.condition}
		in.Docker.Tasks = in.Docker.Tasks[:1]
		for i, state := range c.states {
			in.Docker.Tasks = append(in.Docker.Tasks, swarm.Task{ServiceID: "seed", Slot: i + 1, Status: swarm.TaskStatus{State: state}})
		}
		p := Make(in)
		got := said(p)
		if len(p.Groups) == 2 && len(p.Groups[1].Refusals) == 0 {
			got = "moves"
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s, %s: got %s, want %s", c.condition, c.states, got, c.want)
		}
	}
}

func TestMake_KeepsEachPinnedServiceWithItsOwnVolume(t *testing.T) {
	in := sample()
	db(&in).TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==a"}}
	second := addService(&in, "second", "id-b")
	second.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{*pg(&in)}
	second.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname!=a"}}
	g := Make(in).Groups[0]
	if _, pin := g.ForDocker(g.Services[1]); len(g.Refusals) > 0 || len(g.Volumes) != 2 || !g.Volumes[1].PerNode || pin != "" {
		t.Errorf("got %+v, and the constraint %q", g, pin)
	}
	in.Homes = map[string]string{"pg": "a"}
	if got := said(Make(in)); !strings.Contains(got, "volume pg would be on a, where the constraints of service second") {
		t.Errorf("with one home: %s", got)
	}
}

func TestSpecs_KeepATaskWithItsDirectory(t *testing.T) {
	for source, want := range map[string]string{"/srv/db": "[node.id==A] node.id==id-a", "/etc/localtime": "[] "} {
		in := sample()
		*pg(&in) = mount.Mount{Type: mount.TypeBind, Source: source, Target: "/data"}
		db(&in).TaskTemplate.Placement = &swarm.Placement{}
		g := Make(in).Groups[0]
		_, pin := g.ForDocker(g.Services[0])
		now := ForSkep(in.Docker, g.Services[0], map[string]swarm.Node{"id-a": {ID: "A"}}, IDs{}, "")
		if got := fmt.Sprint(now.TaskTemplate.Placement.Constraints, " ", pin); got != want {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}

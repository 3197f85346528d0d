package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
)

func said(p Plan) string {
	notes, refusals := slices.Concat(p.Runs, p.Data, p.Notes), p.Refusals
	for _, g := range p.Groups {
		notes, refusals = slices.Concat(notes, g.Runs, g.Data, g.Notes), slices.Concat(refusals, g.Refusals)
	}
	return fmt.Sprintf("notes %q refusals %q", notes, refusals)
}

func TestMake_LeavesNoDataWithoutTheUsersWord(t *testing.T) {
	elsewhere := func(in *Input) { in.Targets = map[string]string{"a": "a", "b": "b"} }
	for name, change := range map[string]func(*Input){
		"an anonymous mount": func(in *Input) { pg(in).Source = "" },
		"an image's VOLUME": func(in *Input) {
			m := in.Skep.Machines["id-a"]
			m.Docker = []api.SurveyedContainer{{Service: "db", Volumes: map[string]string{"/data": "0f3a", "/": "pg"}}}
			pg(in).Target = "/"
			in.Skep.Machines["id-a"] = m
		},
		"a directory of Docker's": func(in *Input) {
			in.Docker.Root = "/var/lib/docker"
			*pg(in) = mount.Mount{Type: mount.TypeBind, Source: "/var/lib/docker/volumes/pg/_data", Target: "/data"}
		},
		"a bind mount, to other machines": func(in *Input) {
			elsewhere(in)
			*pg(in) = mount.Mount{Type: mount.TypeBind, Source: "/srv", Target: "/data"}
		},
		"a volume that binds, to other machines": func(in *Input) {
			elsewhere(in)
			withDriver("local", map[string]string{"o": "bind", "device": "/srv"})(in)
			onA(api.SurveyedVolume{InDocker: true})(in)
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
		{"none", []swarm.TaskState{"complete"}, "seed has finished, and stays"},
		{"none", []swarm.TaskState{"failed"}, "seed has finished, and stays"},
		{"on-failure", []swarm.TaskState{"complete", "complete"}, "seed has finished, and stays"},
		{"none", []swarm.TaskState{"complete", "running"}, "some tasks of service seed have finished"},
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
	if _, pin := g.ForDocker(in.Docker, g.Services[1]); len(g.Refusals) > 0 || len(g.Volumes) != 2 || !g.Volumes[1].PerNode || pin != nil {
		t.Errorf("got %+v, and the constraint %q", g, pin)
	}
	in.Homes = map[string]string{"pg": "a"}
	if got := said(Make(in)); !strings.Contains(got, "volume pg would be on a, where the constraints of service second") {
		t.Errorf("with one home: %s", got)
	}
}

func TestSpecs_KeepTasksWithTheirDirectoriesAndPorts(t *testing.T) {
	bind := func(source string) func(*Input) {
		return func(in *Input) { *pg(in) = mount.Mount{Type: mount.TypeBind, Source: source, Target: "/data"} }
	}
	for _, c := range []struct {
		name, inSkep, onReturn string
		change                 func(*Input)
	}{
		{name: "a directory", inSkep: "[node.id==A]", onReturn: "[node.id==id-a]", change: bind("/srv/db")},
		{name: "a file of the system", inSkep: "[]", onReturn: "[]", change: bind("/etc/localtime")},
		{name: "directories on two of three machines", inSkep: "[node.id!=C]", onReturn: "[node.id!=id-c]", change: func(in *Input) {
			bind("/srv/db")(in)
			addTask(in, "db", "id-b")
			in.Docker.Nodes = append(in.Docker.Nodes, swarm.Node{ID: "id-c"})
		}},
		{name: "a port in host mode", inSkep: "[node.id==A]", onReturn: "[node.id==id-a]", change: func(in *Input) {
			bind("/etc/localtime")(in)
			db(in).EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80, PublishedPort: 80, PublishMode: "host"}}}
		}},
		{name: "a share of CIFS", inSkep: "[]", onReturn: "[]", change: withDriver("local", map[string]string{"type": "cifs", "device": "//nas/db"})},
	} {
		in := sample()
		c.change(&in)
		db(&in).TaskTemplate.Placement = &swarm.Placement{}
		g := Make(in).Groups[0]
		_, pins := g.ForDocker(in.Docker, g.Services[0])
		now := ForSkep(in.Docker, g.Services[0], map[string]swarm.Node{"id-a": {ID: "A"}, "id-c": {ID: "C"}}, IDs{}, nil)
		if got := fmt.Sprint(now.TaskTemplate.Placement.Constraints); got != c.inSkep || fmt.Sprint(pins) != c.onReturn {
			t.Errorf("%s: got %s and %s, want %s and %s", c.name, got, pins, c.inSkep, c.onReturn)
		}
	}
}

func TestMake_TakesTheVolumesOfAStacksJobsAlong(t *testing.T) {
	in := sample()
	job := addService(&in, "dump", "id-b")
	job.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
	job.Labels, db(&in).Labels = map[string]string{StackLabel: "shop"}, map[string]string{StackLabel: "shop"}
	job.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{*pg(&in), {Type: mount.TypeVolume, Source: "dumps", Target: "/out"}}
	in.Docker.Tasks[1].Status.State = swarm.TaskStateComplete
	in.Skep.Machines["id-b"].Volumes["dumps"] = api.SurveyedVolume{InDocker: true, Plain: true}
	p := Make(in)
	if g := p.Groups[0]; len(g.Refusals) > 0 || len(g.Volumes) != 2 || g.Volumes[1].Shared || !strings.Contains(said(p), "dump:/out is volume dumps, which is copied from b") {
		t.Errorf("got %+v, and %s", g.Volumes, said(p))
	}
	in.Leave = []string{"dump:/out"}
	if got := said(Make(in)); !strings.Contains(got, "dump:/out is volume dumps, which is not copied") {
		t.Errorf("with the option: %s", got)
	}
}

func TestMake_LeavesAServiceWhoseAttemptsAreUsedUp(t *testing.T) {
	in := sample()
	db(&in).TaskTemplate.RestartPolicy = &swarm.RestartPolicy{MaxAttempts: new(uint64(3))}
	in.Docker.Tasks[0].Status.State, in.Docker.Tasks[0].DesiredState = swarm.TaskStateFailed, swarm.TaskStateShutdown
	if got := said(Make(in)); !strings.Contains(got, "db has finished, and stays") || !strings.Contains(got, "db:/data is volume pg, which is not copied") {
		t.Error(got)
	}
}

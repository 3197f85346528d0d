package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
)

// sample has the nodes a and b, and the service db, which runs on a with the volume pg.
func sample() Input {
	in := Input{Skep: &Skep{Machines: map[string]Machine{}}}
	for _, name := range []string{"a", "b"} {
		n := swarm.Node{ID: "id-" + name, Description: swarm.NodeDescription{Hostname: name}, Status: swarm.NodeStatus{State: swarm.NodeStateReady}}
		in.Docker.Nodes = append(in.Docker.Nodes, n)
		in.Skep.Machines[n.ID] = Machine{Node: n, MigrateSurvey: api.MigrateSurvey{
			DockerNode: n.ID, Room: 100, Volumes: map[string]api.SurveyedVolume{"pg": {InDocker: true, Plain: true, Size: 50}},
		}}
	}
	in.Docker.Networks = []network.Network{{ID: "n1", Name: "net", Driver: "overlay"}, {ID: "n2", Name: "lan", Driver: "macvlan"}, {ID: "n3", Name: "host"}}
	addService(&in, "db", "id-a").TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "pg", Target: "/data"}}
	return in
}

func addService(in *Input, name, node string) *swarm.ServiceSpec {
	s := swarm.Service{ID: name}
	s.Spec.Name = name
	s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "app@sha256:" + strings.Repeat("0", 64)}
	in.Docker.Services = append(in.Docker.Services, s)
	addTask(in, name, node)
	return &in.Docker.Services[len(in.Docker.Services)-1].Spec
}

func addTask(in *Input, service, node string) {
	in.Docker.Tasks = append(in.Docker.Tasks, swarm.Task{ServiceID: service, NodeID: node, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}})
}

func db(in *Input) *swarm.ServiceSpec { return &in.Docker.Services[0].Spec }

func pg(in *Input) *mount.Mount { return &db(in).TaskTemplate.ContainerSpec.Mounts[0] }

func attach(spec *swarm.ServiceSpec, target string) {
	spec.TaskTemplate.Networks = append(spec.TaskTemplate.Networks, swarm.NetworkAttachmentConfig{Target: target})
}

func withDriver(name string, options map[string]string) func(*Input) {
	return func(in *Input) {
		pg(in).VolumeOptions = &mount.VolumeOptions{DriverConfig: &mount.Driver{Name: name, Options: options}}
	}
}

func onA(v api.SurveyedVolume) func(*Input) {
	return func(in *Input) { in.Skep.Machines["id-a"].Volumes["pg"] = v }
}

func TestMake_ChoosesTheDataThatIsInUse(t *testing.T) {
	for _, c := range []struct {
		name, want string
		change     func(*Input)
	}{
		{name: "where the task runs", want: "[id-a]", change: func(*Input) {}},
		{name: "without Skep", want: "[id-a]", change: func(in *Input) { in.Skep = nil }},
		{name: "the user's choice", want: "[id-b]", change: func(in *Input) { in.Docker.Tasks, in.Homes = nil, map[string]string{"pg": "b"} }},
		{name: "the only one", want: "[id-b]", change: func(in *Input) {
			in.Docker.Tasks = nil
			onA(api.SurveyedVolume{})(in)
		}},
		{name: "global", want: "[id-a local id-b local]", change: func(in *Input) { db(in).Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}} }},
		{name: "start-first", want: "[id-a shared]", change: func(in *Input) { db(in).UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst} }},
		{name: "NFS", want: "[]", change: func(in *Input) {
			withDriver("local", map[string]string{"type": "nfs"})(in)
			onA(api.SurveyedVolume{InDocker: true})(in)
		}},
	} {
		in := sample()
		c.change(&in)
		g := Make(in).Groups[0]
		var got []string
		for _, v := range g.Volumes {
			got = append(got, v.Node+map[bool]string{true: " local"}[v.PerNode]+map[bool]string{true: " shared"}[v.Shared])
		}
		if fmt.Sprint(got) != c.want || len(g.Refusals) > 0 {
			t.Errorf("%s: got %v with the refusals %q, want %s", c.name, got, g.Refusals, c.want)
		}
	}
}

func TestMake_NotesAPortThatBecomesPrivate(t *testing.T) {
	in := sample()
	db(&in).EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{PublishedPort: 15432, TargetPort: 5432}}}
	if got := strings.Join(Make(in).Groups[0].Notes, "\n"); !strings.Contains(got, "add the label skep.public-ports=5432") {
		t.Errorf("the notes are %q", got)
	}
}

func TestMake_RefusesByName(t *testing.T) {
	for want, change := range map[string]func(*Input){
		"volume pg is on a (50B), b (50B): each node has its own data, so choose": func(in *Input) { addTask(in, "db", "id-b") },
		"with --volume pg=NODE":                  func(in *Input) { in.Docker.Tasks = nil },
		"the volume is in use on a":              func(in *Input) { in.Homes = map[string]string{"pg": "b"} },
		"has no such node":                       func(in *Input) { in.Homes = map[string]string{"pg": "c"} },
		"has a template":                         func(in *Input) { pg(in).Source = "pg{{.Task.Slot}}" },
		"has the driver rexray":                  withDriver("rexray", nil),
		"is a plain directory on a":              withDriver("", map[string]string{"type": "nfs"}),
		"with a driver or options":               onA(api.SurveyedVolume{InDocker: true}),
		"Docker has no volume pg on a":           onA(api.SurveyedVolume{}),
		"Skep has a volume pg on a":              onA(api.SurveyedVolume{InDocker: true, Plain: true, InSkep: true}),
		"which has disk space for only 100B":     onA(api.SurveyedVolume{InDocker: true, Plain: true, Size: 101}),
		"Skep has a volume pg already":           func(in *Input) { in.Skep.Volumes = []string{"pg"} },
		"Skep has a service db":                  func(in *Input) { in.Skep.Services = []string{"db"} },
		"no Skep node runs on the machine b":     func(in *Input) { delete(in.Skep.Machines, "id-b") },
		"node b is down":                         func(in *Input) { in.Docker.Nodes[1].Status.State = swarm.NodeStateDown },
		"network lan: it has the driver macvlan": func(in *Input) { attach(db(in), "n2") },
		"loki":                                   func(in *Input) { db(in).TaskTemplate.LogDriver = &swarm.Driver{Name: "loki"} },
		"is a plugin":                            func(in *Input) { db(in).TaskTemplate.ContainerSpec = nil },
		"older than Docker 1.13":                 func(in *Input) { in.Docker.Legacy = map[string]bool{"db": true} },
		"job dump has not finished": func(in *Input) {
			attach(db(in), "n1")
			job := addService(in, "dump", "id-b")
			job.Mode = swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}}
			attach(job, "n1")
		},
		"container shell on a uses volume pg": func(in *Input) {
			m := in.Skep.Machines["id-a"]
			m.Docker = []api.SurveyedContainer{{Name: "shell", Volumes: map[string]string{"/mnt": "pg"}}}
			in.Skep.Machines["id-a"] = m
		},
	} {
		in := sample()
		change(&in)
		p := Make(in)
		if got := strings.Join(slices.Concat(p.Refusals, p.Groups[0].Refusals), "\n"); !strings.Contains(got, want) {
			t.Errorf("want a refusal with %q, got %q", want, got)
		}
	}
}

func TestMake_GroupsByStacksNetworksAndVolumes(t *testing.T) {
	in := sample()
	reader := addService(&in, "reader", "id-a")
	reader.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{*pg(&in)}
	attach(reader, "n1")
	web := addService(&in, "a_web", "id-b")
	web.Labels = map[string]string{StackLabel: "a"}
	attach(web, "n1")
	addService(&in, "a_cache", "id-b").Labels = map[string]string{StackLabel: "a"}
	attach(addService(&in, "x", "id-a"), "n3")
	attach(addService(&in, "y", "id-a"), "n3")
	var got [][]string
	for _, g := range Make(in).Groups {
		got = append(got, g.Names)
	}
	if want := "[[a db reader] [x] [y]]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestSpecs_AreRewrittenForEachSide(t *testing.T) {
	in := sample()
	attach(db(&in), "n1")
	task := &db(&in).TaskTemplate
	task.Placement = &swarm.Placement{Constraints: []string{"node.id != id-b", "node.hostname==a"}}
	task.ContainerSpec.Mounts = append(task.ContainerSpec.Mounts, mount.Mount{Type: mount.TypeBind, Source: "/var/run/docker.sock", Target: "/s"})
	task.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretName: "key", SecretID: "old"}}
	g := Make(in).Groups[0]

	returned, pins := g.ForDocker(in.Docker, g.Services[0])
	if fmt.Sprint(pins) != "[node.id==id-a]" || !slices.Contains(returned.TaskTemplate.Placement.Constraints, pins[0]) {
		t.Errorf("the service returns with %q", returned.TaskTemplate.Placement.Constraints)
	}
	nodes := map[string]swarm.Node{"id-a": {ID: "A", Description: swarm.NodeDescription{Hostname: "first"}}, "id-b": {ID: "B"}}
	now := ForSkep(in.Docker, Service{Spec: returned}, nodes, IDs{Secrets: map[string]string{"key": "new"}}, pins).TaskTemplate
	got := fmt.Sprintln(now.Placement.Constraints, now.Networks[0].Target, now.ContainerSpec.Mounts[1].Source, now.ContainerSpec.Secrets[0].SecretID)
	if want := "[node.id!=B node.hostname==first] net /run/skep.sock new\n"; got != want {
		t.Errorf("got %swant %s", got, want)
	}
}

func TestChanged_NamesAServiceThatHasLeftThePlan(t *testing.T) {
	for _, c := range []struct {
		name, want string
		change     func(*Input)
	}{
		{name: "the same", change: func(*Input) {}},
		{name: "removed", change: func(in *Input) { in.Docker.Services = nil }},
		{name: "on another node", want: "db", change: func(in *Input) { in.Docker.Tasks[0].NodeID = "id-b" }},
		{name: "updated", want: "db", change: func(in *Input) { pg(in).Source = "other" }},
	} {
		g, now := Make(sample()).Groups[0], sample()
		c.change(&now)
		if got := g.Changed(now.Docker); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestChanged_NamesAServiceWhoseDirectoryIsOnAnotherNodeNow(t *testing.T) {
	in := sample()
	*pg(&in) = mount.Mount{Type: mount.TypeBind, Source: "/srv", Target: "/data"}
	g := Make(in).Groups[0]
	in.Docker.Tasks[0].NodeID = "id-b"
	if got := g.Changed(in.Docker); got != "db" {
		t.Errorf("got %q", got)
	}
}

package runapi

import (
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
)

// world has the service shop_db, the managers and workers that nodes names, and a task on node on, if any.
func world(t *testing.T, nodes []string, on string, state swarm.TaskState) (*store.Snapshot, *object.Service) {
	t.Helper()
	spec := swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: "shop_db", Labels: map[string]string{api.StackLabel: "shop", labelspec.HTTPPrefix + "note": "x"}},
		Mode:        swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(1))}},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: &swarm.ContainerSpec{
				Image: "db", Command: []string{"entry"}, Args: []string{"serve"},
				Env:         []string{"A=1", "WHO={{.Service.Name}} on {{.Node.Hostname}}"},
				Labels:      map[string]string{"traefik.enable": "true", labelspec.ShmSize: "1g"},
				Healthcheck: &container.HealthConfig{Test: []string{"CMD", "true"}},
				Mounts: []mount.Mount{
					{Type: mount.TypeVolume, Source: "data-{{.Task.Slot}}", Target: "/data"},
					{Type: mount.TypeVolume, Target: "/scratch"},
					{Type: mount.TypeTmpfs, Target: "/tmp"},
				},
			},
			Networks: []swarm.NetworkAttachmentConfig{{Target: "net", Aliases: []string{"db"}, DriverOpts: map[string]string{labelspec.FixedIPv4: "10.0.0.9"}}},
		},
		EndpointSpec: &swarm.EndpointSpec{Ports: []swarm.PortConfig{{PublishedPort: 80, TargetPort: 80}}},
	}
	s := storetest.New(t)
	snap := s.Write(t, func(tx *store.Tx) {
		store.CreateService(tx, spec, nil)
		for _, id := range nodes {
			n := &object.Node{Node: swarm.Node{ID: id, Spec: swarm.NodeSpec{Role: swarm.NodeRoleWorker}}}
			if id[0] == 'm' {
				n.Spec.Role = swarm.NodeRoleManager
			}
			tx.Create(n)
		}
	})
	svc, err := serviceOf(snap, "shop", "db")
	if err != nil {
		t.Fatal(err)
	}
	if on != "" {
		snap = s.Write(t, func(tx *store.Tx) {
			tx.Create(&object.Task{
				ID: "task", ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Slot: 1, NodeID: on, RunningSince: 1,
				DesiredState: state, Status: swarm.TaskStatus{State: state},
			})
		})
	}
	return snap, svc
}

func TestPlan_TakesNoTrafficAndWritesNoData(t *testing.T) {
	s, svc := world(t, []string{"m1"}, "", "")
	spec, notes, err := plan(s, svc, api.RunRequest{})
	if err != nil {
		t.Fatal(err)
	}
	c, n := spec.TaskTemplate.ContainerSpec, spec.TaskTemplate.Networks[0]
	for what, holds := range map[string]bool{
		"it is a run, and of no stack":  labelspec.IsRun(spec.Annotations) && len(spec.Labels) == 2 && spec.Labels[labelspec.Stack] == "",
		"no ports":                      len(spec.EndpointSpec.Ports) == 0,
		"no alias and no fixed address": n.Target == "net" && len(n.Aliases)+len(n.DriverOpts) == 0,
		"only Skep's labels":            len(c.Labels) == 1 && c.Labels[labelspec.ShmSize] == "1g",
		"no health check":               c.Healthcheck.Test[0] == "NONE",
		"no restart":                    spec.TaskTemplate.RestartPolicy.Condition == swarm.RestartPolicyConditionNone,
		"the service's templates":       c.Env[1] == "WHO=shop_db on {{.Node.Hostname}}" && c.Mounts[0].Source == "data-1",
		"only the data is read-only":    c.Mounts[0].ReadOnly && !c.Mounts[1].ReadOnly && !c.Mounts[2].ReadOnly,
		"the user is told":              slices.Equal(notes, []string{"Read-only without --write: /data"}),
		"the service is as it was":      len(svc.Spec.TaskTemplate.Networks[0].Aliases) == 1 && !svc.Spec.TaskTemplate.ContainerSpec.Mounts[0].ReadOnly,
	} {
		if !holds {
			t.Errorf("not so: %s", what)
		}
	}
}

func TestPlan_ReplacesTheCommandAsComposeDoes(t *testing.T) {
	s, svc := world(t, []string{"m1"}, "", "")
	for want, req := range map[string]api.RunRequest{
		"entry serve A=1":       {},
		"entry ls -l A=1":       {Command: []string{"ls", "-l"}},
		"sh A=1":                {Entrypoint: []string{"sh"}},
		"sh x A=1":              {Entrypoint: []string{"sh"}, Command: []string{"x"}},
		"entry serve A={{.No}}": {Env: []string{"A={{.No}}"}},
	} {
		spec, _, err := plan(s, svc, req)
		if err != nil {
			t.Fatal(err)
		}
		c := spec.TaskTemplate.ContainerSpec
		words := slices.Concat(c.Command, c.Args, slices.DeleteFunc(c.Env, func(v string) bool { return v[0] != 'A' }))
		if got, wrong := (object.Scope{}).Expand(strings.Join(words, " "), nil); got != want {
			t.Errorf("got %q, %v; want %q", got, wrong, want)
		}
	}
}

func TestPlan_RunsWhereTheDataIs(t *testing.T) {
	for _, tt := range []struct {
		name  string
		on    string
		state swarm.TaskState
		write bool
		want  string
	}{
		{name: "beside the task", on: "w1", state: swarm.TaskStateRunning, want: "node.id==w1"},
		{name: "where it last ran", on: "w1", state: swarm.TaskStateShutdown, write: true, want: "node.id==w1"},
		{name: "writes would be lost", write: true, want: "has not run on any node"},
	} {
		s, svc := world(t, []string{"m1", "w1"}, tt.on, tt.state)
		spec, _, err := plan(s, svc, api.RunRequest{Write: tt.write})
		got := strings.Join(spec.TaskTemplate.Placement.Constraints, " ")
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

package startorder

import (
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

type labels = map[string]string

func service(name string, l labels) *object.Service {
	s := new(object.Service)
	s.Spec.Name, s.Spec.Labels = name, l
	s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "img"}
	return s
}

func TestParseCommand_TellsArraysFromShellText(t *testing.T) {
	for text, want := range map[string][]string{
		`app migrate`:         {"sh", "-c", "app migrate"},
		`[ -f "x" ] || app`:   {"sh", "-c", `[ -f "x" ] || app`},
		`["app", "migrate"]`:  {"app", "migrate"},
		`[ "app", "a b" ]`:    {"app", "a b"},
		`[ "app", "migrate" `: nil,
		`[app, migrate]`:      nil,
		`[]`:                  nil,
		`[""]`:                nil,
	} {
		if got, err := parseCommand(text); !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestCheck_RefusesWhatCannotWork(t *testing.T) {
	volume := func(source string, options labels) []mount.Mount {
		driver := &mount.Driver{Name: object.VolumeDriver, Options: options}
		return []mount.Mount{{Type: mount.TypeVolume, Source: source, VolumeOptions: &mount.VolumeOptions{DriverConfig: driver}}}
	}
	d := Draft{State: store.New().Snapshot(), Services: map[string]*object.Service{
		"db":   service("db", labels{labelspec.After: "s_web"}),
		"s_db": service("s_db", nil),
	}}
	for _, c := range []struct {
		labels labels
		mounts []mount.Mount
		job    bool
		want   string
	}{
		{labels: labels{labelspec.After: `["missing", "s_db"]`}},
		{labels: labels{labelspec.After: "db", stackLabel: "s"}},
		{labels: labels{labelspec.After: "s_db, db"}, want: "s_web -> db -> s_web"},
		{labels: labels{labelspec.After: "web", stackLabel: "s"}, want: "s_web -> s_web"},
		{labels: labels{labelspec.After: "a b"}, want: "is not a valid service name"},
		{labels: labels{labelspec.After: "[a]"}, want: "not a JSON array"},
		{labels: labels{labelspec.PreDeployTimeout: "1m"}, want: "needs the label"},
		{labels: labels{labelspec.PreDeploy: "x", labelspec.PreDeployTimeout: "5"}, want: "not a duration"},
		{labels: labels{labelspec.PreDeploy: "x"}, job: true, want: "a job cannot"},
		{labels: labels{labelspec.PreDeploy: "x"}, mounts: volume("v", nil), want: "one writer"},
		{labels: labels{labelspec.PreDeploy: "x"}, mounts: volume("v", labels{"shared": "true"})},
		{labels: labels{labelspec.PreDeploy: "x"}, mounts: volume("v{{.Task.Slot}}", nil), want: "each slot"},
	} {
		spec := service("s_web", c.labels).Spec
		spec.TaskTemplate.ContainerSpec.Mounts = c.mounts
		if c.job {
			spec.Mode = swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}}
		}
		err := d.Check(nil, &spec, true)
		if (err != nil) != (c.want != "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: got %v, want %q", c.labels, err, c.want)
		}
	}
}

func TestChanged_RunsTheCommandOnlyForADeploy(t *testing.T) {
	for _, c := range []struct {
		name                      string
		was, want                 object.PreDeployState
		deploys, scales, rewrites bool
	}{
		{name: "a deploy", deploys: true, want: object.PreDeployDue},
		{name: "a scale", scales: true},
		{name: "another command alone", rewrites: true},
		{name: "the same spec while it runs", was: object.PreDeployRunning, want: object.PreDeployRunning},
		{name: "another command while it runs", was: object.PreDeployRunning, rewrites: true, want: object.PreDeployDue},
		{name: "a scale after a failure", was: object.PreDeployFailed, scales: true, want: object.PreDeployFailed},
		{name: "the same spec after a failure", was: object.PreDeployFailed, want: object.PreDeployDue},
	} {
		old := service("web", labels{labelspec.PreDeploy: "x"})
		Created(old)
		old.Order.Run.State = c.was
		s := object.Copy(old)
		if c.scales {
			*s.Spec.Mode.Replicated.Replicas++
		}
		if c.rewrites {
			s.Spec.Labels[labelspec.PreDeploy] = "y"
		}
		if Changed(old, s, c.deploys); s.Order.Run.State != c.want {
			t.Errorf("%s: the state is %q, want %q", c.name, s.Order.Run.State, c.want)
		}
	}
}

func TestChanged_LeavesUncheckedLabelsDormantInAScale(t *testing.T) {
	for _, after := range []string{"db", "not valid"} {
		old := service("web", labels{labelspec.PreDeploy: "x", labelspec.After: after})
		s := object.Copy(old)
		err := Draft{State: store.New().Snapshot()}.Check(old, &s.Spec, false)
		if Changed(old, s, false); err != nil || s.Order != nil {
			t.Errorf("%s: got the order %v and %v", after, s.Order, err)
		}
	}
}

func TestRevisionFor_AttractsNoTraffic(t *testing.T) {
	s := service("web", labels{labelspec.PreDeploy: "x"})
	s.Spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80}}}
	s.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "n", Aliases: []string{"www"}}}
	Created(s)
	r := revisionFor(s, "")
	if r.Endpoint != nil || r.Spec.Networks[0].Aliases != nil || r.Spec.ContainerSpec.Healthcheck.Test[0] != "NONE" {
		t.Errorf("got %+v", r)
	}
}

package release

import (
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

func TestRule11_ReplicasBehindAPortGetSafeUpdates(t *testing.T) {
	site := func(s *swarm.ServiceSpec) {
		s.Labels[labelspec.Compose] = "true"
		s.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(3))}
		s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80, PublishedPort: 8080}}}
	}
	safe := object.UpdateDefaults{StartFirst: true, RollBack: true}
	for name, tt := range map[string]struct {
		edit func(*swarm.ServiceSpec)
		now  State
		want object.UpdateDefaults
	}{
		"a new service":         {edit: site, want: safe},
		"one that runs without": {edit: site, now: stateOf(specOf("web", "1", site))},
		"one replica":           {edit: func(s *swarm.ServiceSpec) { *s.Mode.Replicated.Replicas = 1 }},
		"no port":               {edit: func(s *swarm.ServiceSpec) { s.EndpointSpec = nil }},
		"a Swarm stack file":    {edit: func(s *swarm.ServiceSpec) { delete(s.Labels, labelspec.Compose) }},
		"an update_config":      {edit: func(s *swarm.ServiceSpec) { s.UpdateConfig = &swarm.UpdateConfig{Parallelism: 2} }},
		"a volume": {edit: func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/data"}}
		}},
	} {
		planned := plan(nil, tt.now, specOf("web", "2", site, tt.edit))
		spec := planned.Release.Steps[0].Spec
		if settingsOf(spec) != tt.want || tt.want == safe && spec.UpdateConfig.Parallelism != 1 {
			t.Errorf("%s: got %+v, want %+v", name, spec.UpdateConfig, tt.want)
		}
		sent := specOf("web", "3", site, tt.edit)
		delete(sent.Labels, labelspec.Compose)
		KeepSafeUpdates(planned.Release, State{Updates: planned.Updates}, &sent)
		if settingsOf(&sent) != tt.want {
			t.Errorf("%s: Docker's API then gets %+v, want %+v", name, sent.UpdateConfig, tt.want)
		}
	}
}

func TestRule11_SafeUpdatesOutlastThePublishedPort(t *testing.T) {
	replicas := func(s *swarm.ServiceSpec) {
		s.Labels[labelspec.Compose] = "true"
		s.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(2))}
	}
	planned := plan(nil, State{}, specOf("api", "1", replicas, published))
	for _, version := range []string{"2", "3"} {
		now := stateOf(*planned.Release.Steps[0].Spec)
		now.Updates = planned.Updates
		planned = plan(nil, now, specOf("api", version, replicas))
		if got := settingsOf(planned.Release.Steps[0].Spec); !got.StartFirst || !got.RollBack {
			t.Errorf("version %s: %+v", version, got)
		}
	}
}

func TestRule11_ExposeAloneChangesNoService(t *testing.T) {
	expose := func(s *swarm.ServiceSpec) { s.Labels[labelspec.Expose] = "8000" }
	for version, want := range map[string]string{"1": "", "2": "8000"} {
		step := plan(nil, stateOf(specOf("api", "1")), specOf("api", version, expose)).Release.Steps[0]
		if got := step.Spec.Labels[labelspec.Expose]; got != want || step.Changes() != (want != "") {
			t.Errorf("version %s: %s with the label %q", version, step.Action, got)
		}
	}
}

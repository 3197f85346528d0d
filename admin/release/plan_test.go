package release

import (
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store/labelspec"
	"skep/store/object"
)

func TestPlan_TouchesOnlyWhatDiffers(t *testing.T) {
	db, migrate, web := specOf("db", "db:1"), specOf("migrate", "app:1", job, after("db")), specOf("a-web", "app:1", after("migrate"))
	last := succeeded(1, db, migrate, web)
	for name, tt := range map[string]struct {
		harm           func(*State)
		want           Wanted
		steps, warning string
	}{
		"nothing": {steps: "keep db, keep migrate, keep a-web"},
		"a paused update": {
			harm: func(s *State) {
				s.Service("s_a-web").UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
			},
			steps: "keep db, keep migrate, update a-web",
		},
		"a restart by hand": {harm: func(s *State) { s.Service("s_db").Spec.TaskTemplate.ForceUpdate++ }, steps: "keep db, keep migrate, keep a-web"},
		"defaults": {
			harm: func(s *State) {
				full := object.WithDefaults(db)
				full.TaskTemplate.ContainerSpec.StopGracePeriod = nil // ten seconds are not the same as none
				s.put(full)
			},
			steps: "keep db, keep migrate, keep a-web",
		},
		"one image": {
			want:  Wanted{Services: []swarm.ServiceSpec{specOf("a-web", "app:2", after("migrate")), migrate, db}},
			steps: "keep db, keep migrate, update a-web",
		},
		"a job that has failed": {harm: func(s *State) { s.setTasks("s_migrate", "failed") }, steps: "keep db, update migrate, keep a-web"},
		"a job that still runs": {harm: func(s *State) { s.setTasks("s_migrate", "failed", "running") }, steps: "keep db, keep migrate, keep a-web"},
		"a change by hand": {
			harm:  func(s *State) { s.put(specOf("db", "db:hotfix")) },
			steps: "update db, keep migrate, keep a-web", warning: "s_db was changed by other commands since release 1",
		},
		"a service that the file lacks": {want: Wanted{Services: []swarm.ServiceSpec{db}}, steps: "leave a-web, leave migrate, keep db", warning: "s_a-web is not in the Compose file"},
		"prune":                         {want: Wanted{Services: []swarm.ServiceSpec{db}, Prune: true}, steps: "keep db, remove a-web, remove migrate"},
		"a constraint that no node meets": {
			want:  Wanted{Services: []swarm.ServiceSpec{specOf("db", "db:1", constraint("node.hostname==n9")), migrate, web}},
			steps: "update db, keep migrate, keep a-web", warning: "no active node meets its constraints (node.hostname==n9)",
		},
		"a variable that is gone": {
			harm: func(s *State) {
				s.Variables = &object.StackVariables{Values: map[string]string{"PASS": "x", "DROPPED": "y"}}
			},
			want:  Wanted{Unset: []string{"PASS", "NEVER"}},
			steps: "keep db, keep migrate, keep a-web", warning: "variable PASS is not set",
		},
	} {
		t.Run(name, func(t *testing.T) {
			now := stateOf(db, migrate, web)
			if tt.harm != nil {
				tt.harm(&now)
			}
			if tt.want.Stack = "s"; tt.want.Services == nil {
				tt.want.Services = []swarm.ServiceSpec{web, migrate, db}
			}
			got := Plan(last, tt.want, now)
			if actions(got.Release) != tt.steps {
				t.Errorf("got %s, want %s", actions(got.Release), tt.steps)
			}
			warnings := strings.Join(got.Warnings.Texts(), "\n")
			if !strings.Contains(warnings, tt.warning) || tt.warning == "" && warnings != "" || strings.Contains(warnings, "DROPPED") || strings.Contains(warnings, "NEVER") {
				t.Errorf("warnings %q, want %q", warnings, tt.warning)
			}
		})
	}
}

func route(s *swarm.ServiceSpec) {
	s.Labels["skep.http.host"], s.Labels["skep.http.port"] = "a.test", "80"
}

func mounts(m mount.Mount) option {
	return func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{m} }
}

func TestPlan_GivesANewSiteSafeUpdates(t *testing.T) {
	data := mount.Mount{Type: mount.TypeVolume, Source: "data", Target: "/data"}
	safe := *plan(nil, State{}, specOf("web", "1", route)).Release.Steps[0].Spec
	for name, tt := range map[string]struct {
		running []swarm.ServiceSpec
		options []option
		want    string
		isSaid  bool
	}{
		"a site":            {options: []option{route}, want: "start-first rollback start-first", isSaid: true},
		"no route":          {want: "stop-first pause stop-first"},
		"a writable mount":  {options: []option{route, mounts(data)}, want: "stop-first rollback stop-first"},
		"a read-only mount": {options: []option{route, mounts(mount.Mount{Type: mount.TypeVolume, ReadOnly: true})}, want: "start-first rollback start-first", isSaid: true},
		"a port of the host": {want: "stop-first rollback stop-first", options: []option{route, func(s *swarm.ServiceSpec) {
			s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{PublishMode: swarm.PortConfigPublishModeHost}}}
		}}},
		"the file's own order": {want: "stop-first rollback stop-first", isSaid: true, options: []option{route, func(s *swarm.ServiceSpec) {
			s.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStopFirst}
		}}},
		"a site that runs without": {running: []swarm.ServiceSpec{specOf("web", "1", route)}, options: []option{route}, want: "stop-first rollback stop-first"},
		"a site that has them":     {running: []swarm.ServiceSpec{safe}, options: []option{route}, want: "start-first rollback start-first"},
		"a file that drops start-first": {
			running: []swarm.ServiceSpec{*plan(nil, State{}, specOf("web", "1", route, func(s *swarm.ServiceSpec) {
				s.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst}
			})).Release.Steps[0].Spec},
			options: []option{route}, want: "start-first rollback start-first",
		},
		"no room for two": {want: "stop-first rollback stop-first", options: []option{route, func(s *swarm.ServiceSpec) {
			s.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{MemoryBytes: 600}}
		}}},
		"a site that gets a mount": {running: []swarm.ServiceSpec{safe}, options: []option{route, mounts(data)}, want: "stop-first rollback stop-first"},
	} {
		p := plan(nil, stateOf(tt.running...), specOf("web", "2", tt.options...))
		spec := object.WithDefaults(*p.Release.Steps[0].Spec)
		got := string(spec.UpdateConfig.Order) + " " + string(spec.UpdateConfig.FailureAction) + " " + string(spec.RollbackConfig.Order)
		if got != tt.want || tt.isSaid != (len(p.Notes) > 0) || spec.UpdateConfig.Parallelism > 1 {
			t.Errorf("%s: got %s and %q, want %s", name, got, p.Notes, tt.want)
		}
	}
}

func TestPlan_RollsBackServicesAndNotData(t *testing.T) {
	folder, volume := mount.Mount{Type: mount.TypeBind, Source: "/srv", Target: "/data"}, mount.Mount{Type: mount.TypeVolume, Source: "s_dir", Target: "/data"}
	first := succeeded(1, specOf("db", "db:1", mounts(folder), constraint("node.id!=other")), specOf("migrate", "app:1", job), specOf("gone", "1"), specOf("web", "1"))
	second := []swarm.ServiceSpec{specOf("db", "db:1", mounts(volume)), specOf("migrate", "app:2", job), specOf("added", "1"), specOf("web", "1")}
	now := stateOf(append(second, specOf("by-hand", "1"))...)
	now.Service("s_web").UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateRollbackPaused}
	got := Plan(succeeded(2, second...), Wanted{Stack: "s", BackTo: first}, now)
	if want := "leave by-hand, keep db, create gone, update migrate, update web, remove added"; actions(got.Release) != want {
		t.Errorf("got %s, want %s", actions(got.Release), want)
	}
	if changes := got.Changes["s_migrate"]; changes[len(changes)-1].To != "does not run again" || got.Release.Origin != 1 {
		t.Errorf("the job: %v; the origin: %d", changes, got.Release.Origin)
	}
	if !slices.ContainsFunc(got.Notes, func(n string) bool { return strings.Contains(n, "keeps volume s_dir") }) {
		t.Errorf("notes: %q", got.Notes)
	}
	if first.Step("s_db").Spec.TaskTemplate.ContainerSpec.Mounts[0] != folder {
		t.Error("the plan has changed a stored release")
	}
}

func TestPlan_RunsAJobOncePerWork(t *testing.T) {
	bind := mounts(mount.Mount{Type: mount.TypeBind, Source: "/srv/migrations", Target: "/m"})
	summed := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Labels = map[string]string{labelspec.JobInputs: "1"}
	}
	relabel := func(s *swarm.ServiceSpec) { s.Labels["other"] = "label" }
	db := func(volume string) swarm.ServiceSpec {
		return specOf("db", "1", mounts(mount.Mount{Type: mount.TypeVolume, Source: volume, Target: "/data"}))
	}
	for name, tt := range map[string]struct {
		was, is      []option
		volume, want string
		warns        bool
	}{
		"unchanged":                {volume: "rows"},
		"a label of its service":   {volume: "rows", is: []option{relabel}, want: "does not run again"},
		"a folder of the node":     {volume: "rows", was: []option{bind}, is: []option{bind}, warns: true},
		"a folder that has a sum":  {volume: "rows", was: []option{bind, summed}, is: []option{bind, summed}},
		"a database that is empty": {volume: "other", want: "runs again"},
	} {
		before := []swarm.ServiceSpec{db("rows"), specOf("job", "1", append(tt.was, job, after("db"))...)}
		p := plan(succeeded(1, before...), stateOf(before...), db(tt.volume), specOf("job", "1", append(tt.is, job, after("db"))...), specOf("web", "1", after("job")))
		if tt.warns != (len(p.Warnings) > 0) {
			t.Errorf("%s: warnings %q", name, p.Warnings)
		}
		changes := p.Changes["s_job"]
		if got := append([]api.StackChange{{}}, changes...); got[len(changes)].To != tt.want {
			t.Errorf("%s: got %v, want %q", name, changes, tt.want)
		}
	}
}

func TestPlan_CallsNoJobUnchangedBeforeItsImageIsKnown(t *testing.T) {
	migrate := specOf("job", "1", job, mounts(mount.Mount{Type: mount.TypeBind, Source: "/srv/migrations", Target: "/m"}))
	for _, unpinned := range []bool{false, true} {
		want := Wanted{Stack: "s", Services: []swarm.ServiceSpec{migrate, specOf("web", "1", after("job"))}, Unpinned: unpinned}
		if got := Plan(succeeded(1, migrate), want, stateOf(migrate)).Warnings; (len(got) == 0) != unpinned {
			t.Errorf("unpinned is %v: warnings %q", unpinned, got)
		}
	}
}

func TestRule9_TheSameDeployRunsTheJobsOfAReleaseThatWasRolledBack(t *testing.T) {
	one, two := specOf("job", "1", job), specOf("job", "2", job)
	now := stateOf(two)
	back := Plan(succeeded(2, two), Wanted{Stack: "s", BackTo: succeeded(1, one)}, now).Release
	now.put(one)
	now.setTasks("s_job")
	now.Services[0].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateRollbackCompleted}
	if again := plan(back, now, two).Release.Steps[0]; again.Skips || !again.Changes() {
		t.Error("the migration does not run again")
	}
	if plan(back, now, one).Release.Steps[0].Changes() {
		t.Error("the file of the release that runs changes its job")
	}
}

func TestPlan_ARollbackNeitherRunsASetupNorTakesAnUnfilledVolume(t *testing.T) {
	folder, volume := mount.Mount{Type: mount.TypeBind, Source: "/srv", Target: "/data"}, mount.Mount{Type: mount.TypeVolume, Source: "s_dir", Target: "/data"}
	first := succeeded(1, specOf("db", "1", mounts(folder)), specOf("setup", "1"))
	first.Step("s_setup").Completed = true
	second := []swarm.ServiceSpec{specOf("db", "1", mounts(volume)), specOf("setup", "2")}
	now := stateOf(second...)
	now.setTasks("s_setup", "complete")
	now.Unfilled = map[string]bool{"s_dir": true}
	if got := actions(Plan(succeeded(2, second...), Wanted{Stack: "s", BackTo: first}, now).Release); got != "update db, keep setup" {
		t.Errorf("got %s", got)
	}
}

func TestPlan_ARollbackEndsNoBackups(t *testing.T) {
	plain := mount.Mount{Type: mount.TypeVolume, Source: "s_rows", Target: "/data"}
	safe := plain
	safe.VolumeOptions = &mount.VolumeOptions{DriverConfig: &mount.Driver{Name: "skep", Options: map[string]string{"backup": "offsite"}}}
	for want, order := range map[string][2]mount.Mount{"keep db": {plain, safe}, "update db": {safe, plain}} {
		first, second := specOf("db", "1", mounts(order[0])), specOf("db", "1", mounts(order[1]))
		if got := actions(Plan(succeeded(2, second), Wanted{Stack: "s", BackTo: succeeded(1, first)}, stateOf(second)).Release); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestRule11_AWebServerInFrontOfAChangedApplicationCounts(t *testing.T) {
	for name, tt := range map[string]struct {
		response object.Response
		appPort  uint16
		counts   bool
	}{
		"it works":            {object.RespondsWell, 8000, true},
		"it fails already":    {object.RespondsWithError, 8000, false},
		"a database's client": {object.RespondsWell, 5432, false},
	} {
		front := specOf("front", "1", after("app"))
		now := stateOf(specOf("app", "1"), front)
		now.Tasks[0].Served.Ports, now.Tasks[1].Served.Response = []uint16{tt.appPort}, tt.response
		r := plan(succeeded(1, specOf("app", "1"), front), now, specOf("app", "2"), front).Release
		if counts := !r.Step("s_front").Bystander; counts != tt.counts {
			t.Errorf("%s: it counts: %t", name, counts)
		}
	}
}

func TestRule11_ASiteCountsForAnInternalServerWithoutDependsOn(t *testing.T) {
	for name, tt := range map[string]struct {
		ports   []uint16
		options []option
		counts  bool
	}{
		"an API":       {ports: []uint16{8000}, counts: true},
		"a worker":     {},
		"another site": {ports: []uint16{8000}, options: []option{withRoute}},
	} {
		site := specOf("site", "1")
		now := stateOf(specOf("other", "1", tt.options...), site)
		now.Tasks[0].Served.Ports, now.Tasks[1].Served.Response = tt.ports, object.RespondsWell
		r := plan(succeeded(1, specOf("other", "1", tt.options...), site), now, specOf("other", "2", tt.options...), site).Release
		if counts := !r.Step("s_site").Bystander; counts != tt.counts {
			t.Errorf("%s: the site counts: %t", name, counts)
		}
	}
}

package release

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/exec/filetree"
	"skep/store/labelspec"
	"skep/store/needs"
	"skep/store/object"
)

func TestRule8_ARunningMigrationIsNeverCut(t *testing.T) {
	needs.Slow(t)
	sameJob := []swarm.ServiceSpec{shop("3")[0], shop("2")[1], shop("2")[2]}
	for name, tt := range map[string]struct {
		want  Wanted
		tasks []string
		waits bool
	}{
		"a deploy":                 {want: Wanted{Services: shop("3")}, tasks: []string{"running"}, waits: true},
		"one of only the database": {want: Wanted{Services: sameJob}, tasks: []string{"running"}, waits: true},
		"one that prunes the job":  {want: Wanted{Services: shop("2")[:1], Prune: true}, tasks: []string{"running"}, waits: true},
		"a rollback":               {want: Wanted{BackTo: succeeded(1, shop("1")...)}, tasks: []string{"starting"}, waits: true},
		"--stop-jobs":              {want: Wanted{Services: shop("2"), StopJobs: true}, tasks: []string{"running"}},
		"a job that has not begun": {want: Wanted{Services: shop("3")}, tasks: []string{"ready held"}},
		"a job that keeps failing": {want: Wanted{Services: shop("3")}, tasks: []string{"failed", "ready"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeSwarm{State: stateOf(shop("2")...)}
			f.setTasks("s_migrate", tt.tasks...)
			f.Tasks[len(f.Tasks)-1].NodeID = "n1"
			tt.want.Stack = "s"
			r := Plan(succeeded(2, shop("2")...), tt.want, f.State).Release
			ctx, cancel := context.WithTimeout(t.Context(), long)
			defer cancel()
			_ = f.runner().Run(ctx, r)
			saysSo := slices.ContainsFunc(r.Steps, func(s object.ReleaseStep) bool { return strings.Contains(s.State, "--stop-jobs") && !s.Routine })
			if waits := len(f.sent) == 0 && r.Outcome == object.Deploying; waits != tt.waits || saysSo != tt.waits {
				t.Fatalf("%s: sent %q, and is %s: %+v", name, f.sent, r.Outcome, r.Steps)
			}
			f.setTasks("s_migrate", "complete")
			if f.run(t, Planned{Release: r}); r.Outcome != object.Succeeded || len(f.sent) == 0 {
				t.Errorf("%s: afterwards sent %q, and is %s", name, f.sent, r.Outcome)
			}
		})
	}
}

func TestRule8_OnlyAMigrationHoldsAFixBack(t *testing.T) {
	export := specOf("export", "1", job)
	for name, tt := range map[string]struct {
		harm  func(*State)
		waits bool
	}{
		"a job that nothing needs": {harm: func(s *State) { s.setTasks("s_export", "running") }},
		"an update that is stuck":  {harm: func(s *State) { s.setTasks("s_web", "old running", "starting not-serving") }},
		"a pre-deploy command":     {harm: func(s *State) { s.Tasks[1].PreDeploy = true }, waits: true},
	} {
		now := stateOf(export, specOf("web", "1"))
		tt.harm(&now)
		if _, due := now.evaluate(plan(nil, now, export, specOf("web", "2")).Release, time.Now()); (len(due) == 0) != tt.waits {
			t.Errorf("%s: %d steps are due", name, len(due))
		}
	}
}

func TestRule9_TheSameDeployResumesAPausedUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeSwarm{State: stateOf(specOf("web", "2"))}
		f.setTasks("s_web", "old running", "running")
		f.Services[0].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
		f.refuse = func(string) (bool, error) {
			f.Services[0].UpdateStatus = nil // as every update does
			return true, nil
		}
		for range 2 {
			if f.run(t, plan(f.saved, f.State, specOf("web", "2"))); len(f.sent) != 1 || f.saved.Outcome != object.Succeeded {
				t.Errorf("sent %q, and ended as %s", f.sent, f.saved.Outcome)
			}
		}
	})
}

func published(s *swarm.ServiceSpec) {
	s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{PublishedPort: 8080, TargetPort: 80}}}
}

func TestRule11_AReleaseIsJudgedByTheServicesThatItChanged(t *testing.T) {
	for _, tt := range []struct {
		side, web string
		options   []option
		want      object.Outcome
	}{
		{side: "ready held", web: "running", want: object.Succeeded},
		{side: "pending unplaceable", web: "running", want: object.Succeeded},
		{side: "preparing", web: "running", want: object.Succeeded},
		{side: "running", web: "complete", options: []option{neverRestarted}, want: object.Succeeded},
		{side: "running", web: "complete", options: []option{neverRestarted, published}, want: object.Failed},
		{side: "running", web: "complete", options: []option{neverRestarted, route}, want: object.Failed},
	} {
		synctest.Test(t, func(t *testing.T) {
			before := []swarm.ServiceSpec{specOf("side", "1"), specOf("web", "1", tt.options...)}
			f := &fakeSwarm{State: stateOf(before...), after: only("s_web", 0, tt.web)}
			f.setTasks("s_side", tt.side)
			if f.run(t, plan(succeeded(1, before...), f.State, before[0], specOf("web", "2", tt.options...))); f.saved.Outcome != tt.want {
				t.Errorf("%+v: ended as %s: %s", tt, f.saved.Outcome, f.saved.Error)
			}
		})
	}
}

func TestRule11_AServiceMustAnswerOnAPortUnlessItNeverHas(t *testing.T) {
	web := specOf("web", "1", published)
	deaf := stateOf(web)
	deaf.Tasks[0].Serving = object.ServesNoPorts
	first := plan(nil, State{}, web).Release
	first.Outcome = object.Failed
	for name, tt := range map[string]struct {
		r    *object.Release
		want condition
	}{
		"a new service":       {r: first, want: notServing},
		"its second attempt":  {r: plan(first, deaf, web).Release, want: notServing},
		"one that ran before": {r: plan(succeeded(1, web), deaf, web).Release, want: settled},
	} {
		if got := deaf.statusOf(tt.r, &tt.r.Steps[0]); got.condition != tt.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestRule12_PullPolicyKeepsAnImageUntilTheFileNamesAnother(t *testing.T) {
	filed := func(named, image string) *swarm.ServiceSpec {
		return new(specOf("db", image, func(s *swarm.ServiceSpec) { s.Labels[api.ImageLabel] = named }))
	}
	req := api.ReleaseRequest{KeepImages: []string{"s_db"}}
	for _, tt := range []struct{ runs, named, want string }{
		{runs: "db:7@sha256:aa", named: "db:7", want: "db:7@sha256:aa"},
		{runs: "db:7@sha256:aa", named: "db:8", want: "db:8"},
		{runs: "db:hotfix@sha256:bb", named: "db:7", want: "db:7"},
	} {
		spec := filed(tt.named, tt.named)
		if KeepsImage(req, filed("db:7", tt.runs), spec); imageOf(spec) != tt.want {
			t.Errorf("%+v: got %s", tt, imageOf(spec))
		}
	}
}

func TestRule13_AReleaseThatCrashesLaterIsNoWayBack(t *testing.T) {
	for name, tt := range map[string]struct {
		tasks   []string
		age, up time.Duration
		want    uint64
		inDoubt bool
	}{
		"it runs":                {tasks: []string{"running"}, want: 2},
		"it keeps crashing":      {tasks: []string{"failed", "failed", "running"}, want: 1},
		"it has crashed once":    {tasks: []string{"failed", "running"}, want: 2, inDoubt: true},
		"it crashes weeks later": {tasks: []string{"failed", "failed", "running"}, age: 500 * time.Hour, want: 2, inDoubt: true},
		"it has lost its peer":   {tasks: []string{"failed", "failed", "running"}, up: time.Minute, want: 2, inDoubt: true},
		"it has recovered":       {tasks: []string{"failed", "failed", "running"}, up: provenUptime, want: 2},
		"its node was restarted": {tasks: []string{"failed lost", "failed lost", "running"}, want: 2},
	} {
		now, second := stateOf(specOf("worker", "2")), succeeded(2, specOf("worker", "2"))
		now.setTasks("s_worker", tt.tasks...)
		for i := range now.Tasks {
			now.Tasks[i].Status.Timestamp = time.Unix(20, 0)
		}
		second.Ended = time.Unix(10, 0).Add(-tt.age)
		closed := Finalized(second, now, time.Unix(30, 0).Add(tt.up))
		later := State{History: []*object.Release{succeeded(1, specOf("worker", "1")), closed, succeeded(3, specOf("worker", "3"))}}
		if got, doubt := RollbackTarget(later); got.Number != tt.want || (doubt != "") != tt.inDoubt {
			t.Errorf("%s: release %d, doubt %q", name, got.Number, doubt)
		}
	}
}

func TestRule13_ARollbackAsksIfTheHistoryLacksVersions(t *testing.T) {
	now := stateOf(specOf("web", "4"))
	now.History = []*object.Release{succeeded(1, specOf("web", "1"))}
	for previous, want := range map[string]bool{"1": false, "3": true} {
		now.Services[0].PreviousSpec = new(specOf("web", previous))
		if _, got := RollbackTarget(now); (got != "") != want {
			t.Errorf("after version %s: %q", previous, got)
		}
	}
}

func replicas(n uint64) option {
	return func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} }
}

func maintenance(s *swarm.ServiceSpec) { s.Labels["skep.http.maintenance"] = "true" }

func TestRule14_ARollbackUndoesFilesAndNotOperations(t *testing.T) {
	type options = []option
	for name, tt := range map[string]struct {
		first, found, second, live, want options
	}{
		"scaling":                    {live: options{replicas(5)}, want: options{replicas(5)}},
		"a page":                     {live: options{maintenance}, want: options{maintenance}},
		"the file's replicas":        {first: options{replicas(2)}, second: options{replicas(0)}, live: options{replicas(0)}, want: options{replicas(2)}},
		"the file's page":            {second: options{maintenance}, live: options{maintenance}},
		"an earlier file's page":     {first: options{maintenance}},
		"what 1.0.0 has found there": {found: options{replicas(0), maintenance}},
	} {
		site := func(version string, more options) swarm.ServiceSpec {
			return specOf("web", version, append(more, route)...)
		}
		deploy := func(number uint64, spec swarm.ServiceSpec) *object.Release {
			r := succeeded(number, spec)
			r.Steps[0].Spec = &spec
			return r
		}
		now := stateOf(site("2", tt.live))
		now.History = []*object.Release{deploy(1, site("1", tt.first))}
		if tt.found != nil {
			found := deploy(2, site("1", tt.found))
			found.By, found.Role = "", ""
			now.History = append(now.History, found)
		}
		last := deploy(3, site("2", tt.second))
		now.History = append(now.History, last)
		got := Plan(last, Wanted{Stack: "s", BackTo: Previous(now.History, now)}, now).Release.Steps[0].Spec
		if changes := Differences(site("1", tt.want), *got); len(changes) > 0 {
			t.Errorf("%s: %v", name, changes)
		}
	}
}

func TestRule15_GoingBackDoesNotMakeItWorse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stack := func(version string) []swarm.ServiceSpec {
			return []swarm.ServiceSpec{specOf("db", version), specOf("web", version)}
		}
		f := &fakeSwarm{State: stateOf(stack("2")...)}
		f.History = []*object.Release{succeeded(1, stack("1")...), succeeded(2, stack("2")...)}
		f.after = func(service string, _ time.Duration) []string {
			if service == "s_db" && imageOf(&f.Service(service).Spec) == "1" {
				return []string{"failed", "failed", "failed", "ready"}
			}
			return nil
		}
		back := Plan(f.History[1], Wanted{Stack: "s", BackTo: f.History[0]}, f.State)
		back.Release.Number, back.Release.Role = 3, "admin"
		f.run(t, back)
		db, web := imageOf(&f.Service("s_db").Spec), imageOf(&f.Service("s_web").Spec)
		if db != "2" || web != "1" || f.saved.Outcome != object.Failed || !strings.Contains(f.saved.Error, "s_db does not start in its old version") {
			t.Errorf("db has %s, web has %s, and the rollback is %s: %s", db, web, f.saved.Outcome, f.saved.Error)
		}
	})
}

func TestRule11_AnotherClientDoesNotEndSafeUpdates(t *testing.T) {
	first := plan(nil, State{}, specOf("web", "1", route))
	for name, stored := range map[string]map[string]object.UpdateDefaults{"stored": first.Updates, "read from the release": nil} {
		now := stateOf(specOf("web", "1", route))
		now.Updates = stored
		sent := specOf("web", "2", route)
		KeepSafeUpdates(first.Release, now, &sent)
		planned := plan(first.Release, now, specOf("web", "3", route)).Release.Steps[0].Spec
		if want := (object.UpdateDefaults{StartFirst: true, RollBack: true}); settingsOf(&sent) != want || settingsOf(planned) != want {
			t.Errorf("%s: Docker's API gets %+v, and a deploy %+v", name, sent.UpdateConfig, planned.UpdateConfig)
		}
	}
}

func TestRule6_AServiceOutsideTheFileDoesNotTakeAFolderBack(t *testing.T) {
	before := []swarm.ServiceSpec{specOf("db", "1"), specOf("web", "1", code("1")), specOf("worker", "1", code("1"))}
	now, web := stateOf(before...), specOf("web", "1", code("2"))
	r := plan(succeeded(1, before...), now, web).Release
	if got := actions(r); got != "leave db, update web, update worker" || !sameSpec(*r.Step("s_worker").Spec, specOf("worker", "1", code("2"))) {
		t.Fatalf("got %s", got)
	}
	for _, spec := range r.Specs() {
		now.put(*spec)
	}
	if again := plan(r, now, web).Release; !Repeats(r, again) || !allSent(again) {
		t.Errorf("the same deploy again: %s", actions(again))
	}
}

func TestRule15_ARollbackThatFailsLeavesNoLessRunning(t *testing.T) {
	old := specOf("web", "1", published)
	for name, newer := range map[string][]swarm.ServiceSpec{
		"a service was added":   {specOf("web", "2", published), specOf("worker", "2")},
		"a service was renamed": {specOf("site", "2", published)},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeSwarm{State: stateOf(newer...)}
			f.History = []*object.Release{succeeded(1, old), succeeded(2, newer...)}
			f.after = func(service string, _ time.Duration) []string {
				if live := f.Service(service); live != nil && imageOf(&live.Spec) == "1" {
					return []string{"failed", "failed", "failed", "ready"}
				}
				return nil
			}
			back := Plan(f.History[1], Wanted{Stack: "s", BackTo: f.History[0]}, f.State)
			back.Release.Number, back.Release.Role = 3, "admin"
			f.run(t, back)
			if changes := ByHand(f.History[1], f.State); len(changes) > 0 || f.saved.Outcome != object.Failed {
				t.Errorf("%s: sent %q, ended as %s, and has changed %+v", name, f.sent, f.saved.Outcome, changes)
			}
		})
	}
}

func TestRule13_ARollbackAsksAfterOneWhoseTargetDoesNotRun(t *testing.T) {
	now, back := stateOf(specOf("web", "2")), succeeded(4, specOf("web", "2"))
	now.setTasks("s_web", "failed", "ready")
	back.Origin, back.Outcome, back.Steps[0].Fails = 2, object.Failed, true
	now.History = []*object.Release{succeeded(1, specOf("web", "1")), succeeded(2, specOf("web", "2")), back}
	if _, doubt := RollbackTarget(now); doubt == "" {
		t.Error("it would return to the same release again")
	}
}

// code makes a service carry a version of a folder.
func code(version string) option {
	return func(s *swarm.ServiceSpec) {
		c, target := s.TaskTemplate.ContainerSpec, filetree.PartTarget(filetree.VersionTarget("s_dir"), 0)
		c.Labels = map[string]string{labelspec.Versions: "s_dir=" + strings.Repeat(version, 32)}
		c.Secrets = []*swarm.SecretReference{{SecretID: version, SecretName: "part" + version, File: &swarm.SecretReferenceFileTarget{Name: target}}}
	}
}

func TestRule13_ARollbackBringsNoEditsThatWereWithheld(t *testing.T) {
	now := stateOf(specOf("web", "3", code("3")))
	for i, version := range []string{"1", "2", "3"} {
		now.History = append(now.History, succeeded(uint64(i+1), specOf("web", version, code(version))))
	}
	now.History[1].Unarrived = []string{"s_dir"}
	got := Plan(now.History[2], Wanted{Stack: "s", BackTo: now.History[1]}, now).Release.Steps[0].Spec
	if changes := Differences(specOf("web", "2", code("1")), *got); len(changes) > 0 {
		t.Errorf("it differs from what ran: %v", changes)
	}
}

func TestRule9_AJobWhoseNodeHasDiedFailsAndRunsAgain(t *testing.T) {
	migrate := specOf("migrate", "1", job)
	now, r := stateOf(migrate), succeeded(1, migrate)
	now.setTasks("s_migrate", "running")
	now.Tasks[0].DesiredState = swarm.TaskStateShutdown
	if got := now.statusOf(r, &r.Steps[0]); got.condition != failed || !strings.Contains(got.state, "was interrupted") {
		t.Errorf("it is %+v", got)
	}
	if step := plan(r, now, migrate).Release.Steps[0]; !step.Changes() || step.Skips {
		t.Errorf("the same deploy has the step %+v", step)
	}
}

func TestRule10_AFolderWaitsForItsMigration(t *testing.T) {
	stack := func(version string) []swarm.ServiceSpec {
		return []swarm.ServiceSpec{
			specOf("a-worker", "1", code(version)), specOf("db", "1", code(version)),
			specOf("cron", "1", job, code(version), func(s *swarm.ServiceSpec) { s.Labels[labelspec.Cron] = "@daily" }),
			specOf("migrate", "1", job, after("db"), code(version)), specOf("web", "1", after("migrate"), code(version)),
		}
	}
	for result, want := range map[string]string{"complete": "db migrate a-worker cron web", "failed": "db migrate"} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeSwarm{State: stateOf(stack("1")...), after: only("s_migrate", 0, result)}
			if f.run(t, plan(nil, f.State, stack("2")...)); strings.Join(f.sent, " ") != want {
				t.Errorf("%s: sent %q", result, f.sent)
			}
		})
	}
}

func TestRule13_APruneIsADeployOfItsOwn(t *testing.T) {
	web, worker := specOf("web", "2"), specOf("worker", "1")
	history := []*object.Release{succeeded(1, specOf("web", "1"), worker), plan(nil, stateOf(web, worker), web).Release, prune(stateOf(web, worker), web).Release}
	for i, r := range history {
		r.Number, r.Outcome = uint64(i+1), object.Succeeded
	}
	if got := Previous(history, stateOf(web)); got.Number != 2 {
		t.Errorf("a rollback returns to release %d", got.Number)
	}
}

func TestRule6_WhatRunsOnceNeitherLeadsNorFollowsAFolder(t *testing.T) {
	for _, once := range []func(*swarm.ServiceSpec){job, neverRestarted} {
		before := []swarm.ServiceSpec{specOf("seed", "1", once, code("1")), specOf("web", "1", code("1"))}
		for want, spec := range map[string]swarm.ServiceSpec{
			"leave web, update seed": specOf("seed", "1", once, code("2")),
			"leave seed, update web": specOf("web", "1", code("2")),
		} {
			if got := actions(plan(succeeded(1, before...), stateOf(before...), spec).Release); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	}
}

func TestRule10_AFolderWaitsForAPreDeployCommand(t *testing.T) {
	preDeploy := func(s *swarm.ServiceSpec) { s.Labels[labelspec.PreDeploy] = "migrate" }
	stack := func(version string) []swarm.ServiceSpec {
		return []swarm.ServiceSpec{
			specOf("a-worker", "1", code(version)), specOf("db", "1", code(version)),
			specOf("web", "1", preDeploy, after("db"), code(version)),
		}
	}
	for result, want := range map[string]string{"running": "db web a-worker", "failed": "db web"} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeSwarm{State: stateOf(stack("1")...), after: only("s_web", 0, result)}
			if f.run(t, plan(nil, f.State, stack("2")...)); strings.Join(f.sent, " ") != want {
				t.Errorf("%s: sent %q", result, f.sent)
			}
		})
	}
}

func TestRule8_AServiceThatHasEndedBeforeIsAMigration(t *testing.T) {
	stack := func(version string) []swarm.ServiceSpec {
		return []swarm.ServiceSpec{specOf("migrate", version, neverRestarted), specOf("web", version, after("migrate"))}
	}
	for lastEnd, want := range map[string]string{"complete": "s_migrate", "shutdown": ""} {
		now := stateOf(stack("2")...)
		now.setTasks("s_migrate", lastEnd, "running")
		if got := now.awaitedMigration(plan(nil, now, stack("3")...).Release, time.Now()); got != want {
			t.Errorf("after a task that is %s, the release waits for %q", lastEnd, got)
		}
	}
	now := stateOf(stack("3")...)
	now.setTasks("s_migrate", "complete")
	now.History = []*object.Release{succeeded(1, stack("1")...), succeeded(2, stack("2")...), succeeded(3, stack("3")...)}
	now.History[0].Step("s_migrate").Completed = true // the second run has outlasted its release
	back := Plan(now.History[2], Wanted{Stack: "s", BackTo: now.History[1]}, now).Release
	if got := actions(back); got != "keep migrate, update web" {
		t.Errorf("the rollback: %s", got)
	}
}

func TestRule11_ASiteIsWatchedForAsLongAsItIsJudged(t *testing.T) {
	route := func(s *swarm.ServiceSpec) {
		s.Labels["skep.http.host"], s.Labels["skep.http.port"] = "shop.example", "80"
	}
	older := *plan(nil, stateOf(), specOf("web", "1", route)).Release.Step("s_web").Spec
	older.UpdateConfig.Monitor = 0
	for version, want := range map[string]time.Duration{"1": 0, "2": stableTime} {
		if got := plan(nil, stateOf(older), specOf("web", version, route)).Release.Step("s_web").Spec.UpdateConfig.Monitor; got != want {
			t.Errorf("version %s is watched for %v, want %v", version, got, want)
		}
	}
}

func TestRule11_AServiceThatCrashedBeforeTheReleaseGetsAWarning(t *testing.T) {
	before := []swarm.ServiceSpec{specOf("web", "1"), specOf("worker", "1")}
	now := stateOf(before...)
	now.setTasks("s_worker", "failed", "failed", "failed", "ready")
	r := plan(succeeded(1, before...), now, specOf("web", "2"), before[1]).Release
	if got := now.statusOf(r, r.Step("s_worker")); got.condition != failing {
		t.Errorf("the worker is %q", got.state)
	}
}

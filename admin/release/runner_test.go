package release

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/needs"
	"skep/store/object"
	"skep/store/object/ready"
)

// long is longer than all limits of a verdict.
const long = 2 * stuckTime

// fakeSwarm takes the requests of a runner in simulated time.
type fakeSwarm struct {
	State
	began time.Time
	sent  []string
	// after says what becomes of a service's tasks at some time after its request.
	after func(service string, since time.Duration) []string
	// refuse returns the error for a request that the swarm has or has not taken.
	refuse func(service string) (isTaken bool, err error)
	sentAt map[string]time.Time
	saved  *object.Release
}

func (f *fakeSwarm) runner() *Runner {
	f.began, f.sentAt = time.Now(), map[string]time.Time{}
	return &Runner{
		Look: func(context.Context) (State, error) {
			for service, at := range f.sentAt {
				if f.after != nil && f.after(service, time.Since(at)) != nil {
					f.setTasks(service, f.after(service, time.Since(at))...)
				}
			}
			return object.Copy(f.State), nil
		},
		Send: func(_ context.Context, step *object.ReleaseStep, _ State) (err error) {
			isTaken := true
			if f.refuse != nil {
				isTaken, err = f.refuse(step.Name)
			}
			if step.Action == object.StepRemove {
				f.Services = slices.DeleteFunc(f.Services, func(s swarm.Service) bool { return s.Spec.Name == step.Name })
				f.sent = append(f.sent, "-"+strings.TrimPrefix(step.Name, "s_"))
			} else if isTaken {
				f.put(*step.Spec)
				f.sent, f.sentAt[step.Name] = append(f.sent, strings.TrimPrefix(step.Name, "s_")), time.Now()
			}
			return err
		},
		Save: func(_ context.Context, r *object.Release) error {
			f.saved = object.Copy(r)
			return nil
		},
	}
}

func shop(version string, more ...option) []swarm.ServiceSpec {
	return []swarm.ServiceSpec{specOf("db", "db:"+version, more...), specOf("migrate", version, job, after("db")), specOf("app", version, after("migrate"))}
}

// only gives one service some tasks for a time, or for ever if that is 0.
func only(service string, lasting time.Duration, tasks ...string) func(string, time.Duration) []string {
	return func(s string, since time.Duration) []string {
		switch {
		case s != service:
			return nil
		case lasting == 0 || since < lasting:
			return tasks
		case s == "s_migrate":
			return []string{"complete"}
		}
		return []string{"running"}
	}
}

func TestRun_SendsEachStepOnceAndInOrder(t *testing.T) {
	for name, tt := range map[string]struct {
		swarm          fakeSwarm
		more           []option
		sent, why      string
		outcome        object.Outcome
		least, longest time.Duration
	}{
		"all is well":      {sent: "db migrate app", outcome: object.Succeeded, least: stableTime, longest: stableTime + time.Second},
		"a long migration": {swarm: fakeSwarm{after: only("s_migrate", long, "running")}, sent: "db migrate app", outcome: object.Succeeded, least: long, longest: 2 * long},
		"a failed migration": {
			swarm: fakeSwarm{after: only("s_migrate", 0, "failed")},
			sent:  "db migrate", outcome: object.Failed, why: "service s_migrate: failed", longest: time.Second,
		},
		"a database that keeps failing": {
			swarm: fakeSwarm{after: only("s_db", 0, "failed", "failed", "failed", "ready")},
			sent:  "db", outcome: object.Failed, why: "service s_db: keeps failing", least: failureGrace, longest: failureGrace + time.Second,
		},
		"a database that fails at first": {
			swarm: fakeSwarm{after: only("s_db", failureGrace/2, "failed", "failed", "failed", "ready")},
			sent:  "db migrate app", outcome: object.Succeeded, least: failureGrace / 2, longest: failureGrace,
		},
		"a server that never listens": {
			swarm: fakeSwarm{after: only("s_app", 0, "old running", "starting not-serving")},
			sent:  "db migrate app", outcome: object.Failed, why: "service s_app: does not serve", least: ready.DefaultLimit, longest: ready.DefaultLimit + time.Second,
		},
		"a migration in the entrypoint": {
			swarm: fakeSwarm{after: only("s_app", 9*time.Minute, "starting not-serving")},
			sent:  "db migrate app", outcome: object.Succeeded, least: 9 * time.Minute, longest: ready.DefaultLimit,
		},
		"a server that never listens, with a limit": {
			swarm: fakeSwarm{after: only("s_db", 0, "old running", "starting not-serving")},
			more:  []option{func(s *swarm.ServiceSpec) { s.UpdateConfig = &swarm.UpdateConfig{Monitor: 2 * time.Minute} }},
			sent:  "db", outcome: object.Failed, why: "service s_db: does not serve", least: 2 * time.Minute, longest: 3 * time.Minute,
		},
		"a wait for a service that never comes": {
			swarm: fakeSwarm{after: only("s_app", 0, "old running", "ready held")},
			sent:  "db migrate app", outcome: object.Failed, why: "service s_app: error of t1", least: stuckTime, longest: stuckTime + time.Second,
		},
		"no node for the database": {
			more:    []option{constraint("node.hostname==n9")},
			outcome: object.Failed, why: "service s_db: waits for a node", least: failureGrace, longest: failureGrace + time.Second,
		},
		"replies that are lost": {
			swarm: fakeSwarm{refuse: func(string) (bool, error) { return true, errors.New("no leader") }},
			sent:  "db migrate app", outcome: object.Succeeded, longest: failureGrace,
		},
		"a refusal": {
			swarm: fakeSwarm{refuse: func(s string) (bool, error) {
				if s == "s_migrate" {
					return false, errdefs.ErrPermissionDenied
				}
				return true, nil
			}},
			sent: "db", outcome: object.Failed, why: "service s_migrate: refused: permission denied", longest: rejectionGrace + time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &tt.swarm
				f.State = stateOf(shop("1")...)
				if err := f.runner().Run(t.Context(), plan(nil, f.State, shop("2", tt.more...)...).Release); err != nil {
					t.Fatal(err)
				}
				if sent := strings.Join(f.sent, " "); sent != tt.sent || f.saved.Outcome != tt.outcome || !strings.HasPrefix(f.saved.Error, tt.why) {
					t.Errorf("sent %q, and ended as %s: %s", sent, f.saved.Outcome, f.saved.Error)
				}
				if took := time.Since(f.began); took < tt.least || took > tt.longest {
					t.Errorf("took %v", took)
				}
			})
		})
	}
}

// A leader may be lost between a request and the record of it, at any step.
func TestRun_GoesOnWhereAnotherRunnerWasLost(t *testing.T) {
	for lostAt := 1; lostAt <= 3; lostAt++ {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeSwarm{State: stateOf(shop("1")...)}
			f.saved = plan(nil, f.State, shop("2")...).Release
			first, save := f.runner(), f.runner().Save
			first.Save = func(ctx context.Context, r *object.Release) error {
				if len(f.sent) == lostAt {
					return errors.New("not the leader")
				}
				return save(ctx, r)
			}
			if first.Run(t.Context(), object.Copy(f.saved)) == nil {
				t.Fatal("the first runner was not lost")
			}
			if err := f.runner().Run(t.Context(), object.Copy(f.saved)); err != nil {
				t.Fatal(err)
			}
			if sent := strings.Join(f.sent, " "); sent != "db migrate app" || f.saved.Outcome != object.Succeeded {
				t.Errorf("lost at step %d: sent %q, and ended as %s", lostAt, sent, f.saved.Outcome)
			}
		})
	}
}

func TestRun_JudgesAnUnchangedStackAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeSwarm{State: stateOf(shop("1")...)}
		last := succeeded(1, shop("1")...)
		for _, want := range []object.Outcome{object.Succeeded, object.Failed} {
			f.run(t, plan(last, f.State, shop("1")...))
			if len(f.sent) > 0 || f.saved.Outcome != want || time.Since(f.began) > 0 {
				t.Errorf("sent %q, and ended as %s after %v", f.sent, f.saved.Outcome, time.Since(f.began))
			}
			last.Outcome = object.Failed
			f.setTasks("s_app", "failed")
			f.Tasks[len(f.Tasks)-1].Spec.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
		}
	})
}

func (f *fakeSwarm) run(t *testing.T, p Planned) {
	t.Helper()
	if err := f.runner().Run(t.Context(), p.Release); err != nil {
		t.Fatal(err)
	}
}

func neverRestarted(s *swarm.ServiceSpec) {
	s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
}

func TestRun_NamesABystanderAndSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		report := specOf("report", "1", neverRestarted)
		f := &fakeSwarm{State: stateOf(report, specOf("web", "1"))}
		f.setTasks("s_report", "failed")
		f.run(t, plan(succeeded(1, report, specOf("web", "1")), f.State, report, specOf("web", "2")))
		if f.saved.Outcome != object.Succeeded || !strings.HasPrefix(f.saved.Error, "service s_report: failed") {
			t.Errorf("ended as %s: %s", f.saved.Outcome, f.saved.Error)
		}
	})
}

func TestRun_LetsAMigrationEndBeforeItFails(t *testing.T) {
	needs.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		f := &fakeSwarm{State: stateOf(shop("1")...), after: func(service string, since time.Duration) []string {
			return append(only("s_migrate", long, "running")(service, since), only("s_side", 0, "failed")(service, since)...)
		}}
		f.run(t, plan(nil, f.State, append(shop("2"), specOf("side", "1", neverRestarted))...))
		if f.saved.Outcome != object.Failed || strings.Join(f.sent, " ") != "db side" {
			t.Errorf("before the migration: sent %q, and ended as %s", f.sent, f.saved.Outcome)
		}
		f.State, f.sent = stateOf(shop("1")...), nil
		f.run(t, plan(nil, f.State, shop("1")[0], shop("2")[1], shop("2")[2], specOf("side", "1", neverRestarted)))
		if took := time.Since(f.began); f.saved.Outcome != object.Failed || strings.Join(f.sent, " ") != "migrate side" || took < long {
			t.Errorf("during it: sent %q, and ended as %s after %v", f.sent, f.saved.Outcome, took)
		}
	})
}

func TestRule8_AnAtomicReleaseLetsAnEntrypointFinishBeforeItFails(t *testing.T) {
	needs.Slow(t)
	const migration = time.Minute
	for _, task := range []string{"starting", "starting not-serving"} {
		synctest.Test(t, func(t *testing.T) {
			services := func(version string) []swarm.ServiceSpec {
				return []swarm.ServiceSpec{specOf("web", version), specOf("worker", version, neverRestarted)}
			}
			f := &fakeSwarm{State: stateOf(services("1")...), after: func(service string, since time.Duration) []string {
				return append(only("s_web", migration, task)(service, since), only("s_worker", 0, "failed")(service, since)...)
			}}
			planned := plan(nil, f.State, services("2")...)
			planned.Release.Atomic = true
			f.run(t, planned)
			if took := time.Since(f.began); f.saved.Outcome != object.Failed || took < migration || took > 2*migration {
				t.Errorf("with a task that is %s: ended as %s after %v", task, f.saved.Outcome, took)
			}
		})
	}
}

func TestRun_WaitsForTheMigrationOfAnEarlierRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeSwarm{State: stateOf(shop("1")...), after: only("s_migrate", 0, "running")}
		f.setTasks("s_migrate", "running")
		ctx, cancel := context.WithTimeout(t.Context(), long)
		defer cancel()
		err := f.runner().Run(ctx, plan(nil, f.State, shop("1")[0], shop("1")[1], shop("2")[2]).Release)
		if !errors.Is(err, context.DeadlineExceeded) || len(f.sent) > 0 {
			t.Errorf("sent %q, and ended with %v", f.sent, err)
		}
	})
}

func TestRule8_TheNextReleaseWaitsForAMigrationInAnEntrypoint(t *testing.T) {
	needs.Slow(t)
	const notListening = object.NotServing + "does not listen on port 80 yet"
	for name, tt := range map[string]struct {
		err       string
		stopsJobs bool
		want      time.Duration
	}{
		"it may be migrating":   {err: notListening + object.MayMigrate, want: ready.DefaultLimit},
		"the user ends that":    {err: notListening + object.MayMigrate, stopsJobs: true},
		"it is stuck otherwise": {err: notListening},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeSwarm{State: stateOf(specOf("web", "2"))}
			f.setTasks("s_web", "starting not-serving")
			f.Tasks[0].Status.Err = tt.err
			f.Tasks[0].Status.Timestamp = time.Now()
			planned := plan(nil, f.State, specOf("web", "3"))
			planned.Release.StopsJobs = tt.stopsJobs
			f.run(t, planned)
			if waited := f.sentAt["s_web"].Sub(f.began).Round(time.Second); waited != tt.want {
				t.Errorf("%s: waited %v, want %v", name, waited, tt.want)
			}
		})
	}
}

// lookWith returns a runner whose looks show the tasks of a service as change leaves them.
func (f *fakeSwarm) lookWith(service string, change func(*Task)) *Runner {
	runner := f.runner()
	look := runner.Look
	runner.Look = func(ctx context.Context) (State, error) {
		state, err := look(ctx)
		for i := range state.Tasks {
			if state.Tasks[i].ServiceID == service {
				change(&state.Tasks[i])
			}
		}
		return state, err
	}
	return runner
}

func TestRun_AServiceMayFailUntilItsDatabaseListens(t *testing.T) {
	needs.Slow(t)
	const setup = 2 * time.Minute
	for name, tt := range map[string]struct {
		options []option
		want    object.Outcome
	}{
		"it depends on the database": {options: []option{after("db")}, want: object.Succeeded},
		"it does not":                {want: object.Failed},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeSwarm{State: stateOf(), after: only("s_web", setup, "failed", "failed", "failed", "ready")}
			runner := f.lookWith("s_db", func(db *Task) {
				db.Status.Timestamp = f.began
				db.Served.IsClosed = time.Since(f.began) < setup
			})
			err := runner.Run(t.Context(), plan(nil, f.State, specOf("db", "1"), specOf("web", "1", tt.options...)).Release)
			if err != nil || f.saved.Outcome != tt.want {
				t.Errorf("%s: ended as %s: %v", name, f.saved.Outcome, err)
			}
		})
	}
}

func TestRule11_AFirstReleaseOfServerErrorsFails(t *testing.T) {
	for response, want := range map[object.Response]object.Outcome{
		object.RespondsWell: object.Succeeded, object.RespondsUnavailable: object.Failed, object.RespondsBadGateway: object.Failed, object.RespondsWithError: object.Failed,
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeSwarm{State: stateOf()}
			runner := f.lookWith("s_web", func(web *Task) {
				web.Served.Response = response
				web.Status.Err = ""
			})
			err := runner.Run(t.Context(), plan(nil, f.State, specOf("web", "1")).Release)
			if err != nil || f.saved.Outcome != want || strings.Contains(f.saved.Error, "server error") != (want == object.Failed) {
				t.Errorf("with response %d: ended as %s, %v: %s", response, f.saved.Outcome, err, f.saved.Error)
			}
		})
	}
}

func TestRule15_OneCrashDoesNotFailTheUpgradeOfADataStore(t *testing.T) {
	const upgrade = 20 * time.Second
	synctest.Test(t, func(t *testing.T) {
		specs := func(version string) []swarm.ServiceSpec {
			return []swarm.ServiceSpec{specOf("app", version), specOf("db", "db:"+version)} // without depends_on
		}
		f := &fakeSwarm{State: stateOf(specs("1")...)}
		f.DataStores = []string{"s_db"}
		f.after = func(service string, since time.Duration) []string {
			if service != "s_db" || len(f.sent) > 1 {
				return nil
			}
			f.Service("s_db").UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
			if since < upgrade {
				return []string{"failed", "starting"}
			}
			return []string{"failed", "running"}
		}
		f.refuse = func(service string) (bool, error) {
			f.Service(service).UpdateStatus = nil
			return true, nil
		}
		runner := f.runner()
		if err := runner.Run(t.Context(), plan(nil, f.State, specs("2")...).Release); err != nil {
			t.Fatal(err)
		}
		waited := f.sentAt["s_app"].Sub(f.began)
		if f.saved.Outcome != object.Succeeded || waited < upgrade || f.Service("s_db").UpdateStatus != nil {
			t.Errorf("sent %q, the application after %v, and ended as %s: %s", f.sent, waited, f.saved.Outcome, f.saved.Error)
		}
	})
}

func TestRule11_AShorterMonitorCountsOnlyForAWatchedRelease(t *testing.T) {
	short := func(s *swarm.ServiceSpec) { s.UpdateConfig = &swarm.UpdateConfig{Monitor: time.Second} }
	for name, tt := range map[string]struct {
		specs    []swarm.ServiceSpec
		isAtomic bool
		want     time.Duration
	}{
		"all services":   {[]swarm.ServiceSpec{specOf("a", "1", short), specOf("job", "1", job)}, true, time.Second},
		"one of two":     {[]swarm.ServiceSpec{specOf("a", "1", short), specOf("b", "1")}, true, stableTime},
		"--atomic=false": {[]swarm.ServiceSpec{specOf("a", "1", short)}, false, stableTime},
	} {
		r := plan(nil, State{}, tt.specs...).Release
		r.Atomic = tt.isAtomic
		if got := monitorOf(r); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

func TestRule11_AFirstReleaseOfErrorsFailsWithinAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeSwarm{State: stateOf()}
		runner := f.runner()
		look := runner.Look
		runner.Look = func(ctx context.Context) (State, error) {
			for i := range f.Tasks {
				f.Tasks[i].Served.Response = object.RespondsWithError
			}
			return look(ctx)
		}
		if err := runner.Run(t.Context(), plan(nil, f.State, specOf("web", "1", withRoute)).Release); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(f.began); f.saved.Outcome != object.Failed || took > errorLimit+time.Second {
			t.Errorf("it ended as %s after %v", f.saved.Outcome, took)
		}
	})
}

func TestRule11_AWorkerMayExitByDesign(t *testing.T) {
	for ran, want := range map[time.Duration]object.Outcome{3 * time.Second: object.Succeeded, time.Millisecond: object.Failed} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeSwarm{State: stateOf(specOf("worker", "1")), after: only("s_worker", 0, "complete", "complete", "complete", "ready")}
			runner := f.runner()
			look := runner.Look
			runner.Look = func(ctx context.Context) (State, error) {
				state, err := look(ctx)
				for i := range state.Tasks {
					state.Tasks[i].RunningSince, state.Tasks[i].Status.Timestamp = time.Now().Add(-ran), time.Now()
				}
				return state, err
			}
			if err := runner.Run(t.Context(), plan(nil, f.State, specOf("worker", "2")).Release); err != nil {
				t.Fatal(err)
			}
			later := time.Now().Add(time.Minute)
			state, _ := runner.Look(t.Context())
			if got := Finalized(f.saved, state, later).Outcome; got != want {
				t.Errorf("after runs of %v: got %s, want %s", ran, got, want)
			}
		})
	}
}

func TestRule10_NothingIsUpdatedWhileItsDatabaseKeepsCrashing(t *testing.T) {
	for name, app := range map[string][]option{"with depends_on": {after("db")}, "without": nil} {
		synctest.Test(t, func(t *testing.T) {
			specs := func(version string) []swarm.ServiceSpec {
				return []swarm.ServiceSpec{specOf("db", "db:"+version), specOf("app", version, app...)}
			}
			f := &fakeSwarm{State: stateOf(specs("1")...)}
			f.DataStores = []string{"s_db"}
			f.after = func(_ string, since time.Duration) []string {
				crashes := slices.Repeat([]string{"failed"}, 1+int(since/(5*time.Second)))
				if since%(5*time.Second) > 4*time.Second {
					return append(crashes, "running") // for a moment after each restart
				}
				return append(crashes, "ready")
			}
			runner := f.lookWith("s_db", func(db *Task) { db.RunningSince = time.Now() })
			err := runner.Run(t.Context(), plan(nil, f.State, specs("2")...).Release)
			if err != nil || f.saved.Outcome != object.Failed || slices.Contains(f.sent, "app") {
				t.Errorf("%s: sent %q, and ended as %s, %v", name, f.sent, f.saved.Outcome, err)
			}
		})
	}
}

func TestRule11_AFrontWaitsLongOnlyForAnApplicationThatDoesNotListenYet(t *testing.T) {
	r := succeeded(2, specOf("app", "2"), specOf("front", "1", withRoute, after("app")))
	step := r.Step("s_front")
	state := stateOf(*step.Spec, specOf("app", "2"))
	step.Action, r.Step("s_app").Action = object.StepKeep, object.StepUpdate
	state.Tasks[0].Served.Response = object.RespondsBadGateway
	if got := state.statusOf(r, step).limit(step); got != ready.DefaultLimit {
		t.Errorf("while the application may be migrating, it has %v", got)
	}
	state.Tasks[1].Served.Ports = []uint16{8000}
	if got := state.statusOf(r, step).limit(step); got != errorLimit {
		t.Errorf("once the application listens, it has %v", got)
	}
}

func TestRule15_AFailedRollbackReturnsOnlyToAReleaseThatHasWorked(t *testing.T) {
	for hasWorked, want := range map[bool]string{true: "2", false: "1"} {
		state := State{History: []*object.Release{succeeded(1, specOf("web", "1")), succeeded(2, specOf("web", "2"))}}
		failed := state.History[1]
		failed.Outcome, failed.Steps[0].Fails, failed.Steps[0].Routine = object.Failed, true, hasWorked
		if got := imageOf(state.ranBefore(&object.Release{Number: 3}, "s_web").Spec); got != want {
			t.Errorf("it returns to version %s, not %s", got, want)
		}
	}
}

func TestRule15_ADataStoreWithItsOldImageFailsAtItsFirstCrash(t *testing.T) {
	r := succeeded(2, specOf("db", "db:1", constraint("node.hostname==n1")))
	state := stateOf(*r.Steps[0].Spec)
	state.DataStores = []string{"s_db"}
	state.setTasks("s_db", "failed", "starting")
	state.Services[0].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
	for before, want := range map[string]condition{"db:1": failed, "db:0": starting} {
		state.Services[0].PreviousSpec = new(specOf("db", before))
		if got := state.statusOf(r, &r.Steps[0]); got.condition != want {
			t.Errorf("after %s it %s", before, got.state)
		}
	}
}

func TestRule13_ARollbackDoesNotReturnToANodeThatWasGivenUp(t *testing.T) {
	state := stateOf(specOf("web", "2", constraint("node.id==new")))
	state.Nodes[0].ID = "old"
	for availability, want := range map[swarm.NodeAvailability]string{swarm.NodeAvailabilityActive: "node.id==old", swarm.NodeAvailabilityDrain: "node.id==new"} {
		state.Nodes[0].Spec.Availability = availability
		got := state.withUserChanges(nil, specOf("web", "1", constraint("node.id==old"))).TaskTemplate.Placement.Constraints
		if !slices.Equal(got, []string{want}) {
			t.Errorf("%s: got %q", availability, got)
		}
	}
}

package release

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

// behaviour says what a task of some age does at some time after the release: "ok", "500", "hang", "crash" or "exit".
type behaviour func(age, at time.Duration) string

func always(what string) behaviour { return func(_, _ time.Duration) string { return what } }

func fromAge(limit time.Duration, what string) behaviour {
	return func(age, _ time.Duration) string {
		if age >= limit {
			return what
		}
		return "ok"
	}
}

func during(from, until time.Duration, what string) behaviour {
	return func(_, at time.Duration) string {
		if at >= from && at < until {
			return what
		}
		return "ok"
	}
}

// slot runs the tasks of one replica in simulated time.
type slot struct {
	service  string
	does     behaviour
	restarts bool
	tasks    []Task
}

func (s *slot) advance(released time.Time) {
	const restartDelay = 5 * time.Second
	now := time.Now()
	if n := len(s.tasks); n == 0 || s.restarts && object.Ended(s.tasks[n-1].Status.State) {
		t := Task{UpToDate: true}
		t.ID, t.ServiceID, t.Slot, t.CreatedAt, t.DesiredState = fmt.Sprint(s.service, n), s.service, 1, now, swarm.TaskStateRunning
		t.Status.State, t.Version.Index = swarm.TaskStateReady, 1
		s.tasks = append(s.tasks, t)
	}
	t := &s.tasks[len(s.tasks)-1]
	if t.Status.State == swarm.TaskStateReady && (len(s.tasks) == 1 || now.Sub(t.CreatedAt) >= restartDelay) {
		t.Status, t.RunningSince = swarm.TaskStatus{State: swarm.TaskStateRunning, Timestamp: now}, now
		return
	}
	if !t.runs() {
		return
	}
	switch what := s.does(now.Sub(t.RunningSince), now.Sub(released)); what {
	case "ok":
		t.Served.Response = object.RespondsWell
	case "500":
		t.Served.Response = object.RespondsWithError
	case "hang":
		t.Served.Response = object.RespondsNot
	case "exit":
		t.Status = swarm.TaskStatus{State: swarm.TaskStateComplete, Timestamp: now}
	case "lost":
		t.Status, t.Reason = swarm.TaskStatus{State: swarm.TaskStateFailed, Timestamp: now}, object.ReasonLost
	default:
		t.Status = swarm.TaskStatus{State: swarm.TaskStateFailed, Timestamp: now, Err: "task: non-zero exit (3)"}
	}
	if s.restarts && !t.runs() {
		s.advance(released)
	}
}

func withRoute(s *swarm.ServiceSpec) {
	s.Labels[labelspec.HTTPPrefix+"host"], s.Labels[labelspec.HTTPPrefix+"port"] = "shop.test", "80"
}

func TestRule11_TheWatchUndoesOnlyABadRelease(t *testing.T) {
	const s, back, marked, stays = time.Second, "rolled back", "marked", "stays"
	ok := always("ok")
	// stalePool never recovers from the database's restart at one minute, but a later task works.
	stalePool := func(age, at time.Duration) string {
		if at >= time.Minute && at-age < time.Minute {
			return "500"
		}
		return "ok"
	}
	for name, tt := range map[string]struct {
		// idle is what the new version does without visitors.
		now, old, idle, db                   behaviour
		isWorker, writes, migrates, isSingle bool
		// isFollowed adds a release that changes nothing of the application.
		isFollowed bool
		want       string
		// within is the latest time of a failure.
		within time.Duration
	}{
		"a good release":                           {now: ok, old: ok, want: stays},
		"a crash after 30 s":                       {now: fromAge(30*s, "crash"), old: ok, want: back, within: 2 * time.Minute},
		"crashes from the fourth minute":           {now: during(240*s, time.Hour, "crash"), old: ok, want: back, within: 280 * s},
		"a trial that outlasts the watch":          {now: fromAge(130*s, "crash"), old: ok, want: back, within: 8 * time.Minute},
		"a crash without a restart":                {now: fromAge(30*s, "crash"), old: ok, isSingle: true, want: back, within: 90 * s},
		"errors after a minute":                    {now: fromAge(60*s, "500"), old: ok, want: back, within: 125 * s},
		"a server that exits with 0":               {now: fromAge(20*s, "exit"), old: ok, want: back, within: 90 * s},
		"errors after the watch":                   {now: fromAge(301*s, "500"), old: ok, want: stays},
		"a deadlock":                               {now: fromAge(30*s, "hang"), old: ok, want: back, within: 2 * time.Minute},
		"more visitors than it can take":           {now: fromAge(30*s, "hang"), idle: ok, old: ok, want: stays},
		"stale connections to an outside database": {now: stalePool, old: ok, want: stays},
		"errors that only visitors cause":          {now: fromAge(30*s, "500"), idle: ok, old: ok, want: back, within: 3 * time.Minute},
		"one crash":                                {now: during(60*s, 61*s, "crash"), old: ok, want: stays},
		"a short outage of an outside service":     {now: during(60*s, 75*s, "crash"), old: during(60*s, 75*s, "crash"), want: stays},
		"a long one":                               {now: during(60*s, 200*s, "crash"), old: during(60*s, 200*s, "crash"), want: stays},
		"one that causes errors":                   {now: during(60*s, 200*s, "500"), old: during(60*s, 200*s, "500"), want: stays},
		"one that never ends":                      {now: during(60*s, time.Hour, "500"), old: during(60*s, time.Hour, "500"), want: stays},
		"a bad release during an outage":           {now: during(60*s, time.Hour, "crash"), old: during(60*s, 120*s, "crash"), want: back, within: 4 * time.Minute},
		"a database that is down":                  {now: during(60*s, 200*s, "crash"), old: ok, db: during(60*s, 200*s, "crash"), want: stays},
		"stale connections to the database":        {now: stalePool, old: ok, db: during(60*s, 61*s, "crash"), want: stays},
		"lost nodes":                               {now: fromAge(20*s, "lost"), old: ok, want: stays},
		"a worker that exits by design":            {now: fromAge(20*s, "exit"), old: ok, isWorker: true, want: stays},
		"one whose code for that is 3":             {now: fromAge(40*s, "crash"), old: fromAge(40*s, "crash"), isWorker: true, want: stays},
		"a later release of another service":       {now: fromAge(40*s, "500"), old: ok, isFollowed: true, want: back, within: 90 * s},
		"one of a database in another stack":       {now: stalePool, old: ok, db: during(60*s, 61*s, "crash"), isFollowed: true, want: stays},
		"a service with a volume":                  {now: fromAge(30*s, "crash"), writes: true, want: marked, within: 2 * time.Minute},
		"a release with a migration":               {now: fromAge(30*s, "500"), migrates: true, want: marked, within: 80 * s},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				specs := func(version string) []swarm.ServiceSpec {
					app := specOf("app", version)
					if !tt.isWorker {
						withRoute(&app)
					}
					if tt.migrates {
						app.Labels[labelspec.PreDeploy] = "migrate"
					}
					return []swarm.ServiceSpec{app, specOf("db", "db")}
				}
				good, r := succeeded(1, specs("1")...), succeeded(2, specs("2")...)
				r.Atomic, r.Ended = true, time.Now()
				r.Step("s_db").Action, r.Step("s_db").Bystander = object.StepKeep, true
				state := stateOf(*r.Step("s_app").Spec, *r.Step("s_db").Spec)
				state.History, state.Writers = []*object.Release{good, object.Copy(r)}, []string{"s_db"}
				if tt.isFollowed {
					r = object.Copy(r)
					r.Number++
					r.Steps = r.Steps[:1] // without the database
					r.Steps[0].Action, r.Steps[0].Bystander = object.StepKeep, true
					state.History = append(state.History, object.Copy(r))
				}
				if tt.writes {
					state.Writers = append(state.Writers, "s_app")
				}
				if tt.idle == nil {
					tt.idle = tt.now
				}
				if tt.db == nil {
					tt.db = ok
				}
				began, trials := time.Now(), 0
				app, db := &slot{service: "s_app", does: tt.now, restarts: !tt.isSingle}, &slot{service: "s_db", does: tt.db, restarts: true}
				w := Watcher{
					Look: func(context.Context) (State, error) {
						app.advance(began)
						db.advance(began)
						state.Tasks = append(append([]Task{}, app.tasks...), db.tasks...)
						return state, nil
					},
					Try: func(_ context.Context, old *object.ReleaseStep) (*Trial, error) {
						trial := &slot{does: map[string]behaviour{"1": tt.old, "2": tt.idle}[imageOf(old.Spec)]}
						if trial.does == nil {
							t.Fatalf("it tries version %s", imageOf(old.Spec))
						}
						trials++
						return &Trial{Task: func() Task { trial.advance(began); return trial.tasks[0] }, Stop: func() { trials-- }}, nil
					},
					Restart: func(context.Context, *object.ReleaseStep, State) error {
						app.tasks = nil
						return nil
					},
				}
				alsoBad, err := w.Watch(t.Context(), r)
				if err != nil || (len(alsoBad) == 1) != (tt.isFollowed && tt.want == back) {
					t.Fatal(err, alsoBad)
				}
				got := map[[2]bool]string{{true, true}: back, {true, false}: marked, {false, false}: stays}[[2]bool{r.Outcome == object.Failed, r.Atomic}]
				took := time.Since(began)
				isInTime := tt.want == stays && took >= WatchTime || took <= tt.within
				if got != tt.want || !isInTime || trials != 0 || (got == marked) != strings.Contains(r.Error, "not rolled back") {
					t.Errorf("the release %s after %v, and %d trials are left: %s", got, took, trials, r.Error)
				}
			})
		})
	}
}

func TestRelapse_NotOfAServiceThatWasScaledToZero(t *testing.T) {
	spec := specOf("app", "1")
	r, state := succeeded(1, spec), stateOf(spec)
	state.setTasks("s_app", "failed")
	if !state.relapseOf(r, &r.Steps[0], time.Now()).exists() {
		t.Error("a crash without a restart is no relapse")
	}
	state.Services[0].Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(0))}
	if state.relapseOf(r, &r.Steps[0], time.Now()).exists() {
		t.Error("it is a relapse without replicas")
	}
}

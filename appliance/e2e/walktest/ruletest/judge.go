package ruletest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"skep/appliance/e2e/walktest/model"
)

// judge compares the swarm with the model's prediction for a step, and returns the state after it.
func (o *observer) judge(ctx context.Context, from model.State, step model.Step, typed []*command) (model.State, error) {
	want, err := outcomeOf(typed, from.After(step))
	if err != nil {
		return from, err
	}
	var now map[string]service
	compare := func() (err error) {
		if now, err = o.services(ctx); err != nil {
			return err
		}
		return errors.Join(o.checkServices(now, want), o.checkMigrations(want), o.checkSite(want.State), o.checkBlog(want.State))
	}
	idle := func() error { return o.checkIdle(ctx) }

	// Only a release that has reported its success must be there already.
	isDeploy := slices.Contains([]model.Step{model.Deploy, model.Again, model.Refused, model.Partial, model.Clone, model.BareClone, model.Two}, step)
	succeeded := len(typed) > 0 && typed[len(typed)-1].succeeded
	limit := settleTime
	if waits := isDeploy || step == model.Rollback; !waits || !succeeded {
		limit = patience / 3
		err = o.await(patience, idle)
	}
	if err = errors.Join(err, o.await(limit, compare), o.await(patience, idle)); err != nil {
		return from, err
	}
	linger := o.Linger
	if isWatched := isDeploy || step == model.Docker || slices.Contains(model.LateSteps(), step); isWatched && succeeded {
		linger += o.Watch
	}
	time.Sleep(linger)
	if err = o.await(settleTime, compare); err != nil {
		return from, fmt.Errorf("the outcome has not lasted: %w", err)
	}
	o.before = now
	o.migrations = nil
	return want.State, checkNamed(typed, want.Names)
}

// outcomeOf returns the allowed outcome that has the commands' exit codes. Their output decides among several.
func outcomeOf(typed []*command, allowed []model.Outcome) (model.Outcome, error) {
	var succeeded []bool
	for _, c := range typed {
		if c.hung {
			return model.Outcome{}, fmt.Errorf("%s has not ended within %v", c.line, patience)
		}
		succeeded = append(succeeded, c.succeeded)
	}
	fitting := slices.DeleteFunc(slices.Clone(allowed), func(o model.Outcome) bool { return !slices.Equal(o.Succeeds, succeeded) })
	if len(fitting) == 0 {
		return model.Outcome{}, fmt.Errorf("the success of the commands is %v, want %v", succeeded, allowed[0].Succeeds)
	}
	for _, outcome := range fitting {
		if checkNamed(typed, outcome.Names) == nil {
			return outcome, nil
		}
	}
	return fitting[0], nil
}

func checkNamed(typed []*command, words []string) error {
	for _, word := range words {
		if !slices.ContainsFunc(typed, func(c *command) bool { return strings.Contains(strings.ToLower(c.output()), word) }) {
			return fmt.Errorf("the output does not name %q", word)
		}
	}
	return nil
}

// pageOf returns what a task of web reports and serves.
func pageOf(s model.State) string {
	return fmt.Sprintf("version=%d key=%[1]d password=%d", s.Web.Version, s.Password)
}

func (o *observer) checkServices(now map[string]service, want model.Outcome) error {
	return errors.Join(
		o.checkService("web", now["web"], want.Web, want),
		o.checkService("worker", now["worker"], want.Worker, want),
		o.checkService("db", now["db"], want.DB, want),
		o.checkService("cache", now["cache"], want.Cache, want),
	)
}

func (o *observer) checkService(name string, got service, want model.Service, outcome model.Outcome) error {
	given := fmt.Sprint("version=", want.Version)
	if name == "web" {
		given = pageOf(outcome.State)
	}
	var runs []string
	kept, before := 0, o.before[name].tasks
	for _, id := range got.tasks {
		runs = append(runs, o.given[id])
		if slices.Contains(before, id) {
			kept++
		}
	}
	restarts := slices.Contains(outcome.Restarts, name)
	isUnchanged := len(before) > 0 && o.given[before[0]] == given
	stays := isUnchanged && !restarts && !slices.Contains(outcome.MayRestart, name)
	switch exists := got.ID != ""; {
	case exists != want.Exists():
		return fmt.Errorf("%s exists: %t, want %t", name, exists, want.Exists())
	case o.emptyStarts[name] > 1:
		return fmt.Errorf("%s has started without its data", name)
	case !slices.Equal(runs, slices.Repeat([]string{given}, want.Running())):
		return fmt.Errorf("%s runs %q, want %d of %q", name, runs, want.Running(), given)
	case restarts && kept > 0:
		return fmt.Errorf("%d tasks of %s were not restarted", kept, name)
	case stays && kept < min(len(before), len(runs)):
		return fmt.Errorf("%s is unchanged, and has kept only %d of its %d tasks", name, kept, len(before))
	}
	return nil
}

func (o *observer) checkMigrations(outcome model.Outcome) error {
	var want []string
	for _, version := range outcome.Migrations {
		want = append(want, fmt.Sprint("begins ", version), fmt.Sprint("ends ", version))
	}
	if !slices.Equal(o.migrations, want) {
		return fmt.Errorf("the migrations have reported %q, want %q", o.migrations, want)
	}
	return nil
}

// checkSite visits web once for each of its tasks.
func (o *observer) checkSite(s model.State) error {
	for range max(1, s.Web.Running()) {
		got, err := o.world.Visit(80, "/")
		want := pageOf(s)
		switch {
		case s.Maintenance:
			want = "the maintenance page"
		case s.Web.Running() == 0:
			want = "an error"
		}
		switch {
		case strings.Contains(got, maintenanceText):
			got = "the maintenance page"
		case err != nil:
			got = "an error"
		}
		if got != want {
			return errors.Join(fmt.Errorf("visitors get %s, want %s", got, want), err)
		}
	}
	return nil
}

func (o *observer) checkBlog(s model.State) error {
	if !o.Folders || !s.DB.Exists() { // blog comes and goes with db
		return nil
	}
	style := strconv.Itoa(s.Theme.Version)
	if s.Theme.Customised {
		style = "custom"
	}
	want := fmt.Sprintf("layout=%d style=%s uploads=%d dist=built", s.Theme.Version, style, s.Theme.Uploads)
	if got, err := o.world.Visit(blogPort, blogPath); got != want {
		return errors.Join(fmt.Errorf("blog shows %q, want %q", got, want), err)
	}
	return nil
}

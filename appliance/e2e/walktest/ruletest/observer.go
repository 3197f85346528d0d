package ruletest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// observer collects what the tasks report and the API shows.
type observer struct {
	Config
	world World
	// given has the version and the secrets of each task that has started, by its ID.
	given map[string]string
	// migrations has the lines "begins VERSION" and "ends VERSION" of the present step.
	migrations []string
	// emptyStarts counts how often a service has found its volume empty.
	emptyStarts map[string]int
	// before has the services at the end of the last step.
	before map[string]service
}

func newObserver(world World, c Config) *observer {
	return &observer{Config: c, world: world, given: map[string]string{}, emptyStarts: map[string]int{}}
}

// clone returns an observer for another branch of a walk. Tasks have unique IDs, so the two can share given.
func (o *observer) clone() *observer {
	c := *o
	c.emptyStarts = maps.Clone(o.emptyStarts)
	return &c
}

// listen enters the tasks' reports, and returns those of the present step's migrations.
func (o *observer) listen() []string {
	for _, line := range o.world.Reports() {
		switch kind, rest, _ := strings.Cut(line, " "); kind {
		case "migration":
			o.migrations = append(o.migrations, rest)
		case "empty":
			o.emptyStarts[rest]++
		case "task":
			id, given, _ := strings.Cut(rest, " ")
			o.given[id] = given
		}
	}
	return o.migrations
}

// service is a service as the API shows it.
type service struct {
	ID           string
	Spec         struct{ Name string }
	UpdateStatus struct{ State string }
	// tasks are the IDs of the tasks that run, and whose program has started.
	tasks []string
}

// services returns the stack's services by their names in the file.
func (o *observer) services(ctx context.Context) (map[string]service, error) {
	var list []service
	var tasks []struct {
		ID, ServiceID string
		Status        struct{ State string }
	}
	if err := o.get(ctx, "/services", &list); err != nil {
		return nil, err
	}
	if err := o.get(ctx, "/tasks", &tasks); err != nil {
		return nil, err
	}
	if len(list) == 0 && len(tasks) > 0 {
		return nil, fmt.Errorf("%d tasks have no service", len(tasks))
	}
	o.listen()
	all := map[string]service{}
	for _, s := range list {
		for _, t := range tasks {
			if t.ServiceID == s.ID && t.Status.State == "running" && o.given[t.ID] != "" {
				s.tasks = append(s.tasks, t.ID)
			}
		}
		all[strings.TrimPrefix(s.Spec.Name, "shop_")] = s
	}
	return all, nil
}

// checkIdle returns an error while an update or a release is under way.
func (o *observer) checkIdle(ctx context.Context) error {
	var list []service
	if err := o.get(ctx, "/services", &list); err != nil || len(list) == 0 {
		return err
	}
	for _, s := range list {
		if state := s.UpdateStatus.State; state == "updating" || state == "rollback_started" {
			return fmt.Errorf("the update of %s does not end", s.Spec.Name)
		}
	}
	all, err := o.releases(ctx)
	if slices.ContainsFunc(all, func(r release) bool { return r.Outcome == "deploying" }) {
		return fmt.Errorf("a release does not end: %v", all)
	}
	return err
}

// awaitFailure calls cause, and waits until the history shows the release that was the last before it as failed.
func (o *observer) awaitFailure(ctx context.Context, cause func() error) error {
	before, err := o.releases(ctx)
	if err != nil || len(before) == 0 {
		return errors.Join(errors.New("the stack has no history"), err)
	}
	if err = cause(); err != nil {
		return err
	}
	want := release{Number: before[len(before)-1].Number, Outcome: "failed"}
	return o.await(patience, func() error {
		now, readErr := o.releases(ctx)
		if !slices.Contains(now, want) {
			return errors.Join(fmt.Errorf("release %d is not marked as failed: %v", want.Number, now), readErr)
		}
		return nil
	})
}

type release struct {
	Number  int
	Outcome string
}

// releases returns the stack's history, oldest first.
func (o *observer) releases(ctx context.Context) ([]release, error) {
	var history struct{ Releases []release }
	err := o.get(ctx, "/skep/stacks/shop/releases", &history)
	return history.Releases, err
}

func (o *observer) get(ctx context.Context, path string, reply any) error {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://skep"+path, nil)
	if err != nil {
		return err
	}
	resp, err := o.world.API().Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", path, resp.Status)
	}
	return json.NewDecoder(resp.Body).Decode(reply)
}

// Package ruletest compares Skep with the rules of a deploy. It takes a sequence of the steps of package model, and
// after each compares the exit codes, the tasks, the migrations and the visitors' pages with the model's prediction.
//
// It imports nothing of Skep, and sees only what a user sees. Package simtest gives it every short sequence in
// simulated time, and package walktest long random ones on real nodes.
package ruletest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"skep/appliance/e2e/walktest/model"
)

const (
	// Registry is the address at which each machine reaches the world's registry.
	Registry = "127.0.0.1:5000"
	// StoreImage is the tag of db and cache.
	StoreImage = Registry + "/store:7"

	// patience is how long a command may take, and how long the swarm may take after one that does not wait.
	patience = 3 * time.Minute
	// settleTime is how long the swarm may take to show what a command has reported as done.
	settleTime = 10 * time.Second
)

// World is a swarm with the HTTP proxy and a registry.
type World interface {
	// Type runs a command until it exits or ctx ends, and reports whether it has succeeded. Its first word is skep or
	// docker. dir is its working directory, on a computer that is no node.
	Type(ctx context.Context, dir string, out io.Writer, words ...string) bool
	// API returns a client of a manager.
	API() *http.Client
	// Reports returns the lines that tasks have reported since the last call: see shop/task.sh.
	Reports() []string
	// Visit returns a page of the host web.test. With another status than 200 it also returns an error.
	Visit(port int, path string) (string, error)
	// Publish puts an image with the variable VERSION under the tag StoreImage.
	Publish(version int)
	// Refuse makes the registry respond to requests for that tag with status 429, or ends that.
	Refuse(on bool)
}

// Saver is a [World] that can return to an earlier moment, any number of times.
type Saver interface {
	Save() (restore func())
}

// Config says how to walk in a world.
type Config struct {
	// Shared is a directory that all machines see. Checkouts is one for the working directories of commands.
	Shared, Checkouts string
	// Folders adds the service blog, and allows the steps about folders.
	Folders bool
	// Explore adds every sequence of up to so many steps to the end of the walk. It needs a [Saver].
	Explore int
	// Target is the target of make that replays a sequence in this world.
	Target string
	// Poll is the time between two looks. Linger is how long after an outcome the walk checks that it has lasted.
	Poll, Linger time.Duration
	// Watch is added to Linger after a deploy that has exited with 0, for the time in which the leader may still undo it.
	Watch time.Duration
	// Log takes the steps, and the commands with their output.
	Log io.Writer
}

// Walk takes the steps in a world without the stack, until one breaks a rule.
func Walk(ctx context.Context, world World, c Config, steps Sequence) error {
	if err := writePrograms(c.Shared); err != nil {
		return err
	}
	w := walk{state: model.Start(), op: operator{Config: c, world: world, seen: newObserver(world, c)}}
	world.Publish(w.state.Tag)
	for _, step := range steps {
		if err := w.take(ctx, step); err != nil {
			return err
		}
	}
	return w.explore(ctx, c.Explore)
}

// walk is the position after some steps.
type walk struct {
	op    operator
	state model.State
	taken Sequence
}

func (w *walk) take(ctx context.Context, step model.Step) error {
	w.taken = append(slices.Clone(w.taken), step)
	if slices.Contains(model.FolderSteps(), step) && (!w.op.Folders || !w.state.DB.Exists()) {
		return fmt.Errorf("step %d, %s, needs real nodes and a deploy before it", len(w.taken), step)
	}
	fmt.Fprintf(w.op.Log, "== %d: %s, at %s\n", len(w.taken), step, time.Now().Format(time.TimeOnly))
	typed, err := w.op.take(ctx, step, w.state)
	if err == nil {
		w.state, err = w.op.seen.judge(ctx, w.state, step, typed)
	}
	if err == nil {
		return nil
	}
	w.op.run(ctx, w.op.laptop(), "skep stack history shop")
	w.op.run(ctx, w.op.laptop(), "skep stack ps --no-trunc --format {{.Name}}:{{.DesiredState}},{{.CurrentState}},{{.Error}} shop")
	return fmt.Errorf("FAILED: make %s RULES='%v'\n%s", w.op.Target, w.taken, indent(err.Error()))
}

// explore takes every sequence of up to depth further steps. Each begins from a saved world, and so costs one step.
func (w *walk) explore(ctx context.Context, depth int) (all error) {
	if depth == 0 {
		return nil
	}
	saver, ok := w.op.world.(Saver)
	if !ok {
		return errors.New("only the simulation takes every sequence: run make walk-sim")
	}
	restore := saver.Save()
	for _, step := range model.Steps() {
		restore()
		branch := *w
		branch.op.seen = w.op.seen.clone()
		branch.op.Log = io.Discard // a replay shows the commands
		err := branch.take(ctx, step)
		if err == nil {
			err = branch.explore(ctx, depth-1)
		}
		all = errors.Join(all, err)
	}
	return all
}

// await calls check until it returns nil, and returns its last error once limit has passed.
func (c Config) await(limit time.Duration, check func() error) error {
	for end := time.Now().Add(limit); ; time.Sleep(c.Poll) {
		if err := check(); err == nil || time.Now().After(end) {
			return err
		}
	}
}

func indent(text string) string {
	return "    " + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n    ")
}

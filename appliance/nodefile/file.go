package nodefile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aymanbagabas/go-udiff"
	"github.com/containerd/errdefs"

	"skep/admin/machine"
	"skep/appliance/base"
	"skep/appliance/config"
)

// ErrRestart is the error of [File.Run] when the process has to start again.
var ErrRestart = errors.New("the node restarts for its node file")

// replyTime is how long a reply may take to leave the node before the process ends.
const replyTime = 300 * time.Millisecond

// Node is the node that a file configures.
type Node interface {
	// Check returns why the node cannot go from one configuration to another.
	Check(ctx context.Context, from, to *config.Config) error
	// Configure puts those keys into effect that need no restart.
	Configure(ctx context.Context, c *config.Config) error
	// Healthy returns nil if the node is well in its swarm, or in none.
	Healthy(ctx context.Context) error
	// Fresh reports whether the node has never been in a swarm.
	Fresh() bool
	// Flawed returns what the file asks for and the node runs without, or nil.
	Flawed() error
}

// File is the node file of a running node.
type File struct {
	node   Node
	logger *slog.Logger
	// config is what the node runs with, also during a trial.
	config atomic.Pointer[config.Config]
	// answered closes at the node's first answer.
	answered chan struct{}
	answer   sync.Once
	problem  atomic.Pointer[string]
	// wake tells Run that a trial has begun or ended.
	wake chan struct{}

	mu    sync.Mutex // guards what follows, and the store
	store *Store
	run   string
	text  []byte // what the node runs with, but for a trial
	trial *trial
	last  machine.Outcome
	// retried is that of [Start].
	retried bool
}

// New returns the file of a node that starts.
func New(s *Start, node Node, logger *slog.Logger) *File {
	f := &File{
		node: node, logger: logger, answered: make(chan struct{}), wake: make(chan struct{}, 1),
		store: s.store, run: s.run, text: s.Text, trial: s.trial, last: s.last, retried: s.retried,
	}
	if f.trial != nil {
		f.trial.active = true
	}
	f.config.Store(s.Config())
	f.problem.Store(&s.Problem)
	return f
}

// Config returns the configuration that is in effect. The caller must not change it.
func (f *File) Config() *config.Config { return f.config.Load() }

// Problem says why the node does not run with the file on the disk. It is empty if it does.
func (f *File) Problem() string { return *f.problem.Load() }

// Answered notes that the node has answered a request.
func (f *File) Answered() { f.answer.Do(func() { close(f.answered) }) }

// AwaitKept waits until no change is on trial.
func (f *File) AwaitKept(ctx context.Context) error {
	for {
		f.mu.Lock()
		t := f.trial
		f.mu.Unlock()
		if t == nil {
			return nil
		}
		if err := base.Pause(ctx, time.Second); err != nil {
			return err
		}
	}
}

// propose checks a change and stages its trial, which begins with [File.begin].
func (f *File) propose(ctx context.Context, c machine.Change, by string) (machine.Plan, *trial, error) {
	if c.Trial = cmp.Or(c.Trial, machine.MaxTrial); c.Trial < time.Second || c.Trial > machine.MaxTrial {
		return machine.Plan{}, nil, invalid("a trial of %v; want from 1s to %v", c.Trial, machine.MaxTrial)
	}
	if f.trial != nil {
		return machine.Plan{}, nil, base.Errorf(errdefs.ErrConflict,
			"a change by %s is on trial for %v more: wait, or keep it with skep node-file confirm", f.trial.By, f.trial.left().Round(time.Second))
	}
	d, err := f.store.draft(c)
	if err != nil {
		return machine.Plan{}, nil, err
	}
	t, err := stage(d, f.run)
	if err != nil {
		return machine.Plan{}, nil, err
	}
	p := machine.Plan{
		Diff:    udiff.Unified(f.store.Name, cmp.Or(c.Name, f.store.Name), string(config.Hide(d.former)), string(config.Hide(d.text))),
		Changes: Changes(f.Config(), t.config(), f.node.Fresh()), Files: slices.Sorted(maps.Keys(d.files)),
	}
	if f.node.Flawed() != nil && !needsRestart(p.Changes) {
		p.Changes = append(p.Changes, machine.KeyChange{Key: "what failed at the last start", Effect: machine.Restart})
	}
	if err = f.node.Check(ctx, f.Config(), t.config()); err != nil {
		err = invalid("%s", t.explain(err))
	}
	same := len(p.Changes)+len(d.files) == 0 && bytes.Equal(d.text, d.former) && bytes.Equal(d.text, f.text)
	if err != nil || c.DryRun || same {
		t.unstage()
		return p, nil, err
	}
	t.By, t.Restart, t.WasHealthy = by, needsRestart(p.Changes), !f.node.Fresh() && f.node.Healthy(ctx) == nil
	t.Length, t.Deadline = c.Trial, time.Now().Add(c.Trial)
	p.Trial = &machine.Trial{ID: t.ID, Left: t.Length}
	return p, t, nil
}

// begin makes [File.Run] start a trial.
func (f *File) begin(ctx context.Context, t *trial) {
	f.markGood(ctx) // this may be the node's first answer
	f.trial = t
	f.notify()
}

func (f *File) notify() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// waiting says why the trial cannot be confirmed yet, or is empty.
func (f *File) waiting(ctx context.Context) string {
	if !f.trial.active {
		return "the change is not in effect yet"
	}
	if err := f.node.Flawed(); err != nil && f.trial.Restart {
		return f.trial.explain(err)
	}
	if f.trial.Restart && f.trial.WasHealthy {
		if err := f.node.Healthy(ctx); err != nil {
			return "the node is not back in its swarm: " + err.Error()
		}
	}
	return ""
}

// confirm stores the change that is on trial. An empty id means any.
func (f *File) confirm(ctx context.Context, id string) error {
	t := f.trial
	if t == nil || id != "" && id != t.ID {
		return base.Errorf(errdefs.ErrNotFound, "no such change is on trial: it was kept or taken back; see skep node-file history")
	}
	if why := f.waiting(ctx); why != "" {
		return base.Errorf(errdefs.ErrUnavailable, "%s", why)
	}
	stored, err := f.store.commit(revision{By: t.By, Text: t.Text, Files: t.Files, Good: true})
	if !stored {
		t.Deadline = time.Time{}
		f.last = machine.Outcome{ID: t.ID, Reason: "it could not be stored: " + err.Error()}
		f.notify()
		return fmt.Errorf("store the node file: %w", err)
	}
	if err != nil {
		f.logger.WarnContext(ctx, "could not clean up after storing the node file", "err", err)
	}
	f.config.Store(mustParse(t.Text))
	if !t.Restart { // else the node's parts have the paths of the staged files
		t.unstage()
	}
	f.problem.Store(new(""))
	f.text, f.trial, f.last = t.Text, nil, machine.Outcome{ID: t.ID}
	f.logger.InfoContext(ctx, "kept the changed node file", "by", t.By)
	f.notify()
	return nil
}

// Run puts trials into effect, and takes back those that are not confirmed in time. It returns
// [ErrRestart] if either needs a new process.
func (f *File) Run(ctx context.Context) error {
	answered := f.answered
	for {
		left, err := f.step(ctx)
		if err != nil {
			return errors.Join(err, base.Pause(ctx, replyTime))
		}
		var deadline <-chan time.Time
		if left > 0 {
			deadline = time.After(left)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-f.wake:
		case <-deadline:
			f.expire()
		case <-answered:
			answered = nil
			f.mu.Lock()
			f.markGood(ctx)
			f.mu.Unlock()
		}
	}
}

// expire ends the time of a trial, whatever the wall clock says.
func (f *File) expire() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.trial != nil && f.trial.active {
		f.trial.Deadline = time.Time{}
	}
}

func (f *File) markGood(ctx context.Context) {
	if f.trial != nil || f.Problem() != "" || f.node.Flawed() != nil {
		return
	}
	if err := f.store.MarkGood(f.text); err != nil {
		f.logger.WarnContext(ctx, "could not keep a copy of the node file", "err", err)
	}
}

// step advances the trial, and returns the time that it has left; 0 if there is none.
func (f *File) step(ctx context.Context) (time.Duration, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	t := f.trial
	switch {
	case t == nil:
		return 0, nil
	case t.active && t.Restart && f.node.Flawed() != nil:
		return 0, f.takeBack(ctx, f.waiting(ctx))
	case t.active && t.left() == 0:
		return 0, f.takeBack(ctx, cmp.Or(f.waiting(ctx), fmt.Sprintf("nobody confirmed it within %v", t.Length)))
	case t.active:
	case t.Restart:
		f.logger.InfoContext(ctx, "restarting with a changed node file on trial", "by", t.By)
		if err := f.handOver(handover{Trial: t}); !errors.Is(err, ErrRestart) {
			t.Restart = false
			return 0, f.takeBack(ctx, err.Error())
		}
		return 0, ErrRestart
	default:
		f.logger.InfoContext(ctx, "trying a changed node file", "by", t.By)
		f.config.Store(t.config())
		if err := f.node.Configure(ctx, f.Config()); err != nil {
			return 0, f.takeBack(ctx, t.explain(err))
		}
		t.active = true
	}
	return max(t.left(), time.Nanosecond), nil
}

// takeBack ends a trial and returns to the former file.
func (f *File) takeBack(ctx context.Context, reason string) error {
	t := f.trial
	if f.last.ID != t.ID {
		f.last = machine.Outcome{ID: t.ID, Reason: reason}
	}
	f.logger.WarnContext(ctx, "took a change of the node file back", "by", t.By, "reason", f.last.Reason)
	if t.Restart {
		t.active = false                       // so it is not confirmed meanwhile
		_ = f.handOver(handover{Last: f.last}) // without it only the reason is lost
		return ErrRestart
	}
	f.trial = nil
	f.config.Store(mustParse(f.text))
	if err := f.node.Configure(ctx, f.Config()); err != nil {
		f.logger.ErrorContext(ctx, "could not return to all of the former node file", "err", err)
	}
	t.unstage()
	return nil
}

// handOver leaves h for the next process. It returns [ErrRestart] if that worked.
func (f *File) handOver(h handover) error {
	if err := saveJSON(filepath.Join(f.run, handoverName), h); err != nil {
		return err
	}
	return ErrRestart
}

// Failed takes the error with which the node has ended. It returns [ErrRestart] if a new file may
// be the cause, and the next process will have the former one. Otherwise it returns the error.
func (f *File) Failed(cause error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	h := handover{Last: f.last}
	good, ok := f.store.LastGood()
	switch {
	case cause == nil || errors.Is(cause, ErrRestart):
		return cause
	case f.trial != nil:
		h.Last = machine.Outcome{ID: f.trial.ID, Reason: "the node ended with it: " + f.trial.explain(cause)}
	case ok && !bytes.Equal(good, f.text) && !f.retried:
		h.Refused = "the node ended with it: " + cause.Error()
	default:
		return cause
	}
	if err := f.handOver(h); !errors.Is(err, ErrRestart) {
		return cause
	}
	f.logger.Error("starting again with the former node file", "err", cause)
	return ErrRestart
}

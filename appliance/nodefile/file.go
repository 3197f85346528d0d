package nodefile

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"skep/admin/api"
	"skep/admin/config"
	"skep/store/pace"
)

// Node is the node that a file configures.
type Node interface {
	// Check returns why the node cannot go from one configuration to another.
	Check(ctx context.Context, from, to *config.Config) error
	// CheckBoot returns why the machine would not come back from a reboot with a configuration.
	CheckBoot(c *config.Config) error
	// Configure puts those keys into effect that need no restart.
	Configure(ctx context.Context, c *config.Config) error
	// Healthy returns nil if the node is well in its swarm, or in none.
	Healthy(ctx context.Context) error
	// OwnAddress returns an error if the node advertises an address that its machine lacks.
	OwnAddress(ctx context.Context) error
	// Fresh reports whether the node has never been in a swarm.
	Fresh() bool
	// Flawed returns an error that names the parts of the file which the node could not apply, or nil.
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
	// trying is set from before the node gets a file on trial until after it has one that is kept.
	trying atomic.Bool
	// wake tells Run that a trial has begun or ended.
	wake chan struct{}

	mu    sync.Mutex // guards what follows, and the store
	store *Store
	run   string
	text  []byte // the file that the node runs with when no change is on trial
	trial *trial
	last  api.TrialOutcome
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
		f.trying.Store(true)
	}
	f.config.Store(s.Config())
	f.problem.Store(&s.Problem)
	return f
}

// Config returns the configuration that is in effect. The caller must not change it.
func (f *File) Config() *config.Config { return f.config.Load() }

// Stored returns the configuration with which the node would start now. It never waits for a change.
func (f *File) Stored() *config.Config {
	if text, err := f.store.Read(); err == nil {
		if cfg, err := config.Parse(text, ""); err == nil {
			return cfg
		}
	}
	return f.Config() // the node would fall back to its last good file
}

// Problem says why the node does not run with the file on the disk. It is empty if it does.
func (f *File) Problem() string { return *f.problem.Load() }

// Answered notes that the node has answered a request.
func (f *File) Answered() { f.answer.Do(func() { close(f.answered) }) }

// OnTrial reports whether the node may be running with a file that is not kept yet. It never waits.
func (f *File) OnTrial() bool { return f != nil && f.trying.Load() }

// AwaitKept waits until no change is on trial.
func (f *File) AwaitKept(ctx context.Context) error {
	for {
		f.mu.Lock()
		t := f.trial
		f.mu.Unlock()
		if t == nil {
			return nil
		}
		if err := pace.Pause(ctx, time.Second); err != nil {
			return err
		}
	}
}

package manager

import (
	"context"
	"log/slog"

	"skep/appliance/manager/dispatcher"
	"skep/store"
)

// Loop is one loop of the leader.
type Loop struct {
	Name string
	Run  func(context.Context, Term) error
	// ActsOutside is set if it does what only the real swarm may do. A rehearsal of a restore leaves it out.
	ActsOutside bool
}

// Term is what the loops share while a manager leads.
type Term struct {
	Store      store.Proposer
	Dispatcher *dispatcher.Dispatcher
	// Leads is [Config.Leads].
	Leads  func(context.Context) error
	Logger *slog.Logger
}

// OnStore returns a loop that needs only the store.
func OnStore(name string, run func(context.Context, store.Proposer) error) Loop {
	return Loop{Name: name, Run: func(ctx context.Context, t Term) error { return run(ctx, t.Store) }}
}

// ActingOutside returns l with [Loop.ActsOutside].
func (l Loop) ActingOutside() Loop {
	l.ActsOutside = true
	return l
}

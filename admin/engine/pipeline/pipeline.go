package pipeline

import (
	"context"
	"time"

	"skep/admin/engine/swarmstate"
	"skep/store"
)

// Step is one rule for services. Each of its functions may be nil.
type Step struct {
	// For has the causes whose changes the step sees.
	For Cause
	// Removals is set if it also sees removals, which have no Spec.
	Removals bool
	// Check refuses a change, or completes its spec. It may ask other nodes, and must not change the swarm.
	Check func(context.Context, *Change) error
	// Report adds warnings to a change that has passed all checks.
	Report func(context.Context, *Change)
	// Prepare does work that is too slow or too large for the transaction. It returns the rest of that work, which is
	// done before the step's Apply.
	Prepare func(context.Context, *Change) func(*store.Tx)
	// Apply adds to the transaction, or refuses it. It must not wait, and runs again if another write comes first.
	Apply func(context.Context, *Change, *store.Tx) error
	// Finish runs after the transaction of [Pipeline.Run] has succeeded. It can no longer refuse the change.
	Finish func(context.Context, *Change)
}

func (s Step) sees(c *Change) bool { return c.Is(s.For) && (c.Spec != nil || s.Removals) }

// Pipeline is a list of steps. A change passes it in five phases, one for each function of [Step].
type Pipeline []Step

// DryRun checks a change and reports on it.
func (p Pipeline) DryRun(ctx context.Context, c *Change) error {
	for _, s := range p {
		if s.Check != nil && s.sees(c) {
			if err := s.Check(ctx, c); err != nil {
				return err
			}
		}
	}
	for _, s := range p {
		if s.Report != nil && s.sees(c) {
			s.Report(ctx, c)
		}
	}
	return nil
}

// Run is [Pipeline.DryRun], and then makes the change in one transaction.
func (p Pipeline) Run(ctx context.Context, state *swarmstate.State, c *Change) error {
	if err := p.DryRun(ctx, c); err != nil {
		return err
	}
	prepared := map[int]func(*store.Tx){}
	for i, s := range p {
		if s.Prepare != nil && s.sees(c) {
			prepared[i] = s.Prepare(ctx, c)
		}
	}
	err := state.Change(ctx, func(_ *store.Snapshot, tx *store.Tx) error {
		c.Now = time.Now()
		return p.apply(ctx, c, tx, prepared)
	})
	if err != nil {
		return err
	}
	for _, s := range p {
		if s.Finish != nil && s.sees(c) {
			s.Finish(ctx, c)
		}
	}
	return nil
}

// Apply adds a change to the caller's transaction, without checks. After an error the transaction must be dropped.
func (p Pipeline) Apply(ctx context.Context, c *Change, tx *store.Tx) error {
	return p.apply(ctx, c, tx, nil)
}

func (p Pipeline) apply(ctx context.Context, c *Change, tx *store.Tx, prepared map[int]func(*store.Tx)) error {
	c.State, c.New = tx.Base(), nil
	if c.Old != nil { // the leader also writes to services, so it may have changed since the checks
		old, err := swarmstate.FindService(c.State, c.Old.ID)
		if err != nil {
			return err
		}
		c.Old = old
	}
	for i, s := range p {
		if rest := prepared[i]; rest != nil {
			rest(tx)
		}
		if s.Apply != nil && s.sees(c) {
			if err := s.Apply(ctx, c, tx); err != nil {
				return err
			}
		}
	}
	return nil
}

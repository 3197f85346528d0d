package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"skep/store"
	"skep/store/migration"
	"skep/store/object"
)

// migrate applies the pending steps of package migration. It must finish before the loops start, because they know only
// today's forms.
func (m *Manager) migrate(ctx context.Context) error {
	refused := map[store.Key]bool{}
	for {
		snap := m.cfg.Store.Snapshot()
		steps := slices.DeleteFunc(pendingSteps(snap), func(s migration.Step) bool { return refused[store.KeyOf(s.Old)] })
		if len(steps) == 0 {
			return nil
		}
		old := steps[0].Old
		tx := store.Begin(snap)
		steps[0].Apply(tx)
		_, err := m.cfg.Store.Propose(ctx, tx)
		switch {
		case err == nil, errors.Is(err, store.ErrSequence):
		case errdefs.IsAlreadyExists(err), errdefs.IsInvalidArgument(err):
			// Every leader would get the same answer, and one object must not keep the swarm from running.
			m.cfg.Logger.ErrorContext(ctx, "could not migrate an object", "kind", string(old.Kind()), "id", old.Key(), "err", err)
			refused[store.KeyOf(old)] = true
		default:
			return fmt.Errorf("migrate %s %s: %w", old.Kind(), old.Key(), err)
		}
	}
}

func pendingSteps(s *store.Snapshot) []migration.Step {
	return migration.Pending(migration.State{
		Managers: s.Managers(), Services: s.Services.All(), Configs: s.Configs.All(), Notifiers: s.Notifiers.All(),
		IsMounted: func(config string) bool { return s.Refers(object.KindConfig, config) },
	})
}

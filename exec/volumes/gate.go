package volumes

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"skep/exec/fstree"
	"skep/exec/taskerr"
	"skep/store/errkind"
)

// Grant is a swarm volume as a container may mount it.
type Grant struct {
	Name, ID string
	// Epoch is 0 for a container that takes the home in any epoch.
	Epoch uint64
	// New is set if the volume may not have been created yet.
	New bool
	// Shared allows the container to write while a task does.
	Shared bool
}

// Visit is a time during which volumes are mounted: the run of a container, or a copy of its files.
type Visit struct {
	Container string
	// Runs is set for the run of a container, and Task if that is a task's.
	Runs, Task bool
	// Writes has the names of the volumes, and whether each is writable.
	Writes map[string]bool
	// Below has, by the name of a volume, the image's VOLUMEs below its mount: their paths, and the
	// volumes that are mounted there. What the container writes to those is not in the outer volume.
	Below  map[string]map[string]string
	Grants []Grant

	// whole has the IDs of the homes that it writes to, and that had not lost their files when it began.
	whole map[string]bool
}

// visits are those that have begun and not ended. Store.mu guards them.
type visits map[*Visit]bool

// noteWhole fills v.whole, at the beginning of the visit.
func (v *Visit) noteWhole(held []Held) {
	v.whole = map[string]bool{}
	for _, h := range held {
		writesHome := h.Role == Home && v.Writes[h.Name]
		if writesHome && (h.LeftEmpty || !h.Empty()) {
			v.whole[h.ID] = true
		}
	}
}

// Provide checks that this node is the home that g names. For a task it waits a while until the
// home is confirmed; the error then wraps [taskerr.ErrTemporary].
func (s *Store) Provide(ctx context.Context, g Grant) error {
	return await(ctx, func() (*obstacle, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if _, here := s.Slot(g.ID, Home); g.New && !here {
			return s.clearance.pending(g.Name), nil // the leader creates it once no node has earlier data
		}
		if err := s.admitLocked(g); err != nil {
			return nil, err
		}
		return s.unconfirmedLocked(g), nil
	})
}

// GrantOf returns the grant for a container that names a home without having one.
func (x *index) GrantOf(name string) (Grant, bool) {
	for _, h := range *x.held.Load() {
		if h.Name == name && !h.Role.hidden() {
			return Grant{Name: name, ID: h.ID, Shared: true}, true
		}
	}
	return Grant{}, false
}

// admitLocked refuses a mount unless the volume of that name is the one that g grants, is open, and has
// its data. g has no ID if the container was made with a local volume.
func (s *Store) admitLocked(g Grant) error {
	var c claim
	v := s.vols[g.Name]
	if v != nil && v.metadata.Swarm != nil {
		c = *v.metadata.Swarm
	}
	// A container that is no task keeps a home that has become a local volume under the same name.
	isReleased := v != nil && g.Epoch == 0 && g.ID == v.metadata.lastClaim().ID
	switch {
	case g.ID != "" && g.ID != c.ID && !isReleased:
		return s.missing(g.Name)
	case v == nil:
		return noSuch(g.Name)
	case c.ID != "" && s.vanished(v.metadata):
		return lacksData(g.Name)
	case c.Role == Closed:
		return refuse("volume %s is closed on this node for a move to another node, and cannot be mounted; see 'skep volume ls'", g.Name)
	case g.Epoch != 0 && g.Epoch != c.Epoch:
		return refuse("volume %s has moved or changed since the task was assigned: this node has epoch %d, but the task expects epoch %d", g.Name, c.Epoch, g.Epoch)
	}
	return nil
}

// obstacle is a reason to wait before a mount.
type obstacle struct {
	// changed is closed when the reason may be over.
	changed chan struct{}
	// tooLong is the error after [patience]. Without it the wait has no limit.
	tooLong error
}

// patience is how long a task waits for its volume before its status says so.
const patience = 5 * time.Second

// await calls try until it returns no obstacle.
func await(ctx context.Context, try func() (*obstacle, error)) error {
	for {
		o, err := try()
		if o == nil {
			return err
		}
		var limit <-chan time.Time
		if o.tooLong != nil {
			limit = time.After(patience)
		}
		select {
		case <-o.changed:
		case <-limit:
			return o.tooLong
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Enter begins a visit, which keeps its volumes from being closed or moved until [Store.Leave]. It
// waits while one of them is held still. The error wraps [taskerr.ErrTemporary] if a task has to
// wait for the end of another writer, or for its home to be confirmed.
func (s *Store) Enter(ctx context.Context, v *Visit) error {
	if err := s.mayPark(v); err != nil {
		return err
	}
	err := await(ctx, func() (*obstacle, error) { return s.tryEnter(v) })
	for _, p := range s.parkedBy(v) {
		p.before()
	}
	return err
}

// tryEnter checks all volumes of a visit, and begins it under the same lock, so that no role changes in between.
func (s *Store) tryEnter(v *Visit) (*obstacle, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, writes := range v.Writes {
		g := v.grant(name)
		if err := s.admitLocked(g); err != nil {
			return nil, err
		}
		if writes && s.lapsed(name) {
			return nil, takesNoWrites(name)
		}
		if v.Runs && writes {
			if err := s.visits.checkAlone(v, g); err != nil {
				return nil, err
			}
		}
		if still := s.still[name]; still != nil {
			return &obstacle{changed: still}, nil
		}
		if o := s.unconfirmedLocked(g); o != nil && v.Runs {
			return o, nil
		}
	}
	for name, writes := range v.Writes {
		if writes {
			if err := s.prepareWrite(name); err != nil {
				return nil, err
			}
		}
		if v.Runs { // the volume may have left and returned since the container was made
			s.vols[name].users[v.Container] = true
		}
	}
	v.noteWhole(s.Held())
	s.visits[v] = true
	return nil, nil //nolint:nilnil // nothing is in the way
}

func (cat *catalog) prepareWrite(name string) error {
	if err := cat.unseal(cat.vols[name].metadata); err != nil {
		return err
	}
	return cat.park(cat.vols[name])
}

// grant returns the grant for one of the visit's volumes. That of a local volume allows all.
func (v *Visit) grant(name string) Grant {
	if i := slices.IndexFunc(v.Grants, func(g Grant) bool { return g.Name == name }); i >= 0 {
		return v.Grants[i]
	}
	return Grant{Name: name, Shared: true}
}

// checkAlone refuses a second writer beside a task that must be the only one. Two databases in
// one directory ruin it, whichever of them a user has started by hand.
func (all visits) checkAlone(v *Visit, g Grant) error {
	for other := range all {
		switch {
		case !other.Runs || !other.Writes[g.Name]:
			// The other visit is no writer of this volume.
		case !g.Shared && other.Task:
			return temporary("waiting for volume %s: container %.12s of another task still writes to it", g.Name, other.Container)
		case !g.Shared:
			return temporary("waiting for volume %s: container %.12s writes to it; stop that container, or mount the volume read-only in it", g.Name, other.Container)
		case !v.Task && !other.grant(g.Name).Shared:
			return errkind.Errorf(errdefs.ErrConflict,
				"volume %s allows only one writer, currently the task in container %.12s; mount it read-only (%[1]s:PATH:ro), use 'docker exec', or scale the task's service to 0 first", g.Name, other.Container)
		}
	}
	return nil
}

// HasOneWriter reports whether a task writes to a volume that it does not share.
func (s *Store) HasOneWriter(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for v := range s.visits {
		writingTask := v.Task && v.Runs && v.Writes[name]
		if writingTask && !v.grant(name).Shared {
			return true
		}
	}
	return false
}

func temporary(format string, args ...any) error {
	return errkind.Errorf(errors.Join(errdefs.ErrUnavailable, taskerr.ErrTemporary), format, args...)
}

// Resume notes the visit of a container that runs already.
func (s *Store) Resume(v *Visit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v.noteWhole(s.Held())
	s.visits[v] = true
}

// Leave ends a visit. A home that it leaves empty is noted as such, so that the next task need not wait.
func (s *Store) Leave(v *Visit) {
	s.noteWrites(v)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.Held() {
		mayHaveWritten := v.Runs && v.Writes[h.Name]
		if h.Role != Home || !mayHaveWritten {
			continue
		}
		// A home can lose its confirmation under a running task, by a cancelled move or a restart of the node's process.
		// If it was whole before, it is still that task which has emptied it.
		wasWhole := v.whole[h.ID] && !vanished(h.Data)
		if !s.allows(h) && !wasWhole {
			continue
		}
		if err := s.noteEmpty(h, h.Empty() || h.LeftEmpty && fstree.Bare(h.Data)); err != nil {
			s.cfg.Logger.Warn("could not record whether a volume is empty", "volume", h.Name, "err", err)
		}
		s.reindex()
	}
	delete(s.visits, v)
	for name := range v.Writes {
		s.unparkLocked(name)
	}
}

// Visits returns the visits to a volume, by container.
func (s *Store) Visits(name string) []*Visit {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.visits.to(name)
}

func (all visits) to(name string) (list []*Visit) {
	for v := range all {
		if _, ok := v.Writes[name]; ok {
			list = append(list, v)
		}
	}
	slices.SortFunc(list, func(a, b *Visit) int { return cmp.Compare(a.Container, b.Container) })
	return list
}

// lapsed is [Config.Lapsed] by name, because a container that is older than a volume's adoption has no grant with its ID.
func (s *Store) lapsed(name string) bool {
	g, ofSwarm := s.GrantOf(name)
	return ofSwarm && s.cfg.Lapsed != nil && s.cfg.Lapsed(g.ID)
}

// takesNoWrites refuses any change to the data of a home that has lapsed. The volume may go on elsewhere without it.
func takesNoWrites(name string) error {
	return temporary("volume %s is not writable on this node: the node is shutting down, or its lease on the volume has expired; run 'skep volume ls' to see the volume's home node", name)
}

func (all visits) checkUnused(name string) error {
	if list := all.to(name); len(list) > 0 {
		return errkind.Errorf(errdefs.ErrConflict, "volume %s is in use by container %.12s", name, list[0].Container)
	}
	return nil
}

// HoldStill makes new visits to a volume wait until release is called, and returns the present ones.
func (s *Store) HoldStill(name string) (present []*Visit, release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.still[name] != nil {
		return nil, nil, errkind.Errorf(errdefs.ErrConflict, "another snapshot of volume %s is being taken", name)
	}
	over := make(chan struct{})
	s.still[name] = over
	return s.visits.to(name), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.still, name)
		close(over)
	}, nil
}

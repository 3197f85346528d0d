package volumes

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/containerd/errdefs"

	"skep/exec/taskerr"
	"skep/store/errkind"
)

// Grant is a volume of the swarm as a container may mount it.
type Grant struct {
	Name, ID string
	// Epoch is 0 for a container that takes the home in any epoch.
	Epoch uint64
	// New allows the node to create the volume.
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
	Grants []Grant
}

// Provide checks that this node is the home that g names, and makes it that if g allows it.
func (s *Store) Provide(g Grant) error {
	if _, ok := s.Slot(g.ID, Home); g.New && !ok {
		return s.Activate(Ref{g.ID, g.Name, g.Epoch}, FromNothing)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.admitLocked(g)
}

// GrantOf returns the grant for a container that names a home without having one.
func (s *Store) GrantOf(name string) (Grant, bool) {
	for _, h := range *s.held.Load() {
		if h.Name == name && !h.Role.hidden() {
			return Grant{Name: name, ID: h.ID, Shared: true}, true
		}
	}
	return Grant{}, false
}

// admitLocked refuses a mount. g has no ID if the container was made with a local volume.
func (s *Store) admitLocked(g Grant) error {
	var c claim
	v := s.vols[g.Name]
	if v != nil && v.metadata.Swarm != nil {
		c = *v.metadata.Swarm
	}
	switch {
	case g.ID != "" && g.ID != c.ID:
		return s.missing(g.Name)
	case v == nil:
		return noSuch(g.Name)
	case c.ID != "" && s.vanished(v.metadata):
		return lacksData(g.Name)
	case c.Role == Closed:
		return refuse("volume %s is closed on this node, because it moves to another: see skep volume ls", g.Name)
	case g.Epoch != 0 && g.Epoch != c.Epoch:
		return refuse("this node has volume %s in epoch %d, and the task was given epoch %d", g.Name, c.Epoch, g.Epoch)
	}
	return nil
}

// Enter begins a visit, which keeps its volumes from being closed or moved until [Store.Leave]. It
// waits while one of them is held still. The error wraps [taskerr.ErrTemporary] if a task has to
// wait for the end of another.
func (s *Store) Enter(ctx context.Context, v *Visit) error {
	for {
		still, err := s.tryEnter(v)
		if still == nil {
			return err
		}
		select {
		case <-still:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (s *Store) tryEnter(v *Visit) (still chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, writes := range v.Writes {
		g := Grant{Name: name, Shared: true}
		if i := slices.IndexFunc(v.Grants, func(g Grant) bool { return g.Name == name }); i >= 0 {
			g = v.Grants[i]
		}
		if err = s.admitLocked(g); err == nil && v.Runs && writes && !g.Shared {
			err = s.aloneLocked(name)
		}
		if still = s.still[name]; err != nil || still != nil {
			return still, err
		}
	}
	for name := range v.Writes {
		if v.Runs { // the volume may have left and returned since the container was made
			s.vols[name].users[v.Container] = true
		}
	}
	s.visits[v] = true
	return nil, nil
}

// aloneLocked refuses a second task that writes.
func (s *Store) aloneLocked(name string) error {
	for other := range s.visits {
		if other.Runs && other.Task && other.Writes[name] {
			return errkind.Errorf(errors.Join(errdefs.ErrUnavailable, taskerr.ErrTemporary),
				"waiting for volume %s: container %.12s of another task still writes to it", name, other.Container)
		}
	}
	return nil
}

// Resume notes the visit of a container that runs already.
func (s *Store) Resume(v *Visit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.visits[v] = true
}

// Leave ends a visit.
func (s *Store) Leave(v *Visit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.visits, v)
}

// Visits returns the visits to a volume, by container.
func (s *Store) Visits(name string) []*Visit {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.visitsLocked(name)
}

func (s *Store) visitsLocked(name string) (list []*Visit) {
	for v := range s.visits {
		if _, ok := v.Writes[name]; ok {
			list = append(list, v)
		}
	}
	slices.SortFunc(list, func(a, b *Visit) int { return cmp.Compare(a.Container, b.Container) })
	return list
}

func (s *Store) unusedLocked(name string) error {
	if list := s.visitsLocked(name); len(list) > 0 {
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
	return s.visitsLocked(name), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.still, name)
		close(over)
	}, nil
}

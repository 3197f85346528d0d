package containers

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"

	"skep/exec/containers/record"
	"skep/store/errkind"
	"skep/store/ident"
)

// index has the node's containers by ID and by name.
type index struct {
	mu    sync.Mutex
	byID  map[string]*instance
	names map[string]string // name → ID; a name is reserved before its container exists
}

// get returns the container with exactly this ID, or nil.
func (ix *index) get(id string) *instance {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	return ix.byID[id]
}

// put adds a container whose name is reserved.
func (ix *index) put(c *instance) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.byID[c.id] = c
}

// drop removes a container and releases its name.
func (ix *index) drop(r *record.Container) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if ix.names[r.Name] == r.ID {
		delete(ix.names, r.Name)
	}
	delete(ix.byID, r.ID)
}

// Find implements [record.Index].
func (ix *index) Find(ref string) (record.Live, error) {
	c, err := ix.find(ref)
	if err != nil {
		return nil, err
	}
	return c, nil
}

// All implements [record.Index].
func (ix *index) All() (list []record.Live) {
	for _, c := range ix.all() {
		list = append(list, c)
	}
	return list
}

func (ix *index) release(name string) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	delete(ix.names, name)
}

// reserveName reserves a name, or a random one if name is empty.
func (ix *index) reserveName(name, id string) (string, error) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	for try := 0; name == ""; try++ {
		if n := ident.RandomName(try); ix.names[n] == "" {
			name = n
		}
	}
	if other := ix.names[name]; other != "" {
		return "", errkind.Errorf(errdefs.ErrConflict, "Conflict. The container name %q is already in use by container %q. You have to remove (or rename) that container to be able to reuse that name.", "/"+name, other)
	}
	ix.names[name] = id
	return name, nil
}

// all returns every container, the oldest first.
func (ix *index) all() []*instance {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	list := slices.Collect(maps.Values(ix.byID))
	slices.SortFunc(list, func(a, b *instance) int {
		return cmp.Or(a.created.Compare(b.created), cmp.Compare(a.id, b.id))
	})
	return list
}

// find resolves an ID, a name or a unique prefix of an ID.
func (ix *index) find(ref string) (*instance, error) {
	c, err := ix.resolve(ref)
	if err == nil {
		c.awaitEvents()
	}
	return c, err
}

// awaitEvents returns when the container has the state that its events have announced. A client that
// has seen it die must not find it running.
func (c *instance) awaitEvents() {
	c.ending.RLock()
	defer c.ending.RUnlock()
}

func (ix *index) resolve(ref string) (*instance, error) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if c := ix.byID[ref]; c != nil {
		return c, nil
	}
	if c := ix.byID[ix.names[strings.TrimPrefix(ref, "/")]]; c != nil { // else it is being created
		return c, nil
	}
	var found *instance
	for id, c := range ix.byID {
		if ref == "" || !strings.HasPrefix(id, ref) {
			continue
		}
		if len(ref) < ident.LeastPrefix {
			return nil, errkind.Errorf(errdefs.ErrNotFound, "No such container: %s%s", ref, ident.TooShort)
		}
		if found != nil {
			return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "multiple IDs found with provided prefix: %s", ref)
		}
		found = c
	}
	if found == nil {
		return nil, errkind.Errorf(errdefs.ErrNotFound, "No such container: %s", ref)
	}
	return found, nil
}

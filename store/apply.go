package store

import (
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/errkind"
	"skep/store/object"
)

// ErrSequence is returned if an object is no longer at the version that a
// transaction expects: plan again, or report it to the client.
var ErrSequence = errors.New("update out of sequence")

// FatalError is returned for a committed command that this program cannot apply.
// The node must then stop: if it skipped the command, its state would differ from
// that of the others.
type FatalError struct{ Err error }

func (e *FatalError) Error() string { return "apply command: " + e.Err.Error() }
func (e *FatalError) Unwrap() error { return e.Err }

// Apply makes all changes of a command, or none, as version index. The result
// depends only on the state and the arguments, so that all replicas stay equal.
// After an error nothing was changed. A [FatalError] must stop the node. Apply is
// called from one goroutine, with increasing indexes. Only the commands of one
// [Tx.EncodeEach] share theirs.
func (s *Store) Apply(index uint64, encoded []byte) error {
	return s.ApplyAll([]Entry{{index, encoded}})[0]
}

// Entry is a command with its index.
type Entry struct {
	Index   uint64
	Command []byte
}

// ApplyAll is Apply for each entry, but publishes only the last state: the tables are copied
// once. A [FatalError] is also the result of all later entries.
func (s *Store) ApplyAll(entries []Entry) []error {
	d := &draft{Snapshot: *s.Snapshot(), drafted: map[object.Kind]bool{}}
	results := make([]error, len(entries))
	for i, e := range entries {
		results[i] = d.apply(e)
		if _, fatal := errors.AsType[*FatalError](results[i]); fatal {
			for later := i; later < len(results); later++ {
				results[later] = results[i]
			}
			break
		}
	}
	if slices.Contains(results, nil) {
		s.publish(new(d.Snapshot), d.log)
	}
	return results
}

// draft is the next snapshot while commands are applied.
type draft struct {
	Snapshot
	drafted map[object.Kind]bool // the tables that were copied for this draft
	log     []logged
	// replaced has for each change of the current command the object before it, or nil.
	replaced []object.Object
}

// apply runs a command, and undoes its changes if it is refused.
func (d *draft) apply(e Entry) error {
	index, first := d.Index, len(d.log)
	d.Index, d.replaced = e.Index, d.replaced[:0]
	err := d.run(e.Command)
	if err == nil {
		return nil
	}
	for i, old := range slices.Backward(d.replaced) {
		if k := d.log[first+i].key; old == nil {
			d.remove(d.Get(k.Kind, k.ID))
		} else {
			d.store(old)
		}
	}
	d.Index, d.log = index, d.log[:first]
	return err
}

func (d *draft) run(encoded []byte) error {
	c, err := parse(encoded)
	if err != nil {
		return err
	}
	for _, e := range c.Expects {
		if err := d.expected(e); err != nil {
			return err
		}
	}
	// Check names last: one command may move a name from one object to another.
	puts := make([]object.Object, 0, len(c.Changes))
	for i := range c.Changes {
		o, err := d.change(c, &c.Changes[i])
		if err != nil {
			return err
		}
		if o != nil {
			puts = append(puts, o)
		}
	}
	for _, o := range puts {
		if err := kindByName[o.Kind()].checkName(&d.Snapshot, o); err != nil {
			return err
		}
	}
	return nil
}

// change makes one change and returns the new object, or nil after a delete.
func (d *draft) change(c *command, ch *change) (object.Object, error) {
	o, err := ch.decode()
	if err != nil {
		return nil, err
	}
	id := ch.ID
	if o != nil {
		fillSpecVersion(o, d.Index)
		id = o.Key()
	}
	old, entry := d.Get(ch.Kind, id), logged{index: d.Index, key: Key{ch.Kind, id}, deleted: o == nil}
	switch ch.Op {
	case opCreate:
		if old != nil {
			return nil, errkind.Errorf(errdefs.ErrAlreadyExists, "%s %s already exists", ch.Kind, id)
		}
		*o.Metadata() = swarm.Meta{CreatedAt: c.Time, UpdatedAt: c.Time}
	case opUpdate, opDelete:
		if old == nil {
			return nil, &goneError{ch.Kind, id}
		}
		was := old.Metadata()
		if was.Version.Index != ch.Version {
			return nil, ErrSequence
		}
		if entry.before = ch.Version; o != nil {
			*o.Metadata() = swarm.Meta{CreatedAt: was.CreatedAt, UpdatedAt: c.Time}
		}
	}
	d.log, d.replaced = append(d.log, entry), append(d.replaced, old)
	if o == nil {
		d.remove(old)
		return nil, nil
	}
	o.Metadata().Version.Index = d.Index
	if t, ok := o.(*object.Task); ok {
		d.intern(t)
	}
	d.store(o)
	return o, nil
}

// goneError is returned for a change to an object that was deleted.
type goneError struct {
	kind object.Kind
	id   string
}

func (e *goneError) Error() string   { return fmt.Sprintf("%s %s not found", e.kind, e.id) }
func (e *goneError) Unwrap() []error { return []error{ErrSequence, errdefs.ErrNotFound} }

// fillSpecVersion keeps the invariant that a service's revision has the service's
// SpecVersion: both are written in one transaction, without a version.
func fillSpecVersion(o object.Object, index uint64) {
	switch o := o.(type) {
	case *object.Service:
		if o.SpecVersion.Index == 0 {
			o.SpecVersion.Index = index
		}
	case *object.Revision:
		if o.SpecVersion.Index == 0 {
			o.SpecVersion.Index = index
		}
	default:
	}
}

func (d *draft) store(o object.Object) {
	if t, ok := o.(*object.Task); ok {
		old, _ := d.writableTasks().put(t).(*object.Task)
		d.recount(old, t)
		return
	}
	d.writable(o.Kind()).put(o)
}

func (d *draft) remove(o object.Object) {
	if t, ok := o.(*object.Task); ok {
		d.writableTasks().drop(t)
		d.recount(t, nil)
		return
	}
	d.writable(o.Kind()).drop(o)
}

// writable returns the table of a kind. It copies the table at its first change in this draft.
func (d *draft) writable(name object.Kind) *tree {
	k := kindByName[name]
	if !d.drafted[name] {
		d.drafted[name] = true
		k.setTree(&d.Snapshot, k.treeIn(&d.Snapshot).draft())
	}
	return k.treeIn(&d.Snapshot)
}

// intern makes tasks share equal strings, because there are thousands of them.
func (d *draft) intern(t *object.Task) {
	if s, ok := d.Services.Get(t.ServiceID); ok {
		t.ServiceID = s.ID
	}
	if n, ok := d.Nodes.Get(t.NodeID); ok {
		t.NodeID = n.ID
	}
	shareStates(t)
}

// shareStates replaces the decoder's copies of the words that most tasks have by constants.
func shareStates(t *object.Task) {
	t.DesiredState = commonWord(t.DesiredState)
	t.Status.State = commonWord(t.Status.State)
	t.Status.Message = commonWord(t.Status.Message)
}

func commonWord[S ~string](s S) S {
	for _, word := range []S{"running", "started", "shutdown", "complete", "finished", "failed"} {
		if s == word {
			return word
		}
	}
	return s
}

// nameConflict is the [kind] conflict of objects whose names are unique.
func nameConflict[T object.Object](o, _ T, name string) error {
	return errkind.Errorf(errdefs.ErrAlreadyExists, "%s %s already exists", o.Kind(), name)
}

func serviceConflict(_, _ *object.Service, name string) error {
	return errkind.Errorf(errdefs.ErrAlreadyExists, "name conflicts with an existing object: service %s already exists", name)
}

// networkConflict allows a network to have the name of one that is being removed.
func networkConflict(n, other *object.Network, name string) error {
	if n.PendingDelete || other.PendingDelete {
		return nil
	}
	return errkind.Errorf(errdefs.ErrAlreadyExists, "network with name %s already exists", name)
}

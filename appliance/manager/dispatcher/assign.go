package dispatcher

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/store"
	"skep/store/object"
)

// assigner computes the assignments of one node during one session.
//
// A node needs its tasks and the revisions, secrets and configs that they refer to. Sending all
// of these after every change would be wasteful, so only the first set of a session is complete.
// Each later set holds the objects to add, replace or remove. To compute a set, the assigner
// lists everything that the node needs now and compares the list with what it has sent.
//
// A task does not contain its spec. That is in an [object.Revision], which all tasks of one
// version of a service share.
//
// Each set thus costs time in proportion to the node's tasks. Tracking which tasks have changed
// would need reference counts for the shared objects. With 10,000 nodes of ten tasks each, that
// saves less than a fifth of the processor time (BenchmarkAssign), so we do not. It would be
// about three times faster with a hundred tasks on each node.
//
// An assigner belongs to the goroutine that sends on the session.
type assigner struct {
	// node is the ID of the node.
	node string
	// format is the node's format level: the kinds and fields that its version of Skep can
	// decode. Objects that need a higher level are not sent.
	format object.Format

	// sent has an entry for each object that the node needed at the time of the last set. The
	// value is the object's variant at that time: see [need].
	//
	// Invariant: a node that has applied all sets so far holds exactly these objects, except
	// for those above its format level. A set that cannot be sent ends the session, and the
	// next session starts with an empty map.
	sent map[objectKey]string

	// sets is the number of sets so far. Set n results in version n and applies to version n-1,
	// which lets the node detect a missing set. Set 1 is complete and applies to no version.
	sets uint64
}

// objectKey identifies an object in the store.
type objectKey struct {
	kind object.Kind
	key  string
}

// need is an object that a node needs.
type need struct {
	// object is the object in the form in which it is sent.
	object object.Object

	// variant is the part of the object that can change and that matters to the node. The
	// object is sent again when its variant changes. The object's version would not do: it
	// also changes with each status that the node itself reports.
	//
	// The variant of a task is its desired state. That of a revision is the swarm's default
	// log driver, if the revision uses it, and its anonymous volumes. Secrets and configs have none, because their data
	// never changes.
	variant string
}

// needs is everything that a node needs at one time.
type needs map[objectKey]need

// next returns the next set of assignments, or nil if the node is up to date.
//
// held reports whether the stop of a task must wait because other nodes still send it
// connections. The node is told to keep such a task running.
func (a *assigner) next(snap *store.Snapshot, held func(task string) bool) (*wire.Assignments, error) {
	needed := needsOf(snap, a.node, held)
	items, err := a.diff(needed)
	if err != nil {
		return nil, err
	}
	a.record(needed)

	first := a.sets == 0
	if len(items) == 0 && !first {
		return nil, nil
	}
	a.sets++
	set := &wire.Assignments{Complete: first, Items: items, ResultsIn: version(a.sets)}
	if !first {
		set.AppliesTo = version(a.sets - 1)
	}
	return set, nil
}

// diff returns the items that turn a.sent into needed, sorted by kind and key.
func (a *assigner) diff(needed needs) ([]wire.Item, error) {
	var items []wire.Item
	for k := range a.sent {
		if _, ok := needed[k]; !ok {
			items = append(items, wire.Item{Kind: k.kind, Key: k.key}) // no data means "remove"
		}
	}
	for k, n := range needed {
		if variant, ok := a.sent[k]; ok && variant == n.variant {
			continue
		}
		// The scheduler gives a node nothing that it cannot decode, but the node may have
		// been downgraded since. The check is slow, so nodes of this version are spared it.
		if a.format < object.CurrentFormat && object.Needs(n.object) > a.format {
			continue
		}
		item, err := wire.Pack(n.object)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	slices.SortFunc(items, func(x, y wire.Item) int { return cmp.Or(cmp.Compare(x.Kind, y.Kind), cmp.Compare(x.Key, y.Key)) })
	return items, nil
}

// record replaces a.sent by needed.
func (a *assigner) record(needed needs) {
	a.sent = make(map[objectKey]string, len(needed))
	for k, n := range needed {
		a.sent[k] = n.variant
	}
}

// needsOf lists the tasks that are assigned to a node, and the objects that they refer to.
func needsOf(snap *store.Snapshot, node string, held func(task string) bool) needs {
	needed := needs{}
	for t := range snap.Tasks.By(store.ByNode, node) {
		if !isAssigned(t) {
			continue
		}
		if object.Ended(t.DesiredState) && held(t.ID) {
			t = t.Clone().(*object.Task)
			t.DesiredState = swarm.TaskStateRunning
		}
		rev := snap.Revision(t.ServiceID, t.SpecVersion)
		if rev == nil {
			needed.add(t, string(t.DesiredState))
			continue
		}
		sent := withNames(snap, withAwait(snap, t, rev), rev)
		needed.add(sent, string(t.DesiredState))
		needed.addRevision(snap, rev)
		// A task that has ended, or is told to, no longer needs its secrets and configs.
		if !object.Ended(t.Status.State) && !object.Ended(t.DesiredState) {
			needed.addSecretsAndConfigs(snap, rev.Spec.ContainerSpec)
		}
	}
	return needed
}

func (n needs) add(o object.Object, variant string) {
	n[objectKey{kind: o.Kind(), key: o.Key()}] = need{object: o, variant: variant}
}

// addRevision adds a revision, with the swarm's default log driver unless it has its own. A new
// default applies only to containers that are created afterwards.
func (n needs) addRevision(snap *store.Snapshot, rev *object.Revision) {
	rev, variant := withAnonymous(snap, rev)
	driver := snap.LogDriver(rev)
	if driver == rev.Spec.LogDriver {
		n.add(rev, variant)
		return
	}
	withDefault := *rev
	withDefault.Spec.LogDriver = driver
	n.add(&withDefault, variant+fmt.Sprintf("%q", *driver))
}

func (n needs) addSecretsAndConfigs(snap *store.Snapshot, spec *swarm.ContainerSpec) {
	if spec == nil {
		return
	}
	for _, ref := range spec.Secrets {
		if secret, ok := snap.Secrets.Get(ref.SecretID); ok {
			n.add(secret, "")
		}
	}
	for _, ref := range spec.Configs {
		if config, ok := snap.Configs.Get(ref.ConfigID); ok {
			n.add(config, "")
		}
	}
}

// isAssigned reports whether the scheduler has given a task to its node. The task of a global
// service has a node ID before that.
func isAssigned(t *object.Task) bool {
	return object.Rank(t.Status.State) >= object.Rank(swarm.TaskStateAssigned)
}

// assignment holds the fields of a task that can change and that [needsOf] depends on. A change
// of a task wakes its node's session only if it changes the assignment. Most status reports do not.
type assignment struct {
	node    string
	desired swarm.TaskState
	ended   bool
}

// assignmentOf returns the zero value for a task that is nil or not assigned yet.
func assignmentOf(t *object.Task) assignment {
	if t == nil || !isAssigned(t) {
		return assignment{}
	}
	return assignment{node: t.NodeID, desired: t.DesiredState, ended: object.Ended(t.Status.State)}
}

package store

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

// Cluster returns the object about the swarm itself, or nil if there is none yet.
//
//go:noinline
func (s *Snapshot) Cluster() *object.Cluster {
	first, _ := reveal(s.Clusters.tree).rows.Min()
	c, _ := first.object.(*object.Cluster)
	return c
}

// Get returns the object of any kind with this key, or nil.
func (s *Snapshot) Get(k object.Kind, id string) object.Object {
	stored, ok := kindByName[k]
	if !ok {
		return nil
	}
	o, _ := hiddenTree{stored.treeIn(s)}.get(id).(object.Object)
	return o
}

func empty() *Snapshot {
	s := &Snapshot{tallies: newTallies()}
	for _, k := range kinds {
		k.setTree(s, newTree(k.newSchema()))
	}
	return s
}

func taskIndexes() []order[*object.Task] {
	byService := tasksByService()
	byNode := by(ByNode, func(t *object.Task) *string { return &t.NodeID })
	return []order[*object.Task]{byService, byService.where(Unsettled, unsettled), byNode, byNode.where(Leaving, leaving)}
}

func unsettled(t *object.Task) bool {
	if t.Status.State == swarm.TaskStateRunning {
		return t.DesiredState != swarm.TaskStateRunning
	}
	return !object.Ended(t.Status.State)
}

func leaving(t *object.Task) bool { return t.Leaving && !object.Ended(t.Status.State) }

func revisionsByKey() order[*object.Revision] {
	return order[*object.Revision]{
		group:  compareRevisions,
		search: func(r *object.Revision, key string) { r.ServiceID, r.SpecVersion = cutRevisionKey(key) },
		key:    func(r *object.Revision) string { return r.ServiceID }, // enough for a row's prefix
	}
}

func compareRevisions(a, b *object.Revision) int {
	return cmp.Or(strings.Compare(a.ServiceID, b.ServiceID), cmp.Compare(a.SpecVersion.Index, b.SpecVersion.Index))
}

func cutRevisionKey(key string) (serviceID string, v swarm.Version) {
	serviceID, n, _ := strings.Cut(key, "/")
	v.Index, _ = strconv.ParseUint(n, 10, 64) // an invalid key gives version 0, which no revision has
	return serviceID, v
}

// Revision returns what a task runs, or nil if the revision was removed.
func (s *Snapshot) Revision(serviceID string, v swarm.Version) *object.Revision {
	t := reveal(s.Revisions.tree)
	p := t.schema.probes.Get().(*object.Revision)
	defer t.schema.probes.Put(p)
	p.ServiceID, p.SpecVersion = serviceID, v
	r, _ := t.rows.Get(t.schema.row(p))
	revision, _ := r.object.(*object.Revision)
	return revision
}

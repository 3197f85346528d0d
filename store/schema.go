package store

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"github.com/tidwall/btree"

	"skep/store/object"
)

// Cluster returns the object about the swarm itself, or nil if there is none yet.
func (s *Snapshot) Cluster() *object.Cluster {
	first, _ := s.Clusters.rows.Min()
	c, _ := first.object.(*object.Cluster)
	return c
}

// Get returns the object of any kind with this key, or nil.
func (s *Snapshot) Get(k object.Kind, id string) object.Object {
	stored, ok := kindByName[k]
	if !ok {
		return nil
	}
	return stored.tableIn(s).getObject(id)
}

func empty() *Snapshot {
	s := &Snapshot{
		counts:     new(btree.Map[string, TaskCounts]),
		attached:   btree.NewBTreeGOptions(attached.less, btree.Options{NoLocks: true}),
		containers: new(btree.Map[containerKey, int]),
		states:     map[swarm.TaskState]int{},
	}
	for _, k := range kinds {
		k.createTable(s)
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
	p := s.Revisions.schema.pool.Get().(*object.Revision)
	defer s.Revisions.schema.pool.Put(p)
	p.ServiceID, p.SpecVersion = serviceID, v
	r, _ := s.Revisions.rows.Get(s.Revisions.schema.row(p))
	revision, _ := r.object.(*object.Revision)
	return revision
}

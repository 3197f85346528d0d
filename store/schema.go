package store

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"github.com/tidwall/btree"

	"skep/store/object"
)

// Snapshot is the state at one moment. It never changes.
type Snapshot struct {
	// Index is the version of the last change, and of the objects that it
	// changed.
	Index                 uint64
	Clusters              *Table[*object.Cluster]
	Nodes                 *Table[*object.Node]
	Services              *Table[*object.Service]
	Revisions             *Table[*object.Revision]
	Tasks                 *Table[*object.Task]
	Secrets               *Table[*object.Secret]
	Configs               *Table[*object.Config]
	Networks              *Table[*object.Network]
	StandaloneAttachments *Table[*object.StandaloneAttachment]
	// PoolContainers may not have all records of the pool: see [Snapshot.PoolRecords].
	PoolContainers *Table[*object.PoolContainer]

	counts   *btree.Map[string, TaskCounts] // by service
	attached *btree.BTreeG[attached]
	states   map[swarm.TaskState]int

	containers *btree.Map[containerKey, int]
}

// Cluster returns the object about the swarm itself, or nil if there is none yet.
func (s *Snapshot) Cluster() *object.Cluster {
	c, _ := s.Clusters.rows.Min()
	return c.object
}

// Get returns the object of any kind with this key, or nil.
func (s *Snapshot) Get(k object.Kind, id string) object.Object {
	switch k {
	case object.KindCluster:
		return get(s.Clusters, id)
	case object.KindNode:
		return get(s.Nodes, id)
	case object.KindService:
		return get(s.Services, id)
	case object.KindRevision:
		return get(s.Revisions, id)
	case object.KindTask:
		return get(s.Tasks, id)
	case object.KindSecret:
		return get(s.Secrets, id)
	case object.KindConfig:
		return get(s.Configs, id)
	case object.KindNetwork:
		return get(s.Networks, id)
	case object.KindStandaloneAttachment:
		return get(s.StandaloneAttachments, id)
	case object.KindPoolContainer:
		return get(s.PoolContainers, id)
	}
	return nil
}

// get avoids a nil pointer in a non-nil interface.
func get[T object.Object](t *Table[T], id string) object.Object {
	if o, ok := t.Get(id); ok {
		return o
	}
	return nil
}

func empty() *Snapshot {
	tasksByNode := by(ByNode, func(t *object.Task) *string { return &t.NodeID })
	s := &Snapshot{
		counts:     new(btree.Map[string, TaskCounts]),
		attached:   btree.NewBTreeGOptions(attached.less, btree.Options{NoLocks: true}),
		containers: new(btree.Map[containerKey, int]),
		states:     map[swarm.TaskState]int{},
		Clusters: newTable(
			by("", func(c *object.Cluster) *string { return &c.ID })),
		Nodes: newTable(
			by("", func(n *object.Node) *string { return &n.ID }),
			byName(func(n *object.Node) *string { return &n.Description.Hostname }),
			nodesByRole(), nodesByKey()),
		Services: newTable(
			by("", func(s *object.Service) *string { return &s.ID }),
			byName(func(s *object.Service) *string { return &s.Spec.Name })),
		Revisions: newTable(
			order[*object.Revision]{
				group:  compareRevisions,
				search: func(r *object.Revision, key string) { r.ServiceID, r.SpecVersion = cutRevisionKey(key) },
				key:    func(r *object.Revision) string { return r.ServiceID }, // enough for a row's prefix
			},
			by(ByService, func(r *object.Revision) *string { return &r.ServiceID })),
		Tasks: newTable(
			by("", func(t *object.Task) *string { return &t.ID }),
			tasksByService(), tasksByService().where(Unsettled, unsettled),
			tasksByNode, tasksByNode.where(Leaving, leaving)),
		Secrets: newTable(
			by("", func(s *object.Secret) *string { return &s.ID }),
			byName(func(s *object.Secret) *string { return &s.Spec.Name })),
		Configs: newTable(
			by("", func(c *object.Config) *string { return &c.ID }),
			byName(func(c *object.Config) *string { return &c.Spec.Name })),
		Networks: newTable(
			by("", func(n *object.Network) *string { return &n.ID }),
			byName(func(n *object.Network) *string { return &n.Spec.Name })),
		StandaloneAttachments: newTable(
			by("", func(g *object.StandaloneAttachment) *string { return &g.ID }),
			by(ByNode, func(g *object.StandaloneAttachment) *string { return &g.NodeID })),
		PoolContainers: newTable(
			by("", func(p *object.PoolContainer) *string { return &p.ID })),
	}
	return s
}

func unsettled(t *object.Task) bool {
	if t.Status.State == swarm.TaskStateRunning {
		return t.DesiredState != swarm.TaskStateRunning
	}
	return !object.Ended(t.Status.State)
}

func leaving(t *object.Task) bool { return t.Leaving && !object.Ended(t.Status.State) }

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
	return r.object
}

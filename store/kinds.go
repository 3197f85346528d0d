package store

import "skep/store/object"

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
	PoolContainers        *Table[*object.PoolContainer]
	Volumes               *Table[*object.Volume]
	StateBackups          *Table[*object.StateBackup]
	Notifiers             *Table[*object.Notifier]
	Proxies               *Table[*object.Proxy]
	Certificates          *Table[*object.Certificate]
	Addresses             *Table[*object.Address]
	Stacks                *Table[*object.Stack]
	Releases              *Table[*object.Release]
	StackDecisions        *Table[*object.StackDecisions]

	// tallies holds a *[tallies]. Its type is hidden for the reason given at [Table].
	tallies any
}

// kinds is the only list of the stored kinds. Its order is that of the sections of a saved
// snapshot. Add a new kind before the last entry: a snapshot must end with a section that is
// never left out, so that a truncated one is noticed.
var kinds = []anyKind{
	define(kind[*object.Cluster]{
		table:       func(s *Snapshot) **Table[*object.Cluster] { return &s.Clusters },
		id:          byID(func(c *object.Cluster) *string { return &c.ID }),
		name:        func(c *object.Cluster) *string { return &c.Spec.Name },
		alwaysSaved: true,
	}),
	define(kind[*object.Node]{
		table:       func(s *Snapshot) **Table[*object.Node] { return &s.Nodes },
		id:          byID(func(n *object.Node) *string { return &n.ID }),
		name:        func(n *object.Node) *string { return &n.Description.Hostname },
		indexes:     []order[*object.Node]{nodesByRole(), nodesByKey(), nodesByState()},
		alwaysSaved: true,
	}),
	define(kind[*object.Service]{
		table:       func(s *Snapshot) **Table[*object.Service] { return &s.Services },
		id:          byID(func(s *object.Service) *string { return &s.ID }),
		name:        func(s *object.Service) *string { return &s.Spec.Name },
		conflict:    serviceConflict,
		grows:       true,
		alwaysSaved: true,
	}),
	define(kind[*object.Revision]{
		table:       func(s *Snapshot) **Table[*object.Revision] { return &s.Revisions },
		id:          revisionsByKey(),
		indexes:     []order[*object.Revision]{by(ByService, func(r *object.Revision) *string { return &r.ServiceID })},
		alwaysSaved: true,
	}),
	define(kind[*object.Task]{
		table:       func(s *Snapshot) **Table[*object.Task] { return &s.Tasks },
		id:          byID(func(t *object.Task) *string { return &t.ID }),
		indexes:     taskIndexes(),
		alwaysSaved: true,
	}),
	define(kind[*object.Secret]{
		table:       func(s *Snapshot) **Table[*object.Secret] { return &s.Secrets },
		id:          byID(func(s *object.Secret) *string { return &s.ID }),
		name:        func(s *object.Secret) *string { return &s.Spec.Name },
		conflict:    nameConflict[*object.Secret],
		grows:       true,
		alwaysSaved: true,
	}),
	define(kind[*object.Config]{
		table:       func(s *Snapshot) **Table[*object.Config] { return &s.Configs },
		id:          byID(func(c *object.Config) *string { return &c.ID }),
		name:        func(c *object.Config) *string { return &c.Spec.Name },
		conflict:    nameConflict[*object.Config],
		grows:       true,
		alwaysSaved: true,
	}),
	define(kind[*object.Network]{
		table:       func(s *Snapshot) **Table[*object.Network] { return &s.Networks },
		id:          byID(func(n *object.Network) *string { return &n.ID }),
		name:        func(n *object.Network) *string { return &n.Spec.Name },
		conflict:    networkConflict,
		grows:       true,
		alwaysSaved: true,
	}),
	define(kind[*object.PoolContainer]{
		table: func(s *Snapshot) **Table[*object.PoolContainer] { return &s.PoolContainers },
		id:    byID(func(p *object.PoolContainer) *string { return &p.ID }),
		grows: true,
	}),
	define(kind[*object.Volume]{
		table:    func(s *Snapshot) **Table[*object.Volume] { return &s.Volumes },
		id:       byID(func(v *object.Volume) *string { return &v.ID }),
		name:     func(v *object.Volume) *string { return &v.Name },
		conflict: nameConflict[*object.Volume],
		grows:    true,
	}),
	define(kind[*object.StateBackup]{
		table: func(s *Snapshot) **Table[*object.StateBackup] { return &s.StateBackups },
		id:    byID(func(b *object.StateBackup) *string { return &b.ID }),
		grows: true,
	}),
	define(kind[*object.Notifier]{
		table:    func(s *Snapshot) **Table[*object.Notifier] { return &s.Notifiers },
		id:       byID(func(n *object.Notifier) *string { return &n.ID }),
		name:     func(n *object.Notifier) *string { return &n.Name },
		conflict: nameConflict[*object.Notifier],
		grows:    true,
	}),
	define(kind[*object.Proxy]{
		table: func(s *Snapshot) **Table[*object.Proxy] { return &s.Proxies },
		id:    byID(func(p *object.Proxy) *string { return &p.ID }),
		grows: true,
	}),
	define(kind[*object.Certificate]{
		table: func(s *Snapshot) **Table[*object.Certificate] { return &s.Certificates },
		id:    byID(func(c *object.Certificate) *string { return &c.ID }),
		grows: true,
	}),
	define(kind[*object.Address]{
		table: func(s *Snapshot) **Table[*object.Address] { return &s.Addresses },
		id:    byID(func(a *object.Address) *string { return &a.ID }),
		grows: true,
	}),
	define(kind[*object.Stack]{
		table: func(s *Snapshot) **Table[*object.Stack] { return &s.Stacks },
		id:    byID(func(s *object.Stack) *string { return &s.ID }),
		grows: true,
	}),
	define(kind[*object.Release]{ // no growth, so that a full disk does not prevent a rollback
		table:   func(s *Snapshot) **Table[*object.Release] { return &s.Releases },
		id:      byID(func(r *object.Release) *string { return &r.ID }),
		indexes: []order[*object.Release]{by(ByStack, func(r *object.Release) *string { return &r.Stack })},
	}),
	define(kind[*object.StackDecisions]{
		table: func(s *Snapshot) **Table[*object.StackDecisions] { return &s.StackDecisions },
		id:    byID(func(d *object.StackDecisions) *string { return &d.ID }),
	}),
	define(kind[*object.StandaloneAttachment]{
		table:       func(s *Snapshot) **Table[*object.StandaloneAttachment] { return &s.StandaloneAttachments },
		id:          byID(func(a *object.StandaloneAttachment) *string { return &a.ID }),
		indexes:     []order[*object.StandaloneAttachment]{by(ByNode, func(a *object.StandaloneAttachment) *string { return &a.NodeID })},
		alwaysSaved: true,
	}),
}

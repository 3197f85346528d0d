package overview

import (
	"cmp"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store"
	"skep/store/custody"
	"skep/store/object"
)

// Swarm is a snapshot, with the functions by which the Engine API derives values
// from it, so that dashboard and command line agree.
type Swarm struct {
	*store.Snapshot
	Mode     func(swarm.ServiceMode) string
	Count    func(*store.Snapshot, *object.Service) *swarm.ServiceStatus
	UpToDate func(*object.Task) bool
	// Stale is set if there is no leader. The states of nodes and tasks are then unknown.
	Stale bool
}

// part returns the records of a node, or of a service and its tasks.
func (s Swarm) part(k store.Key, now time.Time) part {
	p := part{tables: Tables{}}
	switch o := s.Get(k.Kind, k.ID).(type) {
	case *object.Node:
		p.tables["nodes"] = Table{o.ID: s.node(o)}
	case *object.Service:
		if !o.PendingDelete {
			p.tables["services"] = Table{o.ID: s.service(o)}
		}
	}
	if k.Kind == object.KindService {
		if p.tables["tasks"], p.until = s.currentTasks(k.ID, now); len(p.tables["tasks"]) == 0 {
			delete(p.tables, "tasks")
		}
	}
	return p
}

// Tables returns the records that do not depend on tasks. A [Follower] has the others.
func (s Swarm) Tables() Tables {
	t := Tables{"networks": s.networks(), "secrets": {}, "configs": {}}
	uses, kept := custody.UsesIn(s.Snapshot), s.forRollbacks()
	for o := range s.Secrets.All() {
		t["secrets"][o.ID] = payload(o.Spec.Annotations, o.CreatedAt, uses[o.ID], kept[o.ID])
	}
	for o := range s.Configs.All() {
		t["configs"][o.ID] = payload(o.Spec.Annotations, o.CreatedAt, uses[o.ID], kept[o.ID])
	}
	return t
}

// forRollbacks returns the fields Previous and Releases of the secrets and configs that have them, by ID.
func (s Swarm) forRollbacks() map[string]Payload {
	kept := map[string]Payload{}
	for o := range s.Services.All() {
		if o.PreviousSpec == nil || o.PendingDelete {
			continue
		}
		for _, id := range object.PayloadIDs(o.PreviousSpec.TaskTemplate.ContainerSpec) {
			kept[id] = Payload{Previous: slices.Compact(append(kept[id].Previous, o.Spec.Name))}
		}
	}
	for r := range s.Releases.All() {
		for _, spec := range r.Specs() {
			for _, id := range object.PayloadIDs(spec.TaskTemplate.ContainerSpec) {
				p := kept[id]
				if p.Releases == nil {
					p.Releases = map[string][]uint64{}
				}
				if at, found := slices.BinarySearch(p.Releases[r.Stack], r.Number); !found {
					p.Releases[r.Stack] = slices.Insert(p.Releases[r.Stack], at, r.Number)
				}
				kept[id] = p
			}
		}
	}
	return kept
}

func payload(a swarm.Annotations, created time.Time, uses []custody.Use, kept Payload) Payload {
	p := Payload{Name: a.Name, Stack: a.Labels[api.StackLabel], Created: created, Previous: kept.Previous, Releases: kept.Releases}
	for _, u := range uses {
		if u.Service == nil {
			p.Swarm = append(p.Swarm, u.How)
		} else {
			p.Services = append(p.Services, u.Service.ID)
		}
	}
	return p
}

func (s Swarm) node(n *object.Node) Node {
	d := n.Description
	r := Node{
		Name: cmp.Or(d.Hostname, n.ID), Addr: n.Status.Addr, Version: d.Engine.EngineVersion,
		Platform: d.Platform.OS + "/" + d.Platform.Architecture,
		Role:     n.Spec.Role, Availability: n.Spec.Availability, State: n.Status.State, Message: n.Status.Message,
		Manager: n.ManagerStatus, Labels: map[string]string{}, Total: Resources{d.Resources.NanoCPUs, d.Resources.MemoryBytes},
	}
	if s.Stale {
		r.State, r.Message = swarm.NodeStateUnknown, ""
		if r.Manager != nil {
			r.Manager = &swarm.ManagerStatus{Reachability: swarm.ReachabilityUnknown, Addr: r.Manager.Addr}
		}
	}
	for key, value := range n.Labels() {
		r.Labels["node.labels."+key] = value
	}
	for key, value := range d.Engine.Labels {
		r.Labels["engine.labels."+key] = value
	}
	for t := range s.Tasks.By(store.ByNode, n.ID) {
		if object.Over(t) {
			continue
		}
		if rev := s.Revision(t.ServiceID, t.SpecVersion); rev != nil && rev.Spec.Resources != nil && rev.Spec.Resources.Reservations != nil {
			r.Reserved.NanoCPUs += rev.Spec.Resources.Reservations.NanoCPUs
			r.Reserved.MemoryBytes += rev.Spec.Resources.Reservations.MemoryBytes
		}
	}
	return r
}

func (s Swarm) service(o *object.Service) Service {
	r := Service{
		Name: o.Spec.Name, Stack: o.Spec.Labels[api.StackLabel], Image: object.ImageOf(&o.Spec.TaskTemplate), Mode: s.Mode(o.Spec.Mode),
		Version: o.Version.Index, Created: o.CreatedAt, ServiceStatus: *s.Count(s.Snapshot, o),
		Update: o.UpdateStatus, Ports: o.Endpoint.Ports,
	}
	r.UnknownTasks = min(r.RunningTasks, UnconfirmedTasks(s.Snapshot)[o.ID])
	r.RunningTasks -= r.UnknownTasks
	if o.PreviousSpec != nil {
		r.PreviousImage = object.ImageOf(&o.PreviousSpec.TaskTemplate)
	}
	for _, n := range o.Spec.TaskTemplate.Networks {
		r.Networks = append(r.Networks, n.Target)
	}
	if c := o.Spec.TaskTemplate.ContainerSpec; c != nil {
		for _, ref := range c.Secrets {
			r.Secrets = append(r.Secrets, ref.SecretID)
		}
		for _, ref := range c.Configs {
			r.Configs = append(r.Configs, ref.ConfigID)
		}
	}
	return r
}

func (s Swarm) networks() Table {
	table := Table{}
	for n := range s.Networks.All() {
		if n.PendingDelete {
			continue
		}
		r := Network{
			Name: n.Spec.Name, Stack: n.Spec.Labels[api.StackLabel], Problem: n.Problem, Containers: map[string]string{},
			Ingress: n.Spec.Ingress, Internal: n.Spec.Internal, Attachable: n.Spec.Attachable, Encrypted: n.Encrypted(),
		}
		if n.IPAMOptions != nil {
			for _, c := range n.IPAMOptions.Configs {
				r.Subnets = append(r.Subnets, c.Subnet)
			}
		}
		table[n.ID] = r
	}
	for a := range s.StandaloneAttachments.All() {
		if n, ok := table[a.Network.ID].(Network); ok {
			n.Containers[a.ContainerID] = a.Name
		}
	}
	return table
}

// UnconfirmedTasks returns, by the ID of their service, how many tasks ran on nodes that are
// [problems.Unconfirmed].
func UnconfirmedTasks(s *store.Snapshot) map[string]uint64 {
	counts := map[string]uint64{}
	for n := range s.Nodes.All() {
		if !problems.Unconfirmed(n.Node) {
			continue
		}
		for t := range s.Tasks.By(store.ByNode, n.ID) {
			if t.Status.State == swarm.TaskStateRunning {
				counts[t.ServiceID]++
			}
		}
	}
	return counts
}

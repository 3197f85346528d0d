package homes

import (
	"cmp"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	swarmvolumes "skep/store/volumes"
)

// Sharing says which services mount the same local volume or directory, in one snapshot.
//
// Under Compose such services see the same files. In a swarm they do only on one node. Global
// services are left out, because they are meant to have a copy on each node.
type Sharing struct {
	snap *store.Snapshot
	// users has the services of each volume or path, the oldest first. uses is the reverse, by
	// the service's name.
	users map[string][]user
	uses  map[string][]string
}

type user struct {
	service *object.Service
	writes  bool
}

// NewSharing reads the services of a snapshot. Each draft takes the place of the service of its
// name, or is a new one.
func NewSharing(s *store.Snapshot, drafts ...*object.Service) *Sharing {
	sh := &Sharing{snap: s, users: map[string][]user{}, uses: map[string][]string{}}
	var all []*object.Service
	for svc := range s.Services.All() {
		replaced := func(d *object.Service) bool { return d.Spec.Name == svc.Spec.Name }
		if !svc.PendingDelete && len(mountsOf(&svc.Spec.TaskTemplate)) > 0 && !slices.ContainsFunc(drafts, replaced) {
			all = append(all, svc)
		}
	}
	slices.SortFunc(all, func(a, b *object.Service) int {
		return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.Spec.Name, b.Spec.Name))
	})
	for _, svc := range append(all, drafts...) {
		if !object.IsGlobal(svc.Spec.Mode) {
			sh.add(svc)
		}
	}
	return sh
}

func (sh *Sharing) add(svc *object.Service) {
	writes := map[string]bool{}
	for _, m := range mountsOf(&svc.Spec.TaskTemplate) {
		if name := sh.shared(svc, m); name != "" {
			writes[name] = writes[name] || !m.ReadOnly
		}
	}
	for _, name := range slices.Sorted(maps.Keys(writes)) {
		sh.users[name] = append(sh.users[name], user{svc, writes[name]})
		sh.uses[svc.Spec.Name] = append(sh.uses[svc.Spec.Name], name)
	}
}

// shared returns the name under which other services can mount the data of a mount, or "".
func (sh *Sharing) shared(svc *object.Service, m mount.Mount) string {
	name, o := dataOf(m), m.VolumeOptions
	hasOptions := o != nil && o.DriverConfig != nil && len(o.DriverConfig.Options) > 0
	switch {
	case name == "", hasOptions, labelspec.DataAnywhere(svc.Spec.Labels)(name):
		return ""
	case m.Type == mount.TypeBind && !single(svc): // see [followed]
		return ""
	}
	// What is left of a template differs from slot to slot, or from node to node.
	name = expand(name, map[string]string{".Service.Name": svc.Spec.Name, ".Service.ID": svc.ID})
	if field.MatchString(name) || swarmvolumes.Named(sh.snap, name) != nil {
		return ""
	}
	return name
}

// written reports whether several services mount a volume or path, and one of them writes to it.
func (sh *Sharing) written(name string) bool {
	return len(sh.users[name]) > 1 && slices.ContainsFunc(sh.users[name], func(u user) bool { return u.writes })
}

// Partner is a service of one task that must run on the same node as another.
type Partner struct {
	Service *object.Service
	// Data is the volume or path that it shares, with that service or with an earlier partner.
	Data string
}

// Partners returns the services of one task that belong on one node with svc, the closest first.
// It is empty unless svc has one task itself.
func (sh *Sharing) Partners(svc *object.Service) []Partner {
	if !single(svc) {
		return nil
	}
	group := []Partner{{Service: svc}}
	joined, followed := map[string]bool{svc.Spec.Name: true}, map[string]bool{}
	for i := 0; i < len(group); i++ {
		for _, name := range sh.uses[group[i].Service.Spec.Name] {
			if followed[name] || !sh.written(name) {
				continue
			}
			followed[name] = true
			for _, u := range sh.users[name] {
				if single(u.service) && !joined[u.service.Spec.Name] {
					joined[u.service.Spec.Name] = true
					group = append(group, Partner{u.service, name})
				}
			}
		}
	}
	return group[1:]
}

// Running returns the nodes to which the tasks of a service are assigned, and on which they are to run.
func Running(s *store.Snapshot, svc *object.Service) (nodes []string) {
	for t := range s.Tasks.By(store.ByService, svc.ID) {
		if active(t) && !t.IsPreDeploy() && !slices.Contains(nodes, t.NodeID) {
			nodes = append(nodes, t.NodeID)
		}
	}
	return nodes
}

// Last returns the node on which the partner last had the data that it shares, or "".
func (p Partner) Last(s *store.Snapshot) string {
	sh := Sharing{snap: s}
	had := func(t *object.Task) bool {
		rev := s.Revision(t.ServiceID, t.SpecVersion)
		return rev != nil && Ran(t) && slices.ContainsFunc(mountsOf(&rev.Spec), func(m mount.Mount) bool { return sh.shared(p.Service, m) == p.Data })
	}
	var last *object.Task
	for t := range s.Tasks.By(store.ByService, p.Service.ID) {
		if had(t) && (last == nil || t.CreatedAt.After(last.CreatedAt)) {
			last = t
		}
	}
	if last == nil {
		return ""
	}
	return last.NodeID
}

// Split is a volume or a directory of which the services that share it use different copies.
type Split struct {
	Data string
	// Services has the names of the services on each node, by its ID.
	Services map[string][]string
	// Home is the node of the oldest service that writes, whose copy is the most likely to be wanted.
	Home string
}

// Splits returns the data that is split now, sorted by name.
func (sh *Sharing) Splits() (all []Split) {
	for _, name := range slices.Sorted(maps.Keys(sh.users)) {
		if !sh.written(name) {
			continue
		}
		split := Split{Data: name, Services: map[string][]string{}}
		placed := 0 // the services that use the data on some node
		for _, u := range sh.users[name] {
			nodes := sh.usedOn(u.service, name)
			for _, node := range nodes {
				split.Services[node] = append(split.Services[node], u.service.Spec.Name)
			}
			if len(nodes) > 0 && u.writes {
				split.Home = cmp.Or(split.Home, nodes[0])
			}
			placed += min(len(nodes), 1)
		}
		onSeveralNodes := len(split.Services) > 1
		hasWriter := split.Home != ""
		if placed > 1 && onSeveralNodes && hasWriter {
			all = append(all, split)
		}
	}
	return all
}

// usedOn returns the nodes that are up and on which a service uses some data. A job's run may be over
// before anybody looks, so its last one counts until the next.
func (sh *Sharing) usedOn(svc *object.Service, name string) []string {
	nodes := Running(sh.snap, svc)
	if len(nodes) == 0 && svc.Cron != nil {
		nodes = []string{Partner{svc, name}.Last(sh.snap)}
	}
	return slices.DeleteFunc(nodes, func(id string) bool {
		n, ok := sh.snap.Nodes.Get(id)
		return !ok || n.Status.State == swarm.NodeStateDown
	})
}

// Tie returns the local volume or directory that the task of a service's slot would leave behind or
// lose sight of if it left a node, as in "volume uploads". It is empty if there is none.
func Tie(s *store.Snapshot, svc *object.Service, slot int, node string) string {
	t := &object.Task{ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Slot: max(slot, 1)}
	for _, tr := range Of(s, t) {
		if tr.Task.NodeID == node && !givenUp(s, svc, tr) {
			return labelspec.DescribeData(Name(s, tr))
		}
	}
	if !MountsData(&svc.Spec.TaskTemplate) {
		return ""
	}
	for _, p := range NewSharing(s).Partners(svc) {
		if slices.Contains(Running(s, p.Service), node) {
			return labelspec.DescribeData(p.Data)
		}
	}
	return ""
}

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
	// users maps a volume name or a path to the services that mount it, the oldest first. uses maps the name of a
	// service to its volumes and paths.
	users map[string][]user
	uses  map[string][]string
}

// user is a service that mounts a volume or a path.
type user struct {
	service *object.Service
	writes  bool
}

// NewSharing indexes the services of a snapshot. drafts are services as a deploy would leave them: each replaces the
// stored service of its name, or is added.
func NewSharing(s *store.Snapshot, drafts ...*object.Service) *Sharing {
	sh := &Sharing{snap: s, users: map[string][]user{}, uses: map[string][]string{}}
	var all []*object.Service
	for svc := range s.Services.All() {
		replaced := func(d *object.Service) bool { return d.Spec.Name == svc.Spec.Name }
		mayShare := !svc.PendingDelete && len(object.MountsOf(&svc.Spec.TaskTemplate)) > 0
		if mayShare && !slices.ContainsFunc(drafts, replaced) {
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
	for _, m := range object.MountsOf(&svc.Spec.TaskTemplate) {
		if name := sh.shared(svc, m); name != "" {
			writes[name] = writes[name] || !m.ReadOnly
		}
	}
	for _, name := range slices.Sorted(maps.Keys(writes)) {
		sh.users[name] = append(sh.users[name], user{svc, writes[name]})
		sh.uses[svc.Spec.Name] = append(sh.uses[svc.Spec.Name], name)
	}
}

// shared returns the volume name or path under which other services can mount the data of a mount, or "" if the mount
// does not count as shared local data.
func (sh *Sharing) shared(svc *object.Service, m mount.Mount) string {
	name := dataOf(m)
	switch {
	case name == "", object.HasDriverOptions(m), labelspec.DataAnywhere(svc.Spec.Labels)(name):
		return ""
	case m.Type == mount.TypeBind && !single(svc): // see [followed]
		return ""
	}
	// A field that is left after this expansion differs from slot to slot, or from node to node. A swarm volume
	// is not local data.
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

// Partner is a service with one task that must run on the same node as another service, because they share data.
type Partner struct {
	Service *object.Service
	// Data is the volume or path that it shares with the other service, or with a partner earlier in the list.
	Data string
}

// Partners returns the services with one task that must run on the same node as svc. Sharing is transitive, so this is a
// breadth-first search, and direct partners come first. It is empty unless svc has one task itself.
func (sh *Sharing) Partners(svc *object.Service) []Partner {
	if !single(svc) {
		return nil
	}
	group := []Partner{{Service: svc}}
	joined := map[string]bool{svc.Spec.Name: true}
	visitedData := map[string]bool{}
	for i := 0; i < len(group); i++ {
		for _, name := range sh.uses[group[i].Service.Spec.Name] {
			if visitedData[name] || !sh.written(name) {
				continue
			}
			visitedData[name] = true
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
		isActiveReplica := active(t) && !t.IsPreDeploy()
		if isActiveReplica && !slices.Contains(nodes, t.NodeID) {
			nodes = append(nodes, t.NodeID)
		}
	}
	return nodes
}

// Last returns the ID of the node on which the partner last ran with the shared data, or "".
func (p Partner) Last(s *store.Snapshot) string {
	sh := Sharing{snap: s}
	ranWithData := func(t *object.Task) bool {
		rev := s.Revision(t.ServiceID, t.SpecVersion)
		isData := func(m mount.Mount) bool { return sh.shared(p.Service, m) == p.Data }
		return rev != nil && Ran(t) && slices.ContainsFunc(object.MountsOf(&rev.Spec), isData)
	}
	var last *object.Task
	for t := range s.Tasks.By(store.ByService, p.Service.ID) {
		isNewest := last == nil || t.CreatedAt.After(last.CreatedAt)
		if ranWithData(t) && isNewest {
			last = t
		}
	}
	if last == nil {
		return ""
	}
	return last.NodeID
}

// Split is a shared volume or directory whose services run on different nodes, and so see different files.
type Split struct {
	Data string
	// Services maps the ID of a node to the names of the services that use the data there.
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
			if len(nodes) > 0 {
				placed++
			}
		}
		onSeveralNodes := len(split.Services) > 1
		hasWriter := split.Home != ""
		isSpread := placed > 1 && onSeveralNodes
		if isSpread && hasWriter {
			all = append(all, split)
		}
	}
	return all
}

// usedOn returns the nodes that are not down and on which a service uses the named data. A scheduled job runs only
// briefly, so between its runs the node of the last run counts.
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

// Tie describes the local data that ties the task of a slot to a node, as in "volume uploads", or returns "". That is
// either the task's own data there, or data that it shares with a partner which runs there.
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

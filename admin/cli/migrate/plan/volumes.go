package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
)

// In Docker, a volume's name means a separate directory on each machine. In Skep, a swarm volume has
// one home. This file decides which machine's data moves, and refuses if that is not certain.

// Volume is the data of a name on one machine.
type Volume struct {
	// Node is the machine's ID in Docker's swarm.
	Name, Node string
	Users      []string
	// Size is 0 if no node of Skep has measured it.
	Size int64
	// PerNode is set if each node's tasks have their own data, which stays a local volume. The others
	// become swarm volumes, with the option shared if several tasks may write.
	PerNode, Shared bool
}

func namedVolumes(spec swarm.ServiceSpec) []mount.Mount {
	return slices.DeleteFunc(slices.Clone(mountsOf(spec)), func(m mount.Mount) bool { return m.Type != mount.TypeVolume || m.Source == "" })
}

// VolumeNames returns the names of the volumes that services mount.
func (d Docker) VolumeNames() (names []string) {
	for _, s := range d.Services {
		for _, m := range namedVolumes(s.Spec) {
			names = with(names, m.Source)
		}
	}
	return names
}

// use collects how the services of a group mount one volume name.
type use struct {
	name  string
	users []string
	// running has the nodes on which the users' tasks run, and past those on which any has had a container.
	running, past []string
	// driver is set if a mount names a volume plugin.
	driver string
	// declared is set if a mount has options, such as those of NFS, and bare if one has none.
	declared, bare bool
	// global and replicated are set if a service of that mode is among the users.
	global, replicated bool
	// allowed has, for each user, the nodes that meet its constraints.
	allowed map[string][]string
	// writers counts the tasks that may write at a time.
	writers uint64
}

func (u *use) add(d Docker, s Service, m mount.Mount) {
	u.users = with(u.users, s.Spec.Name)
	u.allowed[s.Spec.Name] = d.allowed(s.Spec)
	u.running = distinct(u.running, s.Nodes)
	u.past = distinct(u.past, d.nodesOf(s.ID, false))
	var driver mount.Driver
	if o := m.VolumeOptions; o != nil && o.DriverConfig != nil {
		driver = *o.DriverConfig
	}
	if driver.Name != "" && driver.Name != "local" {
		u.driver = driver.Name
	}
	u.declared = u.declared || len(driver.Options) > 0
	u.bare = u.bare || len(driver.Options) == 0
	global := s.Spec.Mode.Global != nil || s.Spec.Mode.GlobalJob != nil
	u.global = u.global || global
	u.replicated = u.replicated || !global
	if !m.ReadOnly {
		u.writers += concurrent(s.Spec)
	}
}

func distinct(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// concurrent returns how many tasks of a service may run at once. With start-first, that is more than its replicas.
func concurrent(spec swarm.ServiceSpec) uint64 {
	n := uint64(1)
	if r := spec.Mode.Replicated; r != nil && r.Replicas != nil {
		n = max(n, *r.Replicas)
	}
	for _, c := range []*swarm.UpdateConfig{spec.UpdateConfig, spec.RollbackConfig} {
		if c != nil && c.Order == swarm.UpdateOrderStartFirst {
			n++
		}
	}
	return n
}

func (g *Group) addVolumes(in Input) {
	uses := map[string]*use{}
	add := func(s Service, m mount.Mount) {
		if uses[m.Source] == nil {
			uses[m.Source] = &use{name: m.Source, allowed: map[string][]string{}}
		}
		uses[m.Source].add(in.Docker, s, m)
	}
	for _, s := range g.Services {
		for _, m := range namedVolumes(s.Spec) {
			add(s, m)
		}
	}
	// The stack's next deployment creates its jobs in Skep, where they must find their data.
	for _, s := range g.Staying(in.Docker) {
		for _, m := range namedVolumes(s.Spec) {
			if in.takesAlong(s.Spec, m) {
				add(Service{ID: s.ID, Spec: s.Spec}, m)
			}
		}
	}
	for _, name := range sortedKeys(uses) {
		g.addVolume(in, uses[name])
	}
	g.checkHomes()
	if in.Skep != nil {
		for _, id := range sortedKeys(in.Skep.Machines) {
			g.checkMachine(in.Skep.Machines[id])
		}
	}
}

// addVolume decides what becomes of one name: it is refused, is mounted again without a copy, stays a local
// volume on several nodes, or becomes a swarm volume.
func (g *Group) addVolume(in Input, u *use) {
	switch {
	case u.driver != "":
		g.refuse("volume %s has the driver %s, and Skep has no volume plugins", u.name, u.driver)
	case u.declared && u.bare:
		g.refuse("volume %s has options in only some of its mounts: specify the same options in every mount", u.name)
	case u.declared:
		// The options say where the data is, such as on a share. Skep mounts the same, and copies nothing.
		g.checkDeclared(in, u)
	case strings.Contains(u.name, "{{"):
		g.refuse("volume %s has a template in its name, and such volumes are not copied", u.name)
	case u.global && u.replicated:
		g.refuse("volume %s is mounted by a global service and by a replicated one, and such volumes are not copied", u.name)
	case in.Skep != nil && slices.Contains(in.Skep.Volumes, u.name):
		g.refuse("Skep has a volume %s already: remove it if you don't need its data", u.name)
	case len(u.pinnedTo()) > 1 && in.Homes[u.name] == "":
		// Constraints hold the users on different nodes, so each has always had its own data.
		g.note("volume %s stays a local volume on each of the nodes %s, with separate data, because constraints pin its services to those nodes", u.name, describe(in, u.name, u.pinnedTo()))
		for _, node := range u.pinnedTo() {
			g.addCopy(in, Volume{Name: u.name, Node: node, Users: u.users, PerNode: true})
		}
	default:
		for _, node := range g.choose(in, u) {
			g.checkUsers(in, u, node)
			g.addCopy(in, Volume{Name: u.name, Node: node, Users: u.users, PerNode: u.global, Shared: u.writers > 1 && !u.global})
		}
	}
}

// pinnedTo returns the nodes of the users if each can run on only one, or else nothing.
func (u *use) pinnedTo() (nodes []string) {
	for _, allowed := range u.allowed {
		if len(allowed) != 1 {
			return nil
		}
		nodes = distinct(nodes, allowed)
	}
	return nodes
}

// checkUsers refuses a home on which a user of the volume would never start.
func (g *Group) checkUsers(in Input, u *use, home string) {
	for _, user := range u.users {
		if !u.global && !slices.Contains(u.allowed[user], home) {
			g.refuse("volume %s would be on %s, where the constraints of service %s do not let it run: change them, or give that service a volume of another name",
				u.name, in.Docker.Hostname(home), user)
		}
	}
}

// checkDeclared refuses a volume whose options Docker ignores, because it existed without them.
func (g *Group) checkDeclared(in Input, u *use) {
	if in.remote() {
		g.note("volume %s has options, so it is not copied: the new machines must reach its share, and a local path or disk does not move", u.name)
	}
	for _, node := range u.running {
		if m, _ := in.Skep.machine(node); m.Volumes[u.name].Plain {
			g.refuse("volume %s is a plain directory on %s, although its mount has options: remove the options", u.name, in.Docker.Hostname(node))
		}
	}
}

// choose returns the nodes whose data moves. It returns none if it has refused the group.
func (g *Group) choose(in Input, u *use) []string {
	home, chosen := in.Homes[u.name]
	i := slices.IndexFunc(in.Docker.Nodes, func(n swarm.Node) bool { return n.Description.Hostname == home })
	inUse := len(u.running) > 0
	switch {
	case u.global && chosen:
		g.refuse("--volume %s: a global service mounts this volume, so each node keeps its own and there is no node to choose", u.name)
	case u.global:
		return distinct(u.past, holders(in, u.name))
	case chosen && i < 0:
		g.refuse("--volume %s=%s: Docker's swarm has no such node", u.name, home)
	case chosen && inUse && !slices.Contains(u.running, in.Docker.Nodes[i].ID):
		// The user has named a node with leftovers, and the data that the tasks work on would stay behind.
		g.refuse("--volume %s=%s: the volume is in use on %s", u.name, home, describe(in, u.name, u.running))
	case chosen:
		return []string{in.Docker.Nodes[i].ID}
	case len(u.running) == 1:
		return u.running // the tasks work on this data, whatever other nodes have under the name
	default:
		return g.guess(in, u)
	}
	return nil
}

// guess is choose for a volume that is in use on no node, or on several. It returns the only node that may
// have the data. If there are several, only the user can tell which is right.
func (g *Group) guess(in Input, u *use) []string {
	nodes := distinct(u.past, holders(in, u.name))
	switch {
	case len(nodes) > 1:
		g.refuse("volume %s is on %s: each node has its own data, so choose the node to copy it from with --volume %[1]s=NODE", u.name, describe(in, u.name, nodes))
		return nil
	case len(nodes) == 0 && in.Skep != nil:
		g.note("volume %s was not found on any node", u.name)
	}
	return nodes
}

// holders returns the machines on which the survey has found a volume in Docker.
func holders(in Input, name string) (nodes []string) {
	for _, n := range in.Docker.Nodes {
		if m, _ := in.Skep.machine(n.ID); m.Volumes[name].InDocker {
			nodes = append(nodes, n.ID)
		}
	}
	return nodes
}

func describe(in Input, name string, nodes []string) string {
	var parts []string
	for _, id := range nodes {
		part := in.Docker.Hostname(id)
		if m, ok := in.Skep.machine(id); ok {
			part += fmt.Sprintf(" (%s)", units.HumanSize(float64(m.Volumes[name].Size)))
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, ", ")
}

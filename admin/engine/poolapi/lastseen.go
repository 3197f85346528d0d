package poolapi

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/container"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store"
	"skep/store/object"
)

// lastSeen has the standalone containers of nodes.
type lastSeen struct {
	mu     sync.Mutex
	byNode map[string]map[string]container.Summary // guarded by mu; by the IDs of node and container
}

// note keeps containers of a node. With complete they are all that it has.
func (l *lastSeen) note(node string, complete bool, list ...container.Summary) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byNode == nil {
		l.byNode = map[string]map[string]container.Summary{}
	}
	if complete || l.byNode[node] == nil {
		l.byNode[node] = map[string]container.Summary{}
	}
	for _, c := range list {
		if c.Labels[remote.TaskLabel] == "" && len(c.Names) > 0 && len(l.byNode[node]) < maxCached {
			l.byNode[node][c.ID] = container.Summary{
				ID: c.ID, Names: []string{c.Names[0]}, Image: c.Image, Command: c.Command, Created: c.Created, Labels: c.Labels,
			}
		}
	}
}

func (l *lastSeen) noteInventory(h Host) {
	list := make([]container.Summary, len(h.Value.Containers))
	for i, c := range h.Value.Containers {
		list[i] = container.Summary{ID: c.ID, Names: []string{"/" + c.Name}, Image: c.Image, Command: c.Command, Created: c.Created, Labels: c.Labels}
	}
	l.note(h.Node.ID, true, list...)
}

func (l *lastSeen) forget(node, id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.byNode[node], id)
}

// keepMembers forgets the nodes that have left the swarm.
func (l *lastSeen) keepMembers(state *store.Snapshot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.byNode, func(id string, _ map[string]container.Summary) bool { return state.Get(object.KindNode, id) == nil })
}

// on returns the containers of a node that does not answer. Records add those that wait to be
// rescheduled, and take away those that were.
func (l *lastSeen) on(n *object.Node, records []*object.PoolContainer) (list []container.Summary) {
	all := map[string]container.Summary{}
	l.mu.Lock()
	maps.Copy(all, l.byNode[n.ID])
	l.mu.Unlock()
	for _, rec := range records {
		for _, old := range rec.Replaced {
			delete(all, old.Container)
		}
		if id := rec.Current.Container; rec.Current.Node == n.ID && all[id].ID == "" {
			if s, err := ParseSpec(rec.Request, rec.ID, rec.Name, rec.Platform); err == nil {
				all[id] = s.summary(id, cmp.Or(rec.Since, rec.CreatedAt).Unix())
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		c := all[id]
		// Clients know no state for "unknown".
		c.Names, c.Ports, c.State, c.Status = slices.Clone(c.Names), []container.PortSummary{}, container.StateDead, "Unknown (node does not answer)"
		if IsDown(n) {
			c.Status = "Unknown (node is down)"
		}
		c.NetworkSettings, c.Mounts = &container.NetworkSettingsSummary{}, []container.MountPoint{}
		list = append(list, c)
	}
	return list
}

func (s *Spec) summary(id string, created int64) container.Summary {
	return container.Summary{
		ID: id, Names: []string{"/" + s.Name}, Image: s.Image, Command: strings.Join(slices.Concat(s.Entrypoint, s.Cmd), " "),
		Created: created, Labels: s.Labels,
	}
}

// selectsUnknown reports whether filters select a container of which only that much is known.
func selectsUnknown(f httpapi.Filters, c container.Summary) bool {
	named := !f.Has("name") || slices.ContainsFunc(f.Values("name"), func(expr string) bool {
		re, err := regexp.Compile(expr)
		return err == nil && (re.MatchString(c.Names[0]) || re.MatchString(strings.TrimPrefix(c.Names[0], "/")))
	})
	return f.Check("id", "label", "name", "status") == nil && named &&
		f.Prefix("id", c.ID) && f.Labels("label", c.Labels) && f.Exact("status", string(c.State))
}

// KeepMembers forgets the containers of the nodes that have left the swarm.
func (p *API) KeepMembers(state *store.Snapshot) { p.seen.keepMembers(state) }
